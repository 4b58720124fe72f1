//go:build v35

// 3.5 lacks all that version_36.go has.

package main

import (
	"go.etcd.io/raft/v3"

	"rafture"
)

func describeVersion(*rafture.Adaptor)             {}
func configureVersion(*raft.Config, *rafture.Node) {}
func (*replica) forgetLeader()                     { panic("3.5 has no such call") }
func (*replica) takeAsync(raft.Ready)              { panic("3.5 has no such setting") }
