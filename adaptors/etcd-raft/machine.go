// The state machine: the list of commands and the members.

package main

import (
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"rafture"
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

func isChange(one entry) bool { return get(one.Type) != pb.EntryNormal }

func (r *replica) apply(one entry) {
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
	m, change := &r.machine, proposed.AsV2()
	voters, removed := slices.Clone(m.members.Voters), m.removed
	for _, part := range change.Changes {
		switch node, kind := nodeOf(part), get(part.Type); {
		case m.removed&(1<<node) != 0:
			return
		case kind == pb.ConfChangeAddNode:
			voters = append(voters, node)
		case kind == pb.ConfChangeRemoveNode:
			removed |= 1 << node
			fallthrough
		case kind == pb.ConfChangeAddLearnerNode:
			voters = slices.DeleteFunc(voters, func(voter uint64) bool { return voter == node })
		}
	}
	if len(voters) > 0 && change.LeaveJoint() == (len(m.members.VotersOutgoing) > 0) {
		m.isChanging = true
		m.members, m.removed, m.changedAt = pass(r.raw.ApplyConfChange(proposed)), removed, m.index
		r.members, m.isChanging = m.members, false
	}
}

func (r *replica) proposeChange(input rafture.Input) {
	var parts []pb.ConfChangeI
	for _, node := range input.Add {
		parts = append(parts, oldChange(pb.ConfChangeAddNode, node))
	}
	for _, node := range input.Learners {
		parts = append(parts, oldChange(pb.ConfChangeAddLearnerNode, node))
	}
	for _, node := range input.Remove {
		kind := pb.ConfChangeRemoveNode
		if r.node.Text("removed") == "demoted" && slices.Contains(r.members.Voters, uint64(node)) {
			kind = pb.ConfChangeAddLearnerNode
		}
		parts = append(parts, oldChange(kind, node))
	}
	transition, isNew := map[string]pb.ConfChangeTransition{
		"auto":           pb.ConfChangeTransitionAuto,
		"joint-implicit": pb.ConfChangeTransitionJointImplicit,
		"joint-explicit": pb.ConfChangeTransitionJointExplicit,
	}[r.node.Text("conf_change")]
	if !isNew {
		isTaken(r.raw.ProposeConfChange(parts[0]))
		return
	}
	change := &pb.ConfChangeV2{Transition: wrap(transition)}
	for _, part := range parts {
		change.Changes = append(change.Changes, part.AsV2().Changes...)
	}
	isTaken(r.raw.ProposeConfChange(pass(change)))
}

// leaveJoint ends a joint change that the library does not end itself.
func (r *replica) leaveJoint() {
	if r.status.Role == "leader" && len(r.members.VotersOutgoing) > 0 && !get(r.members.AutoLeave) && r.machine.index == r.status.Last {
		r.input(func() { isTaken(r.raw.ProposeConfChange(pass(&pb.ConfChangeV2{}))) })
	}
}
