// An adaptor to begin with. Its protocol is the smallest that is correct: node 1 always leads, and a majority stores each command.
//
// Put your library in the place of that protocol. Its goroutines, timers and locks can stay as they are. See docs/go.md in the manual.
package main

import (
	"slices"
	"sync"
	"time"

	"rafture"
)

const (
	leader    = 1
	heartbeat = 100 * time.Millisecond
)

// A test can give this to rafture.Search or rafture.Replay.
var adaptor = rafture.Adaptor{
	Name:            "my-library",
	ElectionTimeout: 300 * time.Millisecond,
	// Without elections, a majority that lacks node 1 cannot serve. Remove this for a real library.
	Without: []string{"majority"},
	// The import paths of your library. Goroutines switch and stall at its locks and channels.
	Tested: []string{"main"},
	Start:  start,
}

func main() { rafture.Serve(adaptor) }

type appendRequest struct {
	Log    []uint64
	Commit int
}

// replica is all that a node has in memory. A crash drops it.
type replica struct {
	node    *rafture.Node
	mutex   sync.Mutex
	log     []uint64
	applied int
	stored  []int             // for the leader: how many entries each voter has
	waiting map[uint64]uint64 // the request that waits for each command
}

func start(node *rafture.Node) rafture.Replica {
	r := &replica{node: node, stored: make([]int, len(node.Voters)), waiting: map[uint64]uint64{}}
	for _, command := range node.Saved {
		r.log = append(r.log, command.(uint64))
	}
	if node.ID == leader {
		for _, voter := range node.Voters {
			go r.replicate(voter)
		}
	}
	return r
}

func (r *replica) replicate(voter int) {
	for range time.Tick(heartbeat) {
		r.mutex.Lock()
		request := appendRequest{slices.Clone(r.log), r.applied}
		r.mutex.Unlock()
		if count, ok := r.node.Call(voter, rafture.Message{Kind: "append", Body: request}, heartbeat); ok {
			r.mutex.Lock()
			r.stored[voter-1] = count.(int)
			r.apply(slices.Sorted(slices.Values(r.stored))[(len(r.stored)-1)/2])
			r.mutex.Unlock()
		}
	}
}

// Handle runs in a new goroutine for each input.
func (r *replica) Handle(input rafture.Input) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	switch {
	case input.Type == "propose" && r.node.ID == leader:
		r.waiting[input.Command] = input.Request
		r.store(input.Command)
	case input.Type == "propose":
		r.node.Fail(input.Request)
	case input.Type == "message":
		request := input.Message.Body.(appendRequest)
		for len(r.log) < len(request.Log) {
			r.store(request.Log[len(r.log)])
		}
		r.apply(request.Commit)
		r.node.Reply(input, rafture.Message{Kind: "stored", Body: len(r.log)})
	}
}

// Status should say all that it can, because each part allows more checks. `rafture doctor --adaptor` lists what is missing.
func (r *replica) Status(status *rafture.Status) {
	*status = rafture.Status{Role: "follower", Last: uint64(len(r.log)), Commit: uint64(r.applied), Applied: uint64(r.applied)}
	if r.node.ID == leader {
		status.Role = "leader"
	}
}

// store has the command on disk before any later message is sent.
func (r *replica) store(command uint64) {
	r.log = append(r.log, command)
	r.node.WriteSync(command)
}

func (r *replica) apply(commit int) {
	for r.applied < commit {
		command := r.log[r.applied]
		r.applied++
		r.node.Apply(command)
		if request, ok := r.waiting[command]; ok {
			r.node.OK(request, r.applied)
		}
	}
}
