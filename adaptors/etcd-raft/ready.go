// The duties that come with each Ready: save, send, apply, answer, and tell the library what is done.

package main

import (
	"math/rand/v2"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"rafture"
)

// The queue of a state machine has room for so many batches.
const unappliedMax = 30

// backlog is the work that a node has not finished.
type backlog struct {
	inbox []task
	// A Ready waits for the disk, and has not had its Advance.
	isSaving  bool
	isWorking bool
	unapplied []func()
	reads     []raft.ReadState
}

// A task gives one input to the library.
type task struct {
	run          func()
	needsAdvance bool
}

func (r *replica) input(run func()) {
	r.inbox = append(r.inbox, task{run: run})
	r.work()
}

// work goes on until the library has nothing more. As in raft.Node, inputs also arrive between Ready and Advance.
func (r *replica) work() {
	if r.isWorking {
		return
	}
	for r.isWorking = true; r.isWorking; {
		switch {
		case !r.isSaving && r.library.HasReady():
			r.takeReady(r.library.Ready())
		// The checks must see each vote and each role, so those wait for their own Ready.
		case len(r.inbox) > 0 && !(r.isSaving && (r.inbox[0].needsAdvance || r.hasNewStanding())):
			next := r.inbox[0]
			r.inbox = r.inbox[1:]
			next.run()
		default:
			r.isWorking = false
		}
	}
	if !r.isSaving {
		r.observe()
		r.maybeSaveMachine()
	}
	r.reads = slices.DeleteFunc(r.reads, func(read raft.ReadState) bool {
		if request := decode(read.RequestCtx)[0]; read.Index <= r.machine.index && r.reading[request] {
			delete(r.reading, request)
			r.node.OK(request, len(r.machine.commands))
		}
		return read.Index <= r.machine.index
	})
}

func (r *replica) takeReady(ready raft.Ready) {
	r.reads = append(r.reads, ready.ReadStates...)
	storage, messages, committed := r.node.Text("storage"), ready.Messages, ready.CommittedEntries
	if storage == "async" {
		r.takeAsync(ready)
		return
	}
	// Only a settled leader may send during its write. Its term and vote are on disk, and its messages promise nothing else.
	if storage == "parallel" && r.status.Role == "leader" && !r.hasNewStanding() {
		r.send(messages)
		messages = nil
	}
	appliesEarly := storage == "parallel" && raft.IsEmptySnap(ready.Snapshot) && !slices.ContainsFunc(committed, isChange)
	if appliesEarly {
		r.applySoon(committed, nil)
		committed = nil
	}
	r.isSaving = true
	r.save(ready, func() {
		r.send(messages)
		r.applySoon(committed, nil)
		r.library.Advance(ready)
		r.isSaving = false
	})
	if commit := r.status.Commit; r.isSaving {
		r.observe()
		// A commit index that rests on this write has no effect before its end.
		if !appliesEarly && r.status.Role == "leader" && len(ready.Entries) > 0 && r.status.Commit >= get(ready.Entries[0].Index) {
			r.status.Commit = commit
		}
	}
}

// save writes what a Ready has, and then calls done.
func (r *replica) save(ready raft.Ready, done func()) {
	hasSnapshot := !raft.IsEmptySnap(ready.Snapshot)
	if hasSnapshot {
		r.members = ready.Snapshot.Metadata.ConfState
	}
	r.store.save(record{snapshot: ready.Snapshot, entries: ready.Entries, state: ready.HardState}, ready.MustSync || hasSnapshot, func() {
		if hasSnapshot {
			r.restore(ready.Snapshot)
		}
		done()
		r.work()
	})
}

func (r *replica) send(messages []message) {
	for _, m := range messages {
		if int(get(m.To)) == r.node.ID {
			r.inbox = append(r.inbox, task{run: func() { isTaken(r.library.Step(m)) }})
			continue
		}
		if len(m.Entries) > 0 {
			m = clone(m)
		}
		kind := get(m.Type)
		if kind == pb.MsgSnap && get(m.Term) == get(r.library.BasicStatus().Term) {
			m = r.store.maybeSwapSnapshot(m)
		}
		r.node.Send(int(get(m.To)), rafture.Message{
			Kind: pb.MessageType_name[int32(kind)], Term: get(m.Term), Body: m, Receipt: kind == pb.MsgSnap,
			Text: func() string {
				return raft.DescribeMessage(m, func(data []byte) string { return rafture.Describe(decode(data)) })
			},
		})
	}
}

// applySoon applies entries in order, at once or later. It then calls done, unless that is nil.
func (r *replica) applySoon(entries []entry, done func()) {
	if len(entries) == 0 {
		return
	}
	r.unapplied = append(r.unapplied, func() {
		for _, one := range entries {
			r.apply(one)
		}
		if done != nil {
			done()
		}
	})
	habit := r.node.Text("apply")
	if habit == "before-advance" || len(r.unapplied) > unappliedMax || habit == "commands-later" && slices.ContainsFunc(entries, isChange) {
		r.applyAll()
		return
	}
	// A state machine is mostly fast. While there are faults, it can stall as long as any other part.
	longest := electionTimeout / 20
	if !r.node.Healed() && rand.N(4) == 0 {
		longest = 6 * electionTimeout
	}
	if len(r.unapplied) == 1 {
		r.after(rand.N(longest), func() { r.input(r.applyAll) })
	}
}

func (r *replica) applyAll() {
	for _, apply := range r.unapplied {
		apply()
	}
	r.unapplied = nil
}

// compact saves the state machine, and removes the entries that the library knows to be applied.
func (r *replica) compact() {
	applied := min(r.machine.index, r.library.BasicStatus().Applied)
	r.store.compact(r.machine.snapshot(), applied-min(applied, uint64(r.node.Number("kept_entries"))))
}
