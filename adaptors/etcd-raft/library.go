// The two interfaces of the library: RawNode, and Node with its goroutine.
//
// Node takes one call at a time from its channels. So the order of the calls is all that can vary, and it needs no switch points.

package main

import (
	"context"
	"maps"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// library has the methods of RawNode that Node can offer too, in all versions.
type library interface {
	Tick()
	Campaign() error
	Step(message) error
	Propose([]byte) error
	ProposeConfChange(pb.ConfChangeI) error
	ApplyConfChange(pb.ConfChangeI) *pb.ConfState
	ReadIndex([]byte)
	TransferLeader(uint64)
	ReportUnreachable(uint64)
	ReportSnapshot(uint64, raft.SnapshotStatus)
	HasReady() bool
	Ready() raft.Ready
	Advance(raft.Ready)
	BasicStatus() raft.BasicStatus
	WithProgress(func(uint64, raft.ProgressType, tracker.Progress))
}

// openLibrary creates a cluster if there are peers.
func openLibrary(kind string, config *raft.Config, peers []raft.Peer) library {
	switch {
	case kind == "node" && len(peers) > 0:
		return &threaded{Node: raft.StartNode(config, peers)}
	case kind == "node":
		return &threaded{Node: raft.RestartNode(config)}
	}
	raw := must(raft.NewRawNode(config))
	if len(peers) > 0 {
		check(raw.Bootstrap(peers))
	}
	return raw
}

type threaded struct {
	raft.Node
	// What the last HasReady and the last BasicStatus have received.
	ready  raft.Ready
	status raft.Status
}

// yield lets each goroutine that can run do so until it blocks. Without switch points, they run in the order in which they became ready.
func yield() {
	done := make(chan struct{})
	go close(done)
	<-done
}

// Tick waits until Node has taken the tick from its buffer, or a later status could lack its effect.
func (t *threaded) Tick() {
	t.Node.Tick()
	yield()
}

func (t *threaded) Step(m message) error {
	if get(m.Type) == pb.MsgProp {
		return offer(func(ctx context.Context) error { return t.Node.Step(ctx, m) })
	}
	return t.Node.Step(context.Background(), m)
}

func (t *threaded) Propose(data []byte) error {
	return offer(func(ctx context.Context) error { return t.Node.Propose(ctx, data) })
}

func (t *threaded) ProposeConfChange(change pb.ConfChangeI) error {
	return offer(func(ctx context.Context) error { return t.Node.ProposeConfChange(ctx, change) })
}

// offer returns only an immediate refusal. Without a leader, Node blocks a proposal, which then waits in the background.
func offer(propose func(context.Context) error) error {
	var refusal error
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), 2*electionTimeout)
		defer cancel()
		refusal = propose(ctx)
	}()
	// The proposer asks, Node answers, and the proposer returns.
	for range 3 {
		yield()
	}
	return refusal
}

func (t *threaded) Campaign() error      { return t.Node.Campaign(context.Background()) }
func (t *threaded) ReadIndex(key []byte) { check(t.Node.ReadIndex(context.Background(), key)) }
func (t *threaded) Ready() raft.Ready    { return t.ready }
func (t *threaded) Advance(raft.Ready)   { t.Node.Advance() }

func (t *threaded) TransferLeader(to uint64) {
	t.TransferLeadership(context.Background(), t.status.Lead, to)
}

func (t *threaded) HasReady() bool {
	yield()
	select {
	case t.ready = <-t.Node.Ready():
		return true
	default:
		return false
	}
}

func (t *threaded) BasicStatus() raft.BasicStatus {
	t.status = t.Status()
	return t.status.BasicStatus
}

func (t *threaded) WithProgress(visit func(uint64, raft.ProgressType, tracker.Progress)) {
	for _, id := range slices.Sorted(maps.Keys(t.status.Progress)) {
		visit(id, raft.ProgressTypePeer, t.status.Progress[id])
	}
}
