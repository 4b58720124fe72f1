// The state machine: the list of commands and the members.

package main

import (
	"math/rand/v2"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

type machine struct {
	commands []uint64
	members  confState
	// A bit for each node that was removed. The manual forbids using its ID again.
	removed uint64
	// The last entry that it has applied, and the last membership change.
	index, term, changedAt uint64
	// The library may ask for a snapshot within ApplyConfChange, before the new members are known.
	isChanging bool
}

func (m *machine) snapshot() snapshot {
	meta := &pb.SnapshotMetadata{Index: wrap(m.index), Term: wrap(m.term), ConfState: m.members}
	return pass(&pb.Snapshot{Data: append(encode(m.removed), encode(m.commands...)...), Metadata: pass(meta)})
}

func (r *replica) restore(from snapshot) {
	r.machine = machine{members: pass(&pb.ConfState{})}
	if !raft.IsEmptySnap(from) {
		numbers, meta := decode(from.Data), from.Metadata
		r.machine = machine{commands: numbers[1:], removed: numbers[0], members: meta.ConfState, index: get(meta.Index), term: get(meta.Term)}
	}
	if len(r.machine.commands) > 0 {
		r.node.Restore(r.machine.commands)
	}
}

// openMachine takes the later of the snapshot and the saved state machine.
func (r *replica) openMachine() {
	from := must(r.store.MemoryStorage.Snapshot())
	if saved := r.store.savedMachine; saved.index > get(from.Metadata.Index) {
		r.restore(saved.snapshot())
		r.machine.changedAt = saved.changedAt
	} else {
		r.restore(from)
	}
}

// maybeSaveMachine must come after the write of the applied entries has begun, so that the log on disk is never behind.
func (r *replica) maybeSaveMachine() {
	if r.machine.index > r.store.savedMachine.index && r.node.Text("machine") != "volatile" && rand.N(4) == 0 {
		r.store.savedMachine = r.machine
		r.node.Write(r.machine, func() {})
	}
}

func isChange(one entry) bool { return get(one.Type) != pb.EntryNormal }

func (r *replica) apply(one entry) {
	if get(one.Index) <= r.skipped {
		return
	}
	m := &r.machine
	m.index, m.term = get(one.Index), get(one.Term)
	switch old, change := new(pb.ConfChange), new(pb.ConfChangeV2); {
	case get(one.Type) == pb.EntryConfChange:
		check(unmarshal(one.Data, old))
		r.applyChange(old)
	case isChange(one):
		check(unmarshal(one.Data, change))
		r.applyChange(change)
	case len(one.Data) > 0:
		// The network can repeat a forwarded proposal, and a client can too.
		command := decode(one.Data)[0]
		if !slices.Contains(m.commands, command) {
			m.commands = append(m.commands, command)
			r.node.Apply(command)
		}
		for _, request := range r.proposals[command] {
			r.node.OK(request, slices.Index(m.commands, command)+1)
		}
		delete(r.proposals, command)
	}
}

// applyChange rejects a change that does not fit the members. The manual says that the library's own check is only a best effort.
func (r *replica) applyChange(proposed pb.ConfChangeI) {
	m := &r.machine
	if removed, fits := m.verify(proposed); fits {
		m.isChanging = true
		m.members, m.removed, m.changedAt = pass(r.library.ApplyConfChange(proposed)), removed, m.index
		r.members, m.isChanging = m.members, false
	} else if r.node.Text("rejected_change") == "zero-id" && len(m.members.VotersOutgoing) == 0 {
		// This way is older than joint consensus, during which the library takes no simple change.
		m.members = pass(r.library.ApplyConfChange(oldChange(pb.ConfChangeRemoveNode, 0)))
		r.members = m.members
	}
}

// verify reports whether a change fits the members, and which nodes are removed after it.
func (m *machine) verify(proposed pb.ConfChangeI) (removed uint64, fits bool) {
	change := proposed.AsV2()
	voters, removed := slices.Clone(m.members.Voters), m.removed
	for _, part := range change.Changes {
		switch node, kind := nodeOf(part), get(part.Type); {
		case m.removed&(1<<node) != 0:
			return 0, false
		case kind == pb.ConfChangeAddNode:
			voters = append(voters, node)
		case kind == pb.ConfChangeRemoveNode:
			removed |= 1 << node
			fallthrough
		case kind == pb.ConfChangeAddLearnerNode:
			voters = slices.DeleteFunc(voters, func(voter uint64) bool { return voter == node })
		}
	}
	return removed, len(voters) > 0 && change.LeaveJoint() == (len(m.members.VotersOutgoing) > 0)
}
