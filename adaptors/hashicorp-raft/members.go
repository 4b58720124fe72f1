// The first members, and each way to change them.

package main

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/hashicorp/raft"

	"rafture"
)

func serverID(node int) raft.ServerID { return raft.ServerID(address(node)) }

// localAddress may differ in each life. The earlier addresses still reach the node.
func localAddress(node *rafture.Node) raft.ServerAddress {
	if node.Flag("new_addresses") && node.Number("protocol_version") == 3 {
		return withPort(node.ID, node.Life)
	}
	return address(node.ID)
}

func withPort(node, port int) raft.ServerAddress {
	return raft.ServerAddress(fmt.Sprintf("%s:%d", address(node), port))
}

func firstMembers(node *rafture.Node) (members raft.Configuration) {
	for _, voter := range node.Voters {
		members.Servers = append(members.Servers, raft.Server{ID: serverID(voter), Address: address(voter)})
	}
	return members
}

// bootstraps says whether a node calls BootstrapCluster before NewRaft, and after it. The library refuses a second call.
func bootstraps(node *rafture.Node) (before, after bool) {
	switch way := node.Text("bootstrap"); {
	case len(node.Joins) > 0:
		return false, false
	case way == "running":
		return node.Life > 1, true
	default:
		return way == "all" || node.ID == node.Voters[0], false
	}
}

func (r *replica) change(input rafture.Input) {
	var previous uint64
	if r.node.Flag("prev_index") {
		previous, _ = r.store.finished.members()
	}
	protocol := r.node.Number("protocol_version")
	for _, node := range input.Add {
		if protocol == 1 {
			//lint:ignore SA1019 Protocol 1 has no other call.
			r.raft.AddPeer(address(node))
		} else {
			r.raft.AddVoter(serverID(node), address(node), previous, patience())
		}
	}
	for _, node := range input.Learners {
		r.raft.AddNonvoter(serverID(node), address(node), previous, patience())
	}
	for _, node := range input.Remove {
		switch {
		case protocol == 1:
			//lint:ignore SA1019 Protocol 1 has no other call.
			r.raft.RemovePeer(address(node))
		case protocol == 3 && r.node.Text("removed") == "demoted" && slices.Contains(r.status.Voters, node):
			r.raft.DemoteVoter(serverID(node), previous, patience())
		default:
			r.raft.RemoveServer(serverID(node), previous, patience())
		}
	}
}

// changeAddress names the configuration that it has read, so that it cannot undo a removal.
func (r *replica) changeAddress(node int) {
	index, members := r.store.finished.members()
	for _, server := range members.Servers {
		if server.ID != serverID(node) {
			continue
		}
		add := r.raft.AddNonvoter
		if server.Suffrage == raft.Voter && rand.N(2) == 0 {
			add = r.raft.AddVoter
		}
		add(server.ID, withPort(node, 1+rand.N(3)), index, patience())
	}
}

// members finds the latest configuration. The index that GetConfiguration gives is always 0.
func (d *disk) members() (index uint64, members raft.Configuration) {
	covered := d.covered()
	for index := d.last(); index > covered.Index && d.log[index] != nil; index-- {
		if d.log[index].Type == raft.LogConfiguration {
			return index, raft.DecodeConfiguration(d.log[index].Data)
		}
	}
	return covered.ConfigurationIndex, covered.Configuration
}
