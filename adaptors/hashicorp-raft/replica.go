// One node: passes each input to the library, and reports its status.

package main

import (
	"cmp"
	"encoding/binary"
	"math/rand/v2"
	"time"

	"github.com/hashicorp/raft"

	"rafture"
)

// The library keeps these calls in maps with pointers as keys. With more than 8, their order would depend on addresses.
const verifyingMax = 8

type replica struct {
	node    *rafture.Node
	raft    *raft.Raft
	store   *store
	machine *machine
	receive func(rafture.Input)
	// The term of the last barrier, and the calls of VerifyLeader that have not returned.
	barrierTerm uint64
	verifying   int
	// Kept for its allocations.
	status rafture.Status
}

func start(node *rafture.Node) rafture.Replica {
	store, config := newStore(node), config(node)
	r := &replica{node: node, store: store, machine: &machine{node: node, store: store}}
	transport := r.connect(config)
	before, after := bootstraps(node)
	if before {
		check(raft.BootstrapCluster(config, r.store, r.store, r.store, transport, firstMembers(node)))
	}
	for _, change := range node.Saved {
		r.store.write(change.(write))
	}
	if all := r.store.finished.snapshots; config.NoSnapshotRestoreOnStart && len(all) > 0 {
		_, data, _ := r.store.Open(all[0].meta.ID)
		r.machine.Restore(data)
	}
	var log raft.LogStore = r.store
	if node.Text("log_store") == "cached" {
		log = must(raft.NewLogCache(4, log))
	}
	machine := map[string]raft.FSM{"plain": r.machine, "batching": batching{r.machine}, "configurations": configurations{r.machine}}
	notifications := make(chan bool)
	if node.Text("watch") == "notify-ch" {
		config.NotifyCh = notifications
	}
	// It writes only the term that it has just read. If that write blocked, the checks would not know what is on this disk meanwhile.
	r.raft = must(raft.NewRaft(config, machine[node.Text("fsm")], log, r.store, r.store, transport))
	if after {
		if err := r.raft.BootstrapCluster(firstMembers(node)).Error(); err != raft.ErrCantBootstrap {
			check(err)
		}
	}
	r.watch(notifications)
	r.store.raft, r.store.isInstalling = r.raft, false
	return r
}

func (r *replica) connect(config *raft.Config) raft.Transport {
	timeout, inFlight := milliseconds(r.node, "rpc_timeout_ms"), r.node.Number("network_transport")
	if inFlight == 0 {
		own := &transport{node: r.node, timeout: timeout, requests: make(chan raft.RPC)}
		r.receive = own.receive
		return own
	}
	layer := newStreams(r.node)
	r.receive = layer.receive
	options := raft.NetworkTransportConfig{Stream: layer, Logger: config.Logger, MaxPool: 3, MaxRPCsInFlight: inFlight, Timeout: timeout}
	if r.node.Flag("mixed") {
		options.MaxPool, options.MsgpackUseNewTimeFormat = oneOf(1, 3), oneOf(false, true)
	}
	return raft.NewNetworkTransportWithConfig(&options)
}

func (r *replica) Handle(input rafture.Input) {
	switch cmp.Or(input.Name, input.Type) {
	case "message":
		r.receive(input)
	case "propose":
		r.propose(input)
	case "read":
		if r.confirmRead() {
			r.node.OK(input.Request, len(r.machine.commands))
		} else {
			r.node.Fail(input.Request)
		}
	case "snapshot":
		r.raft.Snapshot()
	case "change":
		r.change(input)
	case "change-address":
		r.changeAddress(input.Peer)
	case "transfer":
		r.transfer(func() raft.Future {
			return r.raft.LeadershipTransferToServer(serverID(input.Peer), address(input.Peer))
		})
	case "transfer-to-any":
		r.transfer(r.raft.LeadershipTransfer)
	case "failed-write":
		r.store.failsOnce = true
	case "reload-config":
		config := r.raft.ReloadableConfig()
		config.TrailingLogs = rand.Uint64N(4)
		config.HeartbeatTimeout = max(milliseconds(r.node, "leader_lease_timeout_ms"), electionTimeout-rand.N(electionTimeout/4))
		if r.node.Flag("mixed") {
			config.ElectionTimeout = config.HeartbeatTimeout
			config.SnapshotThreshold, config.SnapshotInterval = oneOf[uint64](1, 6, 8192), electionTimeout
		}
		check(r.raft.ReloadConfig(config))
	}
}

// A caller that must give up its leadership tries again after an error.
func (r *replica) transfer(call func() raft.Future) {
	for retries := r.node.Number("transfer_retries"); call().Error() != nil && retries > 0; retries-- {
		if time.Sleep(rand.N(electionTimeout / 10)); r.node.Healed() {
			return
		}
	}
}

// patience is the timeout of a call: none, a short one, or a long one.
func patience() time.Duration {
	return oneOf(0, time.Millisecond, electionTimeout)
}

func (r *replica) propose(input rafture.Input) {
	entry := raft.Log{Data: binary.BigEndian.AppendUint64(nil, input.Command)}
	if r.node.Flag("extensions") {
		entry = raft.Log{Extensions: entry.Data}
	}
	switch future := r.raft.ApplyLog(entry, patience()); future.Error() {
	case nil:
		r.node.OK(input.Request, future.Response().(int))
	case raft.ErrNotLeader, raft.ErrEnqueueTimeout, raft.ErrLeadershipTransferInProgress:
		r.node.Fail(input.Request)
	default:
		r.node.Unknown(input.Request)
	}
}

// confirmRead reports whether the state machine has all that was acknowledged before this call.
func (r *replica) confirmRead() bool {
	term := r.store.begun.number(termKey)
	if r.node.Text("reads") == "verify" && r.barrierTerm == term && r.verifying < verifyingMax {
		r.verifying++
		defer func() { r.verifying-- }()
		return r.raft.VerifyLeader().Error() == nil && r.store.begun.number(termKey) == term
	}
	if r.raft.Barrier(patience()).Error() != nil {
		return false
	}
	r.barrierTerm = term
	return true
}

var roles = [...]string{raft.Follower: "follower", raft.Candidate: "candidate", raft.Leader: "leader", raft.Shutdown: "follower"}

func (r *replica) Status(target *rafture.Status) {
	status := &r.status
	status.Role, status.Term, status.Commit = roles[r.raft.State()], r.store.begun.number(termKey), r.raft.CommitIndex()
	status.Vote = r.store.vote(status.Term)
	status.Last, status.Terms = r.store.begun.show(status.Terms[:0])
	status.Voters, status.Learners = status.Voters[:0], status.Learners[:0]
	for _, server := range r.raft.GetConfiguration().Configuration().Servers {
		if server.Suffrage == raft.Voter {
			status.Voters = append(status.Voters, nodeAt(server.Address))
		} else {
			status.Learners = append(status.Learners, nodeAt(server.Address))
		}
	}
	*target = *status
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
