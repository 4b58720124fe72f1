//go:build !v35

// The options and calls that came with 3.6.

package main

import (
	"context"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"rafture"
)

func describeVersion(adaptor *rafture.Adaptor) {
	adaptor.Calls = append(adaptor.Calls, "forget-leader")
	adaptor.Settings["storage"] = append(adaptor.Settings["storage"], "async", "async")
	adaptor.Settings["snapshots"] = append(adaptor.Settings["snapshots"], "older")
	adaptor.Settings["disable_conf_change_validation"] = []any{false, false, false, false, false, true}
	adaptor.Settings["limit_inflight_bytes"] = []any{false, true}
	adaptor.Settings["step_down_on_removal"] = []any{true, false}
	// The manual says that a leader keeps its role without this option, until somebody stops it.
	for _, removed := range []string{"running", "demoted"} {
		adaptor.Exceptions = append(adaptor.Exceptions, rafture.Exception{When: when{"step_down_on_removal": false, "removed": removed}, Without: liveness})
	}
}

func configureVersion(config *raft.Config, node *rafture.Node) {
	config.AsyncStorageWrites = node.Text("storage") == "async"
	config.DisableConfChangeValidation = isValidationOff(node)
	config.StepDownOnRemoval = node.Flag("step_down_on_removal")
	if node.Flag("limit_inflight_bytes") {
		config.MaxInflightBytes = max(1, config.MaxSizePerMsg)
	}
}

func isValidationOff(node *rafture.Node) bool { return node.Flag("disable_conf_change_validation") }

func (t *threaded) ForgetLeader() error { return t.Node.ForgetLeader(context.Background()) }

func withSnapshot(m message, other snapshot) message {
	m = clone(m)
	m.Snapshot = &pb.Snapshot{Data: other.Data, Metadata: other.Metadata}
	return m
}

// takeAsync gives the local messages to the disk and to the state machine. Neither holds the next Ready back.
func (r *replica) takeAsync(ready raft.Ready) {
	for _, m := range ready.Messages {
		respond := func() { r.send(m.Responses) }
		switch get(m.To) {
		case raft.LocalAppendThread:
			r.save(ready, respond)
		case raft.LocalApplyThread:
			r.applySoon(m.Entries, respond)
		default:
			r.send([]message{m})
		}
	}
}
