//go:build !values

// Since 3.7, messages and their fields are pointers.

package main

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

type (
	message   = *pb.Message
	entry     = *pb.Entry
	snapshot  = *pb.Snapshot
	hardState = *pb.HardState
	confState = *pb.ConfState
)

// wrap makes a field of a value, and pass makes one of a struct.
func wrap[T any](value T) *T { return &value }

func pass[T any](value *T) *T { return value }

func get[T any](pointer *T) (value T) {
	if pointer != nil {
		value = *pointer
	}
	return value
}

// The library changes the messages that it steps, and the network may deliver one twice.
func clone(m message) message {
	return &pb.Message{
		Type: m.Type, To: m.To, From: m.From, Term: m.Term, LogTerm: m.LogTerm, Index: m.Index, Commit: m.Commit, Vote: m.Vote,
		Reject: m.Reject, RejectHint: m.RejectHint, Context: m.Context, Snapshot: proto.CloneOf(m.Snapshot), Entries: cloneAll(m.Entries),
	}
}

func cloneAll(entries []entry) []entry {
	entries = slices.Clone(entries)
	for i, one := range entries {
		entries[i] = &pb.Entry{Term: one.Term, Index: one.Index, Type: one.Type, Data: one.Data}
	}
	return entries
}

var unmarshal = proto.Unmarshal

func oldChange(kind pb.ConfChangeType, node int) pb.ConfChangeI {
	return &pb.ConfChange{Type: &kind, NodeId: wrap(uint64(node))}
}

func nodeOf(change *pb.ConfChangeSingle) uint64 { return change.GetNodeId() }
