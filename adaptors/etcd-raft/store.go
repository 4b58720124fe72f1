// The log of a node: the library's MemoryStorage, and the writes from which it is filled again.

package main

import (
	"math/rand/v2"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"rafture"
)

// A record is one atomic write. Each part may be empty.
type record struct {
	snapshot snapshot
	entries  []entry
	state    hardState
	// The node has made the snapshot itself, so later entries stay. Those up to compacted go.
	isOwn     bool
	compacted uint64
}

type store struct {
	// It has only what is on disk, or need not be.
	*raft.MemoryStorage
	node    *rafture.Node
	machine *machine
	// The last write of a durable state machine.
	savedMachine machine
	// The log with the writes that are under way.
	shown terms
	// What happens after each write that must be synced. The work of later Readys waits with it.
	waiting [][]func()
}

// terms are those of the entries after the index before.
type terms struct {
	before uint64
	terms  []uint64
}

func (t terms) last() uint64 { return t.before + uint64(len(t.terms)) }

func openStore(node *rafture.Node, state *machine) *store {
	s := &store{MemoryStorage: raft.NewMemoryStorage(), node: node, machine: state}
	saved := node.Saved
	if len(node.Joins) == 0 && node.Text("bootstrap") == "snapshot" {
		first := machine{index: 1, term: 1, members: pass(&pb.ConfState{Voters: convert[uint64](node.Voters)})}
		saved = append([]any{record{snapshot: first.snapshot()}}, saved...)
	}
	hard := pass(&pb.HardState{})
	for _, one := range saved {
		if state, is := one.(machine); is {
			s.savedMachine = state
			continue
		}
		s.show(one.(record))
		s.change(one.(record))
		if !raft.IsEmptyHardState(one.(record).state) {
			hard = one.(record).state
		}
	}
	// A snapshot is committed, also if the crash came before the hard state said so.
	meta, vote := must(s.MemoryStorage.Snapshot()).Metadata, get(hard.Vote)
	if get(meta.Term) > get(hard.Term) {
		vote = raft.None
	}
	term, commit := max(get(hard.Term), get(meta.Term)), max(get(hard.Commit), get(meta.Index))
	check(s.SetHardState(pass(&pb.HardState{Term: wrap(term), Vote: wrap(vote), Commit: wrap(commit)})))
	return s
}

// save writes a record, and calls done when it and all earlier ones are as durable as they must be.
func (s *store) save(whole record, mustSync bool, done func()) {
	// Without its first commit index, a node would never learn the initial members.
	isBootstrap := s.shown.last() == 0 && len(s.node.Joins) == 0
	s.show(whole)
	parts := []record{whole}
	if s.node.Flag("split_writes") && !isBootstrap {
		// This is the order of etcd. The README puts the snapshot last, but no node could start after a crash just before it.
		parts = []record{{snapshot: whole.snapshot}, {entries: whole.entries}, {state: whole.state}}
	}
	parts = slices.DeleteFunc(parts, func(one record) bool {
		return raft.IsEmptySnap(one.snapshot) && len(one.entries) == 0 && raft.IsEmptyHardState(one.state)
	})
	for i, part := range parts {
		switch {
		case mustSync && (isBootstrap || s.node.Text("storage") == "sync"):
			s.node.WriteSync(part)
		case mustSync && i == len(parts)-1:
			s.waiting = append(s.waiting, nil)
			s.node.Write(part, s.synced)
		default:
			s.node.Write(part, func() {})
		}
	}
	s.afterSyncs(func() {
		s.change(whole)
		done()
	})
}

func (s *store) afterSyncs(work func()) {
	if last := len(s.waiting) - 1; last >= 0 {
		s.waiting[last] = append(s.waiting[last], work)
	} else {
		work()
	}
}

func (s *store) synced() {
	// The work may add more work.
	for i := 0; i < len(s.waiting[0]); i++ {
		s.waiting[0][i]()
	}
	s.waiting = s.waiting[1:]
}

func (s *store) compact(own snapshot, index uint64) {
	one := record{snapshot: own, isOwn: true, compacted: index}
	s.node.Write(one, func() {})
	s.show(one)
	s.afterSyncs(func() { s.change(one) })
}

func (s *store) change(one record) {
	if one.isOwn {
		meta := one.snapshot.Metadata
		members := &pb.ConfState{
			Voters: meta.ConfState.Voters, Learners: meta.ConfState.Learners, AutoLeave: meta.ConfState.AutoLeave,
			VotersOutgoing: meta.ConfState.VotersOutgoing, LearnersNext: meta.ConfState.LearnersNext,
		}
		// Both fail only if a later snapshot is there already.
		s.CreateSnapshot(get(meta.Index), members, one.snapshot.Data)
		s.Compact(one.compacted)
	} else if !raft.IsEmptySnap(one.snapshot) {
		check(s.ApplySnapshot(one.snapshot))
	}
	check(s.Append(one.entries))
}

func (s *store) show(one record) {
	if one.isOwn && one.compacted > s.shown.before {
		s.shown = terms{one.compacted, s.shown.terms[one.compacted-s.shown.before:]}
	} else if !one.isOwn && !raft.IsEmptySnap(one.snapshot) {
		s.shown = terms{before: get(one.snapshot.Metadata.Index)}
	}
	for _, entry := range one.entries {
		if index := get(entry.Index); index > s.shown.before {
			s.shown.terms = append(s.shown.terms[:index-s.shown.before-1], get(entry.Term))
		}
	}
}

// InitialState has the members of the state machine, which may be ahead of the snapshot.
func (s *store) InitialState() (hardState, confState, error) {
	hard, _, err := s.MemoryStorage.InitialState()
	return hard, s.machine.members, err
}

// Snapshot returns one that has the present members, because a node refuses a snapshot that does not name it.
func (s *store) Snapshot() (none snapshot, err error) {
	stored, habit := must(s.MemoryStorage.Snapshot()), s.node.Text("snapshots")
	switch {
	case habit == "slow" && rand.N(2) == 0 || s.machine.isChanging || s.machine.index < s.shown.before:
		return none, raft.ErrSnapshotTemporarilyUnavailable
	case (habit == "stored" || habit == "newer") && get(stored.Metadata.Index) >= s.machine.changedAt:
		return stored, nil
	}
	return s.machine.snapshot(), nil
}

// maybeSwapSnapshot sends another snapshot than the library has chosen. The comment on Progress.PendingSnapshot allows any that the log continues.
func (s *store) maybeSwapSnapshot(m message) message {
	switch stored, habit := must(s.MemoryStorage.Snapshot()), s.node.Text("snapshots"); {
	case habit == "newer":
		return withSnapshot(m, s.machine.snapshot())
	case habit == "older" && get(stored.Metadata.Index) >= max(s.machine.changedAt, s.shown.before):
		return withSnapshot(m, stored)
	}
	return m
}
