// Commands and membership changes on their way into the library, alone or several in one message.

package main

import (
	"math/rand/v2"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"rafture"
)

// A batch has the entries of the next MsgProp, and the requests for its commands.
type batch struct {
	entries  []entry
	requests []rafture.Input
}

func (r *replica) propose(input rafture.Input) {
	if data := encode(input.Command); r.node.Flag("batch_proposals") {
		r.batch.requests = append(r.batch.requests, input)
		r.collect(pb.EntryNormal, data)
	} else {
		r.await(r.library.Propose(data), input)
	}
}

func (r *replica) await(refusal error, requests ...rafture.Input) {
	if isTaken(refusal) {
		for _, one := range requests {
			r.proposals[one.Command] = append(r.proposals[one.Command], one.Request)
		}
		return
	}
	for _, one := range requests {
		r.node.Fail(one.Request)
	}
}

func (r *replica) collect(kind pb.EntryType, data []byte) {
	if len(r.batch.entries) == 0 {
		r.after(rand.N(electionTimeout/25), func() { r.input(r.proposeBatch) })
	}
	r.batch.entries = append(r.batch.entries, pass(&pb.Entry{Type: wrap(kind), Data: data}))
}

func (r *replica) proposeBatch() {
	m := &pb.Message{Type: wrap(pb.MsgProp), From: wrap(uint64(r.node.ID)), Entries: r.batch.entries}
	r.await(r.library.Step(pass(m)), r.batch.requests...)
	r.batch = batch{}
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
		r.submit(parts[0])
		return
	}
	change := &pb.ConfChangeV2{Transition: wrap(transition)}
	for _, part := range parts {
		change.Changes = append(change.Changes, part.AsV2().Changes...)
	}
	r.submit(pass(change))
}

// leaveJoint ends a joint change that the library does not end itself.
func (r *replica) leaveJoint() {
	if r.status.Role == "leader" && len(r.members.VotersOutgoing) > 0 && !get(r.members.AutoLeave) && r.machine.index == r.status.Last {
		r.input(func() { r.submit(pass(&pb.ConfChangeV2{})) })
	}
}

func (r *replica) submit(change pb.ConfChangeI) {
	switch {
	case isValidationOff(r.node):
		// The caller must then serialize and verify changes. Only a leader that has applied its whole log can be sure.
		leads := r.library.BasicStatus().Lead == uint64(r.node.ID) && slices.Contains(r.members.Voters, uint64(r.node.ID))
		if _, fits := r.machine.verify(change); fits && leads && !r.isSaving && r.machine.index == r.store.shown.last() {
			isTaken(r.library.ProposeConfChange(change))
		}
	case r.node.Flag("batch_proposals"):
		kind, data, err := pb.MarshalConfChange(change)
		check(err)
		r.collect(kind, data)
	default:
		isTaken(r.library.ProposeConfChange(change))
	}
}
