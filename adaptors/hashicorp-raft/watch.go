// The three ways to learn of a new role. A new leader makes a barrier at once, to be ready for reads.

package main

import "github.com/hashicorp/raft"

// watch takes the channel that is Config.NotifyCh, if the run uses one.
func (r *replica) watch(notifications <-chan bool) {
	switch r.node.Text("watch") {
	case "notify-ch":
		go r.watchLeadership(notifications)
	case "leader-ch":
		go r.watchLeadership(r.raft.LeaderCh())
	case "observer":
		observations := make(chan raft.Observation)
		r.raft.RegisterObserver(raft.NewObserver(observations, r.node.ID%2 == 1, nil))
		go func() {
			for one := range observations {
				if one.Data == raft.Leader {
					go r.confirmRead()
				}
			}
		}()
	}
}

func (r *replica) watchLeadership(changes <-chan bool) {
	for leads := range changes {
		if leads {
			// The library may wait for this loop, so it must not block.
			go r.confirmRead()
		}
	}
}
