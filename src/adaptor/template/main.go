// An adaptor to begin with. Its protocol is the smallest that is correct: node 1 always leads, and a majority stores each command.
//
// Put your library in the place of that protocol. The manual has the interface: docs/adaptor-protocol.md.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"sort"
)

const (
	leader    = 1
	heartbeat = 100_000 // in microseconds, like all times
)

type object = map[string]any

// Without elections, a majority that lacks node 1 cannot serve. Remove "without" for a real library.
var description = object{"protocol": 1, "name": "my-library", "election_timeout": 300_000, "without": []string{"majority"}}

// request is one line from the simulator. Its type decides which fields it has.
type request struct {
	Type             string
	Node, From       int
	Now, Random      uint64
	Voters           []int
	Saved            []uint64
	Message          message
	Request, Command uint64
}

type message struct {
	Kind  string
	Log   []uint64
	Count int // the commit index of an "append", or the stored entries of a "stored"
}

// reply is what a node does in one step.
type reply struct {
	Outputs  []object `json:"outputs,omitempty"`
	Status   object   `json:"status,omitempty"`
	Deadline uint64   `json:"deadline,omitempty"`
	Error    string   `json:"error,omitempty"`
}

func (r *reply) add(output object) { r.Outputs = append(r.Outputs, output) }

func (r *reply) send(to int, m message) {
	r.add(object{"type": "send", "to": to, "message": m, "kind": m.Kind})
}

// node is all that a node has in memory. A crash drops it.
type node struct {
	voters  []int
	log     []uint64
	applied int
	stored  []int             // for the leader: how many entries each voter has
	waiting map[uint64]uint64 // the request that waits for each command
}

func (n *node) step(in request, out *reply) {
	switch {
	case in.Node == leader && (in.Type == "start" || in.Type == "tick"):
		n.sendLog(in.Now, out)
	case in.Node == leader && in.Type == "propose":
		n.waiting[in.Command] = in.Request
		n.store(in.Command, out)
		n.sendLog(in.Now, out)
	case in.Type == "propose":
		out.add(object{"type": "fail", "request": in.Request})
	case in.Message.Kind == "append":
		for len(n.log) < len(in.Message.Log) {
			n.store(in.Message.Log[len(n.log)], out)
		}
		n.apply(in.Message.Count, out)
		out.send(in.From, message{Kind: "stored", Count: len(n.log)})
	case in.Message.Kind == "stored":
		n.stored[in.From-1] = in.Message.Count
		counts := append([]int{}, n.stored...)
		sort.Ints(counts)
		n.apply(counts[(len(counts)-1)/2], out)
	}
	// The more the status says, the more is checked. `rafture doctor --adaptor` lists what is missing.
	out.Status = object{"role": "follower", "last": len(n.log), "commit": n.applied, "applied": n.applied}
	if in.Node == leader {
		out.Status["role"] = "leader"
	}
}

// store has the command on disk before any later message is sent.
func (n *node) store(command uint64, out *reply) {
	n.log = append(n.log, command)
	out.add(object{"type": "write", "data": command, "sync": true})
}

func (n *node) sendLog(now uint64, out *reply) {
	out.Deadline = now + heartbeat
	for _, voter := range n.voters {
		out.send(voter, message{Kind: "append", Log: n.log, Count: n.applied})
	}
}

func (n *node) apply(commit int, out *reply) {
	for n.applied < commit {
		command := n.log[n.applied]
		n.applied++
		out.add(object{"type": "apply", "command": command})
		if request, ok := n.waiting[command]; ok {
			out.add(object{"type": "ok", "request": request, "length": n.applied})
		}
	}
}

func answer(nodes map[int]*node, in request) (out any) {
	defer func() {
		if panicked := recover(); panicked != nil {
			out = reply{Error: fmt.Sprint(panicked)}
		}
	}()
	var result reply
	switch in.Type {
	case "describe":
		return description
	case "reset", "crash":
		// The next start replaces the node.
		return result
	case "start":
		nodes[in.Node] = &node{voters: in.Voters, log: in.Saved, stored: make([]int, len(in.Voters)), waiting: map[uint64]uint64{}}
	}
	nodes[in.Node].step(in, &result)
	return result
}

func main() {
	input, output, nodes := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout), map[int]*node{}
	for input.More() {
		var in request
		err := input.Decode(&in)
		if err == nil {
			err = output.Encode(answer(nodes, in))
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}
}
