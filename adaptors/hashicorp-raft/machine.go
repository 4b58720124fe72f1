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
	commands list
}

// A list is also its own snapshot.
type list []uint64

func (m *machine) Apply(entry *raft.Log) any {
	if entry.Type == raft.LogCommand {
		command := binary.BigEndian.Uint64(entry.Data)
		m.commands = append(m.commands, command)
		m.node.Apply(command)
	}
	return len(m.commands)
}

func (m *machine) Snapshot() (raft.FSMSnapshot, error) { return slices.Clone(m.commands), nil }

func (m *machine) Restore(source io.ReadCloser) error {
	m.commands = nil
	for command := range slices.Chunk(must(io.ReadAll(source)), 8) {
		m.commands = append(m.commands, binary.BigEndian.Uint64(command))
	}
	m.node.Restore(m.commands)
	return nil
}

func (l list) Persist(sink raft.SnapshotSink) error {
	check(binary.Write(sink, binary.BigEndian, []uint64(l)))
	return sink.Close()
}

func (list) Release() {}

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
