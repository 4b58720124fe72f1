//go:build v16

// 1.6 has no pre-vote.

package main

import (
	"github.com/hashicorp/raft"

	"rafture"
)

func describeVersion(*rafture.Adaptor)             {}
func configureVersion(*raft.Config, *rafture.Node) {}
