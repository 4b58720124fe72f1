// A group whose members all have the same state may rest, with TickQuiesced. The library leaves it to the caller to agree on that.

package main

import (
	"math/rand/v2"
	"slices"

	"rafture"
)

// quietAt is a leader's message that all members have its log, which ends at this index.
type quietAt uint64

func (r *replica) maybeQuiesce() {
	// A leader that rests would never end its lease.
	if r.node.Text("interface") != "quiescing" || r.node.Text("guards") == "lease" || r.isQuiet || r.status.Role != "leader" {
		return
	}
	last := r.status.Last
	isBehind := func(one rafture.Progress) bool { return one.Matched < last }
	if r.mayRestAt(last) && !slices.ContainsFunc(r.status.Followers, isBehind) && rand.N(4) == 0 {
		r.isQuiet = true
		for _, follower := range r.status.Followers {
			r.node.Send(follower.Node, rafture.Message{Kind: "quiesce", Term: r.status.Term, Body: quietAt(last)})
		}
	}
}

// takeQuiet begins or ends a rest, and reports whether the input was only for that.
func (r *replica) takeQuiet(m rafture.Message) bool {
	last, isOwn := m.Body.(quietAt)
	if m.Kind != "MsgHeartbeat" && m.Kind != "MsgHeartbeatResp" {
		r.isQuiet = isOwn && m.Term == r.status.Term && r.mayRestAt(uint64(last))
	}
	return isOwn
}

// The end of the faults stands for the failure detector that such a caller needs.
func (r *replica) mayRestAt(last uint64) bool {
	return !r.node.Healed() && r.status.Last == last && r.machine.index == last
}
