// The disk and the log store. Each call that changes a store is an atomic write, as with BoltDB.

package main

import (
	"errors"
	"slices"

	"github.com/hashicorp/raft"

	"rafture"
)

// A write is what it does to a disk.
type write func(*disk)

type disk struct {
	// By index. It has gaps, but does not end with one.
	log    []*raft.Log
	values map[string][]byte
	// The latest one first.
	snapshots []*snapshot
}

type store struct {
	node *rafture.Node
	raft *raft.Raft
	// The library reads only finished writes. The status also shows those that are under way.
	finished, begun disk
	// While it is set, writes are part of the installation, which each start repeats.
	isInstalling bool
	// The next write of entries or of a snapshot fails, as on a full disk.
	failsOnce bool
	trouble   string
	// The first vote of a term takes two writes, and means nothing between them.
	isVoting bool
}

func newStore(node *rafture.Node) *store {
	return &store{
		node: node, trouble: node.Text("trouble"), isInstalling: true,
		finished: disk{values: map[string][]byte{}}, begun: disk{values: map[string][]byte{}},
	}
}

func (s *store) write(change write) error {
	change(&s.begun)
	switch {
	case s.isInstalling:
		change(&s.finished)
	case s.node.Flag("blocking_writes"):
		done := make(chan struct{})
		s.node.Write(change, func() {
			change(&s.finished)
			close(done)
		})
		<-done
	default:
		s.node.WriteSync(change)
		change(&s.finished)
	}
	return nil
}

func (s *store) grow(change write) error {
	if s.failsOnce {
		s.failsOnce = false
		return errors.New("no space left on device")
	}
	return s.write(change)
}

func (d *disk) last() uint64 { return uint64(max(len(d.log), 1) - 1) }

func (s *store) IsMonotonic() bool          { return s.node.Text("log_store") == "monotonic" }
func (s *store) LastIndex() (uint64, error) { return maybeFail(s, "reads", s.finished.last()) }

func (s *store) FirstIndex() (uint64, error) {
	first := slices.IndexFunc(s.finished.log, func(entry *raft.Log) bool { return entry != nil })
	return maybeFail(s, "reads", uint64(max(0, first)))
}

func (s *store) GetLog(index uint64, target *raft.Log) error {
	if index >= uint64(len(s.finished.log)) || s.finished.log[index] == nil {
		return raft.ErrLogNotFound
	}
	// The library panics by design if it cannot read an entry that it must apply.
	if s.hits("reads") && (index <= s.raft.AppliedIndex() || index > s.raft.CommitIndex()) {
		return errDevice
	}
	*target = *s.finished.log[index]
	return nil
}

func (s *store) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

func (s *store) StoreLogs(entries []*raft.Log) error {
	if last := s.begun.last(); last > 0 && entries[0].Index != last+1 && s.IsMonotonic() {
		return errors.New("the entries do not follow the last one")
	}
	if s.hits("appends") {
		return errDevice
	}
	var copies []raft.Log
	for _, entry := range entries {
		copies = append(copies, *entry)
	}
	return s.grow(func(d *disk) {
		for i, entry := range copies {
			d.log = append(d.log, make([]*raft.Log, max(0, int(entry.Index)+1-len(d.log)))...)
			d.log[entry.Index] = &copies[i]
		}
	})
}

func (s *store) DeleteRange(first, last uint64) error {
	if s.hits("deletes") {
		return errDevice
	}
	return s.write(func(d *disk) {
		for index := first; index <= last && index < uint64(len(d.log)); index++ {
			d.log[index] = nil
		}
		for len(d.log) > 0 && d.log[len(d.log)-1] == nil {
			d.log = d.log[:len(d.log)-1]
		}
	})
}

// show appends the terms of the entries after the snapshot. The library keeps stale entries below it on purpose.
func (d *disk) show(terms []uint64) (last uint64, _ []uint64) {
	covered := d.covered().Index
	for index := d.last(); index > covered && d.log[index] != nil; index-- {
		terms = append(terms, d.log[index].Term)
	}
	slices.Reverse(terms)
	return max(covered, d.last()), terms
}
