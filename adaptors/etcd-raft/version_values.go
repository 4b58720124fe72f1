//go:build values

// Up to 3.6, messages and their fields are values.

package main

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

type (
	message   = pb.Message
	entry     = pb.Entry
	snapshot  = pb.Snapshot
	hardState = pb.HardState
	confState = pb.ConfState
)

// wrap makes a field of a value, and pass makes one of a struct.
func wrap[T any](value T) T { return value }

func pass[T any](value *T) T { return *value }

func get[T any](value T) T { return value }

// The library changes the entries of a proposal, and the network may deliver one twice.
func clone(m message) message {
	m.Entries = slices.Clone(m.Entries)
	return m
}

func unmarshal(data []byte, target interface{ Unmarshal([]byte) error }) error {
	return target.Unmarshal(data)
}

func oldChange(kind pb.ConfChangeType, node int) pb.ConfChangeI {
	return pb.ConfChange{Type: kind, NodeID: uint64(node)}
}

func nodeOf(change pb.ConfChangeSingle) uint64 { return change.NodeID }
