// Puts hashicorp/raft into the simulator of rafture, with all its goroutines. This file has what a run may choose.
//
//	replica.go              the inputs of a node, and its status
//	store.go, snapshots.go  the three stores
//	machine.go              the state machine
//	transport.go            a transport in which each RPC is one message
//	streams.go              connections for the library's own transport
//	version_*.go            what differs between 1.6 and 1.7
package main

import (
	"os"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"rafture"
)

// The library draws each election timeout between this time and twice as much. It is the default.
const electionTimeout = time.Second

type when = map[string]any

func main() {
	adaptor := rafture.Adaptor{
		Name:            "hashicorp-raft " + os.Getenv("VERSION"),
		ElectionTimeout: 2 * electionTimeout,
		Latency:         electionTimeout / 50,
		Nodes:           []int{3, 3, 3, 3, 3, 3, 3, 5, 4, 2, 1},
		Features:        []string{"read", "snapshot", "transfer", "change", "learners", "single-voter"},
		Calls:           []string{"transfer-to-any", "reload-config", "failed-write"},
		Promises:        []string{"check-quorum", "leadership-transfer"},
		// An RPC over TCP arrives at most once.
		Without: []string{"duplicate"},
		Settings: map[string][]any{
			"protocol_version": {3, 3, 3, 3, 3, 3, 3, 3, 3, 2},
			// The default of 50 ms makes three times as many steps.
			"commit_timeout_ms":       append(slices.Repeat([]any{500, 1000}, 10), 50),
			"leader_lease_timeout_ms": {500, 1000},
			"max_append_entries":      {64, 64, 1, 3, 1024},
			"batch_apply_ch":          {false, true},
			"trailing_logs":           {0, 1, 4, 20, 10240},
			"snapshot_threshold":      {8192, 8192, 1, 6},
			"no_snapshot_restore":     {false, false, true},
			"removed":                 {"shut-down", "running", "demoted"},

			// With 0, each RPC is one message. Otherwise it is MaxRPCsInFlight of the library's own transport, which is much slower.
			"network_transport": append(slices.Repeat([]any{0}, 27), 2, 2, 130),
			"heartbeat_handler": {false, true, true},
			"transfer_retries":  {0, 2},
			"rpc_timeout_ms":    {1000, 300, 10000},
			"blocking_writes":   {false, true},
			"log_store":         {"plain", "plain", "cached", "monotonic"},
			"fsm":               {"plain", "batching", "configurations"},
			// With "verify", a leader makes one barrier in its term, and then calls VerifyLeader for each read.
			"reads": {"barrier", "barrier", "verify"},
		},
		Exceptions: []rafture.Exception{
			{When: when{"protocol_version": 2}, Without: []string{"learners", "transfer", "transfer-to-any"}},
		},
		Tested: []string{"github.com/hashicorp/raft"},
		Start:  start,
	}
	describeVersion(&adaptor)
	rafture.Serve(adaptor)
}

func milliseconds(node *rafture.Node, name string) time.Duration {
	return time.Duration(node.Number(name)) * time.Millisecond
}

func config(node *rafture.Node) *raft.Config {
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(address(node.ID))
	config.ProtocolVersion = raft.ProtocolVersion(node.Number("protocol_version"))
	config.HeartbeatTimeout, config.ElectionTimeout = electionTimeout, electionTimeout
	config.CommitTimeout = milliseconds(node, "commit_timeout_ms")
	config.LeaderLeaseTimeout = milliseconds(node, "leader_lease_timeout_ms")
	config.MaxAppendEntries, config.BatchApplyCh = node.Number("max_append_entries"), node.Flag("batch_apply_ch")
	config.TrailingLogs = uint64(node.Number("trailing_logs"))
	if threshold := uint64(node.Number("snapshot_threshold")); threshold != config.SnapshotThreshold {
		config.SnapshotThreshold, config.SnapshotInterval = threshold, electionTimeout
	}
	config.NoSnapshotRestoreOnStart = node.Flag("no_snapshot_restore")
	config.ShutdownOnRemove = node.Text("removed") == "shut-down"
	config.Logger = hclog.NewNullLogger()
	if node.Verbose {
		// A reading of the clock advances it, and the run would differ from the one without a log.
		config.Logger = hclog.New(&hclog.LoggerOptions{DisableTime: true, TimeFn: func() (zero time.Time) { return }})
	}
	configureVersion(config, node)
	return config
}
