// A transport in which each request and each reply is one message.

package main

import (
	"bytes"
	"errors"
	"io"
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"rafture"
)

var (
	errTimeout = errors.New("no reply in time")
	// These fields say nothing about a bug.
	hidden = []string{"RPCHeader", "Leader", "Candidate", "Peers", "Data", "Extensions", "AppendedAt", "SnapshotVersion"}
)

func address(node int) raft.ServerAddress { return raft.ServerAddress("n" + strconv.Itoa(node)) }

func nodeAt(address raft.ServerAddress) int { return int(address[1] - '0') }

type transport struct {
	node      *rafture.Node
	timeout   time.Duration
	requests  chan raft.RPC
	heartbeat func(raft.RPC)
}

// call takes the request by value, because the library uses it again.
func call[Request, Reply any](t *transport, to raft.ServerAddress, kind string, term uint64, request Request, data io.Reader, reply *Reply) error {
	text := func() string { return rafture.Describe(&request, hidden...) }
	body, ok := t.node.Call(nodeAt(to), rafture.Message{Kind: kind, Term: term, Body: raft.RPC{Command: &request, Reader: data}, Text: text}, t.timeout)
	if !ok {
		return errTimeout
	}
	response := body.(raft.RPCResponse)
	if answer, has := response.Response.(*Reply); has {
		*reply = *answer
	}
	return response.Error
}

func (t *transport) receive(input rafture.Input) {
	rpc, responses := input.Message.Body.(raft.RPC), make(chan raft.RPCResponse, 1)
	rpc.RespChan = responses
	if input.Message.Kind == "heartbeat" && t.heartbeat != nil {
		t.heartbeat(rpc)
	} else {
		t.requests <- rpc
	}
	response := <-responses
	text := func() string { return rafture.Describe(response.Response, hidden...) }
	t.node.Reply(input, rafture.Message{Kind: input.Message.Kind + "-reply", Body: response, Text: text})
}

func (t *transport) AppendEntries(_ raft.ServerID, to raft.ServerAddress, request *raft.AppendEntriesRequest, reply *raft.AppendEntriesResponse) error {
	kind := "append"
	// The library's own transport knows a heartbeat by the same fields.
	if request.PrevLogEntry == 0 && request.PrevLogTerm == 0 && len(request.Entries) == 0 && request.LeaderCommitIndex == 0 {
		kind = "heartbeat"
	}
	return call(t, to, kind, request.Term, *request, nil, reply)
}

func (t *transport) RequestVote(_ raft.ServerID, to raft.ServerAddress, request *raft.RequestVoteRequest, reply *raft.RequestVoteResponse) error {
	return call(t, to, "vote", request.Term, *request, nil, reply)
}

func (t *transport) TimeoutNow(_ raft.ServerID, to raft.ServerAddress, request *raft.TimeoutNowRequest, reply *raft.TimeoutNowResponse) error {
	return call(t, to, "timeout-now", 0, *request, nil, reply)
}

func (t *transport) InstallSnapshot(
	_ raft.ServerID, to raft.ServerAddress, request *raft.InstallSnapshotRequest, reply *raft.InstallSnapshotResponse, data io.Reader,
) error {
	return call(t, to, "install-snapshot", request.Term, *request, bytes.NewReader(must(io.ReadAll(data))), reply)
}

func (*transport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (t *transport) SetHeartbeatHandler(handler func(raft.RPC)) {
	if t.node.Flag("heartbeat_handler") {
		t.heartbeat = handler
	}
}

func (t *transport) Consumer() <-chan raft.RPC                                { return t.requests }
func (t *transport) LocalAddr() raft.ServerAddress                            { return localAddress(t.node) }
func (*transport) EncodePeer(_ raft.ServerID, peer raft.ServerAddress) []byte { return []byte(peer) }
func (*transport) DecodePeer(peer []byte) raft.ServerAddress                  { return raft.ServerAddress(peer) }
