//go:build v35

// 3.5 lacks all that version_36.go has.

package main

import (
	"go.etcd.io/raft/v3"

	"rafture"
)

func describeVersion(*rafture.Adaptor)             {}
func configureVersion(*raft.Config, *rafture.Node) {}
func isValidationOff(*rafture.Node) bool           { return false }
func (*replica) takeAsync(raft.Ready)              { panic("3.5 has no such setting") }

func withSnapshot(m message, other snapshot) message {
	m.Snapshot = other
	return m
}
