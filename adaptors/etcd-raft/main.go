// Puts etcd-io/raft into the simulator of rafture. This file has what a run may choose.
//
//	replica.go            the inputs of a node, and its status
//	library.go            RawNode or Node
//	proposals.go          commands and membership changes
//	ready.go              the duties that come with each Ready
//	store.go, machine.go  the log, and the state machine with the members
//	clock.go, quiet.go    the ticks, and a group that rests
//	logger.go             the log of the library
//	version_*.go          what differs between 3.5, 3.6 and 3.7
package main

import (
	"os"
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"rafture"
)

// The library draws each election timeout between this time and twice as much.
const electionTimeout = time.Second

// As a uint64, it is the largest one, which a number in JSON cannot hold.
const unlimited = -1

var liveness = []string{"catch-up", "serves", "majority", "members", "leader-stability", "leadership-transfer"}

type when = map[string]any

func main() {
	adaptor := rafture.Adaptor{
		Name:            "etcd-raft " + os.Getenv("VERSION"),
		ElectionTimeout: 2 * electionTimeout,
		Nodes:           []int{3, 3, 3, 3, 3, 5, 4, 2, 2, 1},
		Features: []string{
			"read", "snapshot", "transfer", "retry", "change", "joint-change", "learners", "rejoin", "single-voter",
		},
		Calls:    []string{"campaign", "unreachable", "update-node"},
		Promises: []string{"pre-vote", "check-quorum", "leadership-transfer"},
		Settings: map[string][]any{
			"guards":                       {"both", "both", "none", "none", "pre-vote", "check-quorum", "lease"},
			"election_tick":                {5, 5, 5, 5, 3, 10},
			"max_size_per_msg":             {1 << 20, 1 << 20, unlimited, 40, 40, 0},
			"max_committed_size_per_ready": {1 << 20, 1 << 20, unlimited, 1, 1, 40, 40, 0},
			"max_uncommitted_entries_size": {0, 0, 1, 40},
			"max_inflight_msgs":            {256, 1, 3},
			"disable_proposal_forwarding":  {false, false, true},

			// The rest are choices of the caller. With "parallel", a leader sends and all nodes apply during the write.
			"storage":      {"sync", "blocking", "parallel"},
			"split_writes": {false, true},
			// With "commands-later", only membership changes are applied before Advance.
			"apply":        {"before-advance", "before-advance", "commands-later", "later"},
			"bootstrap":    {"snapshot", "snapshot", "entries"},
			"snapshots":    {"fresh", "stored", "slow", "newer"},
			"kept_entries": {0, 0, 3},
			"conf_change":  {"auto", "v1", "joint-implicit", "joint-explicit"},
			"removed":      {"stopped", "stopped", "running", "running", "demoted"},
			"read_retries": {0, 2, 8},
			// Node is rare, because its runs are slower. With "quiescing", RawNode also gets TickQuiesced.
			"interface": append(slices.Repeat([]any{"raw"}, 10), "node", "quiescing"),
			// With "durable-untold", Applied stays unset, and the state machine skips what it has.
			"machine":         {"volatile", "volatile", "volatile", "durable", "durable-untold"},
			"batch_proposals": {false, false, true},
			"rejected_change": {"skipped", "zero-id"},
		},
		Exceptions: []rafture.Exception{
			{When: when{"guards": "none"}, Without: []string{"pre-vote", "check-quorum"}},
			{When: when{"guards": "pre-vote"}, Without: []string{"check-quorum"}},
			{When: when{"guards": "check-quorum"}, Without: []string{"pre-vote", "rejoin"}},
			// Without both guards, the manual expects a removed node to disturb the others.
			{When: when{"guards": "none", "removed": "running"}, Without: liveness},
			{When: when{"guards": "pre-vote", "removed": "running"}, Without: liveness},
			{When: when{"removed": "demoted"}, Without: []string{"rejoin"}},
			// A lease needs clocks that never jump or stop.
			{When: when{"guards": "lease"}, Without: []string{"clock", "pause", "slow-disk"}},
			{When: when{"removed": "stopped"}, Without: []string{"rejoin"}},
			// A leader that rests checks no quorum, and a follower that wakes may campaign at once.
			{When: when{"interface": "quiescing"}, Without: []string{"pre-vote", "check-quorum"}},
			{When: when{"conf_change": "v1"}, Without: []string{"joint-change"}},
		},
		Start: start,
	}
	describeVersion(&adaptor)
	rafture.Serve(adaptor)
}

func config(node *rafture.Node, storage raft.Storage, applied uint64) *raft.Config {
	guards, ticks := node.Text("guards"), node.Number("election_tick")
	config := &raft.Config{
		ID:                        uint64(node.ID),
		ElectionTick:              ticks,
		HeartbeatTick:             map[int]int{3: 1, 5: 2, 10: 1}[ticks],
		Storage:                   storage,
		Applied:                   applied,
		MaxSizePerMsg:             uint64(node.Number("max_size_per_msg")),
		MaxCommittedSizePerReady:  uint64(node.Number("max_committed_size_per_ready")),
		MaxUncommittedEntriesSize: uint64(node.Number("max_uncommitted_entries_size")),
		MaxInflightMsgs:           node.Number("max_inflight_msgs"),
		CheckQuorum:               guards != "none" && guards != "pre-vote",
		PreVote:                   guards != "none" && guards != "check-quorum",
		DisableProposalForwarding: node.Flag("disable_proposal_forwarding"),
		Logger:                    logger(node.Verbose),
	}
	if guards == "lease" {
		config.ReadOnlyOption = raft.ReadOnlyLeaseBased
	}
	configureVersion(config, node)
	return config
}
