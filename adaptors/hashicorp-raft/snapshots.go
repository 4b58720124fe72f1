// The snapshot store. A snapshot is one atomic write, and they are ordered as in FileSnapshotStore.

package main

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/hashicorp/raft"
)

type snapshot struct {
	meta raft.SnapshotMeta
	bytes.Buffer
}

// A sink has no store after it is closed or cancelled.
type sink struct {
	*snapshot
	store *store
}

func (s *store) Create(
	version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, _ raft.Transport,
) (raft.SnapshotSink, error) {
	if s.hits("snapshots") {
		return nil, errDevice
	}
	return &sink{store: s, snapshot: &snapshot{meta: raft.SnapshotMeta{
		Version: version, ID: fmt.Sprint(term, "-", index), Index: index, Term: term, Configuration: members, ConfigurationIndex: membersIndex,
	}}}, nil
}

func (s *store) List() (all []*raft.SnapshotMeta, _ error) {
	for _, one := range s.finished.snapshots {
		all = append(all, &one.meta)
	}
	return maybeFail(s, "reads", all)
}

func (s *store) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if s.hits("reads") {
		return nil, nil, errDevice
	}
	for _, one := range s.finished.snapshots {
		if one.meta.ID == id {
			return &one.meta, io.NopCloser(bytes.NewReader(one.Bytes())), nil
		}
	}
	return nil, nil, fs.ErrNotExist
}

func (s *sink) ID() string { return s.meta.ID }

func (s *sink) Cancel() error {
	s.store = nil
	return nil
}

func (s *sink) Close() error {
	store := s.store
	if store == nil {
		return nil
	}
	s.store, s.meta.Size = nil, int64(s.Len())
	retained := store.node.Number("retained_snapshots")
	return store.grow(func(d *disk) {
		place, isThere := slices.BinarySearchFunc(d.snapshots, s.snapshot, func(one, other *snapshot) int {
			return cmp.Or(cmp.Compare(other.meta.Term, one.meta.Term), cmp.Compare(other.meta.Index, one.meta.Index))
		})
		if !isThere {
			d.snapshots = slices.Insert(d.snapshots, place, nil)
		}
		d.snapshots[place] = s.snapshot
		d.snapshots = d.snapshots[:min(len(d.snapshots), retained)]
	})
}

// covered describes the latest snapshot. It is zero without one.
func (d *disk) covered() (meta raft.SnapshotMeta) {
	if len(d.snapshots) > 0 {
		meta = d.snapshots[0].meta
	}
	return meta
}
