//go:build !v35

// The options and calls that came with 3.6.

package main

import (
	"go.etcd.io/raft/v3"

	"rafture"
)

func describeVersion(adaptor *rafture.Adaptor) {
	adaptor.Calls = append(adaptor.Calls, "forget-leader")
	adaptor.Settings["storage"] = append(adaptor.Settings["storage"], "async", "async")
	adaptor.Settings["limit_inflight_bytes"] = []any{false, true}
	adaptor.Settings["step_down_on_removal"] = []any{true, false}
	// The manual says that a leader keeps its role without this option, until somebody stops it.
	for _, removed := range []string{"running", "demoted"} {
		adaptor.Exceptions = append(adaptor.Exceptions, rafture.Exception{When: when{"step_down_on_removal": false, "removed": removed}, Without: liveness})
	}
}

func configureVersion(config *raft.Config, node *rafture.Node) {
	config.AsyncStorageWrites = node.Text("storage") == "async"
	config.StepDownOnRemoval = node.Flag("step_down_on_removal")
	if node.Flag("limit_inflight_bytes") {
		config.MaxInflightBytes = max(1, config.MaxSizePerMsg)
	}
}

func (r *replica) forgetLeader() { isTaken(r.raw.ForgetLeader()) }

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
