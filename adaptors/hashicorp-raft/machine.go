// The state machine, with each of the library's optional interfaces.

package main

import (
	"encoding/binary"
	"io"
	"slices"

	"github.com/hashicorp/raft"

	"rafture"
)

type machine struct {
	node     *rafture.Node
	store    *store
	commands []uint64
}

func (m *machine) Apply(entry *raft.Log) any {
	if entry.Type == raft.LogCommand {
		m.store.maybeDelay()
		command := binary.BigEndian.Uint64(slices.Concat(entry.Data, entry.Extensions))
		m.commands = append(m.commands, command)
		m.node.Apply(command)
	}
	return len(m.commands)
}

func (m *machine) Snapshot() (raft.FSMSnapshot, error) {
	return maybeFail[raft.FSMSnapshot](m.store, "snapshots", frozen{m.store, slices.Clone(m.commands)})
}

func (m *machine) Restore(source io.ReadCloser) error {
	m.store.maybeDelay()
	if m.store.hits("snapshots") {
		return errDevice
	}
	m.commands = nil
	for command := range slices.Chunk(must(io.ReadAll(source)), 8) {
		m.commands = append(m.commands, binary.BigEndian.Uint64(command))
	}
	m.node.Restore(m.commands)
	return nil
}

type frozen struct {
	store    *store
	commands []uint64
}

func (f frozen) Persist(sink raft.SnapshotSink) error {
	f.store.maybeDelay()
	if f.store.hits("snapshots") {
		check(sink.Cancel())
		return errDevice
	}
	check(binary.Write(sink, binary.BigEndian, f.commands))
	return sink.Close()
}

func (frozen) Release() {}

type batching struct{ *machine }

func (b batching) ApplyBatch(entries []*raft.Log) (results []any) {
	for _, entry := range entries {
		results = append(results, b.Apply(entry))
	}
	return results
}

// With this interface, membership changes also move the index of the next snapshot.
type configurations struct{ *machine }

func (configurations) StoreConfiguration(uint64, raft.Configuration) {}
