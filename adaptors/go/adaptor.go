// Package rafture puts a Go library into the simulator of rafture, with its goroutines, timers and locks as they are.
//
// Each node has its own clock and goroutines. One goroutine runs at a time, and the seed decides which one. It also decides
// `select`, the order of maps and all random numbers. Only the tested code is ever interrupted, so an adaptor needs no locks.
//
// An adaptor replaces the network and the disk with the methods of [Node], and calls [Serve] or [Search].
// The manual has more: docs/go.md, and docs/adaptor-protocol.md for the names in this file.
package rafture

import "time"

// Adaptor describes a library, and starts its nodes.
type Adaptor struct {
	// Name is the library with its version.
	Name string `json:"name"`
	// ElectionTimeout is the longest one. If it is zero, it is measured at a node without peers.
	ElectionTimeout time.Duration `json:"-"`
	// Latency is the longest delay of a message or write without faults. Zero means 2 % of the election timeout.
	Latency time.Duration `json:"-"`
	// Network is "datagrams" by default, or "connections".
	Network string `json:"network,omitempty"`
	// Drift is the largest error of a clock's rate.
	Drift float64 `json:"drift,omitempty"`
	// Nodes are the cluster sizes to try.
	Nodes []int `json:"nodes,omitempty"`
	// Features are the optional inputs, such as "read".
	Features []string `json:"features,omitempty"`
	// Calls are the names of further library calls.
	Calls []string `json:"calls,omitempty"`
	// Promises are further checks, such as "pre-vote".
	Promises []string `json:"promises,omitempty"`
	// Without has the faults and checks that do not apply.
	Without []string `json:"without,omitempty"`
	// Settings has the values of each setting, the usual one first. Each run takes one.
	Settings map[string][]any `json:"settings,omitempty"`
	// Exceptions say what does not apply with some settings.
	Exceptions []Exception `json:"exceptions,omitempty"`

	// Tested has the import paths of the library. Goroutines switch and stall at its locks and channels.
	// It may be empty for a library without goroutines.
	Tested []string `json:"-"`
	// LogsToFiles treats all that a node writes to a file as a debug print.
	LogsToFiles bool `json:"-"`
	// Start starts a node from [Node.Saved]. It may block, and inputs wait until it returns.
	Start func(node *Node) Replica `json:"-"`
}

// Exception names the faults, features, calls and checks that do not apply when all these settings have these values.
type Exception struct {
	When    map[string]any `json:"when"`
	Without []string       `json:"without"`
}

// Replica is one running node. At a crash its goroutines vanish, and no deferred call runs.
type Replica interface {
	// Handle takes one input, in a new goroutine. It may block.
	Handle(input Input)
	// Status is called when all goroutines of the node are blocked. If it blocks too, that step has no status.
	Status(status *Status)
}

// Input is a message, or a request of a client or an operator. Its type decides which fields it has.
type Input struct {
	// Type is "message", "propose", "read", "snapshot", "transfer", "change", "call", "receipt", "connected" or "disconnected".
	Type string
	// Peer is the sender of a message, the target of a transfer, or the other node of another input.
	Peer int
	// Message is what the peer has sent. Its body is not copied, and a duplicate has the same body.
	Message Message
	// Request is the number for the answer to "propose" and "read". Command is what "propose" appends.
	Request, Command uint64
	// Add, Learners and Remove are the nodes of a "change".
	Add, Learners, Remove []int
	// Name is that of a "call".
	Name string
	// Delivered is the result in a "receipt".
	Delivered bool
}

// Message is what one node sends to another.
type Message struct {
	// Kind names it in reports, and lets faults aim at it.
	Kind string
	// Term is shown in pictures, unless it is zero.
	Term uint64
	// Body is the content.
	Body any
	// Text describes it in reports. By default, they show the exported fields of the body.
	Text func() string
	// Receipt asks for an input "receipt" with the fate of the message.
	Receipt bool

	// The caller of an RPC waits at this channel.
	caller  chan any
	isReply bool
}

// Status is what a node has in memory. Each part is optional, and each allows more checks. A part that is always zero is unknown.
type Status struct {
	// Role is "follower", "pre-candidate", "candidate", "leader", or "not-leader" if the library tells no more.
	Role         string
	Term         uint64
	Vote, Leader int
	// Last is the index of the last entry, and Terms has the terms of the entries that end there.
	Last            uint64
	Terms           []uint64
	Commit, Applied uint64
	// Hash is that of the state at Applied, if the state is more than the list.
	Hash uint64
	// OldVoters are the old configuration during joint consensus.
	Voters, OldVoters, Learners []int
	Followers                   []Progress
	// Witness says that the node votes and stores entries, but applies no command.
	Witness bool
}

// Progress is what a leader knows of a follower. Next may be zero.
type Progress struct {
	Node          int
	Matched, Next uint64
}
