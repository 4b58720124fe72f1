// Puts hashicorp/raft into the simulator of rafture, with all its goroutines. This file has what a run may choose.
//
//	replica.go              the inputs of a node, and its status
//	members.go, watch.go    membership changes, and notifications of leadership
//	store.go                the disk and the log store
//	stable.go, snapshots.go the other two stores
//	machine.go              the state machine
//	trouble.go              errors and delays of the stores and the state machine
//	transport.go            a transport in which each RPC is one message
//	streams.go              connections for the library's own transport
//	version_*.go            what differs between 1.6 and 1.7
package main

import (
	"math/rand/v2"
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
	needProtocol3 := []string{"learners", "transfer", "transfer-to-any", "change-address"}
	adaptor := rafture.Adaptor{
		Name:            "hashicorp-raft " + os.Getenv("VERSION"),
		ElectionTimeout: 2 * electionTimeout,
		Latency:         electionTimeout / 50,
		Nodes:           []int{3, 3, 3, 3, 3, 3, 3, 5, 4, 2, 1},
		Features:        []string{"read", "snapshot", "transfer", "change", "learners", "single-voter", "rejoin"},
		Calls:           []string{"transfer-to-any", "reload-config", "failed-write", "change-address"},
		Promises:        []string{"check-quorum", "leadership-transfer"},
		// An RPC over TCP arrives at most once.
		Without: []string{"duplicate"},
		Settings: map[string][]any{
			"protocol_version": append(slices.Repeat([]any{3}, 16), 2, 1),
			// The default of 50 ms makes three times as many steps.
			"commit_timeout_ms":       append(slices.Repeat([]any{500, 1000}, 10), 50),
			"leader_lease_timeout_ms": {500, 1000},
			"max_append_entries":      {64, 64, 1, 3, 1024},
			"batch_apply_ch":          {false, true},
			"trailing_logs":           {0, 1, 4, 20, 10240},
			"snapshot_threshold":      {8192, 8192, 1, 6},
			"no_snapshot_restore":     {false, false, true},
			"removed":                 {"shut-down", "running", "demoted", "rejoins"},
			// Each life of each node draws some options of its own.
			"mixed":         {false, false, true},
			"bootstrap":     {"all", "all", "all", "running", "running", "first"},
			"prev_index":    {false, false, true},
			"new_addresses": {false, false, false, true},
			"watch":         {"none", "none", "none", "notify-ch", "leader-ch", "observer"},
			// The command is in Log.Extensions, and Log.Data is empty.
			"extensions": {false, true},

			// With 0, each RPC is one message. Otherwise it is MaxRPCsInFlight of the library's own transport, which is much slower.
			"network_transport":  append(slices.Repeat([]any{0}, 36), 1, 2, 2, 130),
			"heartbeat_handler":  {false, true, true},
			"transfer_retries":   {0, 2},
			"rpc_timeout_ms":     {1000, 300, 10000},
			"blocking_writes":    {false, true},
			"log_store":          {"plain", "plain", "cached", "monotonic"},
			"fsm":                {"plain", "batching", "configurations"},
			"retained_snapshots": {1000, 1, 2},
			// The stable store answers a missing key with an error, as BoltDB does.
			"not_found_error": {false, true},
			"trouble":         append(slices.Repeat([]any{"none"}, 7), "reads", "appends", "deletes", "votes", "snapshots", "slow-fsm", "slow-fsm"),
			// With "verify", a leader makes one barrier in its term, and then calls VerifyLeader for each read.
			"reads": {"barrier", "barrier", "verify"},
		},
		Exceptions: []rafture.Exception{
			{When: when{"protocol_version": 1}, Without: needProtocol3},
			{When: when{"protocol_version": 2}, Without: needProtocol3},
			{When: when{"new_addresses": false}, Without: []string{"change-address"}},
			{When: when{"removed": "shut-down"}, Without: []string{"rejoin"}},
			{When: when{"removed": "running"}, Without: []string{"rejoin"}},
			{When: when{"removed": "demoted"}, Without: []string{"rejoin"}},
			// The others cannot campaign before they have heard from the first node.
			{When: when{"bootstrap": "first"}, Without: []string{"majority"}},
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
	config.LocalID = serverID(node.ID)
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
	if node.Flag("mixed") {
		mix(config, node)
	}
	return config
}

func mix(config *raft.Config, node *rafture.Node) {
	config.MaxAppendEntries, config.BatchApplyCh = oneOf(1, 3, 64), oneOf(false, true)
	config.TrailingLogs = oneOf[uint64](0, 2, 10240)
	config.ElectionTimeout -= rand.N(electionTimeout / 8)
	config.HeartbeatTimeout = config.ElectionTimeout
	config.LeaderLeaseTimeout = min(config.LeaderLeaseTimeout, config.HeartbeatTimeout)
	// A rolling upgrade goes up by one version.
	if config.ProtocolVersion < raft.ProtocolVersionMax && node.Life > 1 {
		config.ProtocolVersion++
	}
}

func oneOf[T any](values ...T) T { return values[rand.N(len(values))] }
