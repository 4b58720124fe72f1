//go:build !v16

// Pre-vote came with 1.7.

package main

import (
	"github.com/hashicorp/raft"

	"rafture"
)

func describeVersion(adaptor *rafture.Adaptor) {
	adaptor.Settings["pre_vote"] = []any{true, false}
}

func configureVersion(config *raft.Config, node *rafture.Node) {
	config.PreVoteDisabled = !node.Flag("pre_vote") || node.Flag("mixed") && oneOf(false, true)
}

func (t *transport) RequestPreVote(_ raft.ServerID, to raft.ServerAddress, request *raft.RequestPreVoteRequest, reply *raft.RequestPreVoteResponse) error {
	return call(t, to, "pre-vote", request.Term, *request, nil, reply)
}
