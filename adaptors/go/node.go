// What a node can do to the world: send, write, apply and answer.

package rafture

import (
	"fmt"
	"time"
)

// Node is the network, the disk and the clients of one life of a node. Only the goroutines of that node may use it.
type Node struct {
	// ID is from 1 to 9.
	ID int
	// Life is 1 at the first start, 2 after the first crash, and so on.
	Life int
	// Voters are the initial ones. For a node that is added later, Joins has the voters at that time.
	Voters, Joins []int
	// Saved has the data of its durable writes, in order.
	Saved []any
	// ElectionTimeout is that of the adaptor, also if it was measured.
	ElectionTimeout time.Duration
	// Verbose says that prints are kept for a report. A run must be the same with and without it.
	Verbose bool

	host     *host
	settings map[string]any
	replica  Replica
	// The inputs that have come before Start returned.
	early []Input
	// The callbacks of the unfinished writes.
	unfinished []func()
	// The places of its writes among the values of the host, and how many of them a later write has replaced.
	writes   []int
	replaced int
	schedule
	reported
}

// Flag returns a setting that is true or false.
func (n *Node) Flag(name string) bool { return setting[bool](n, name) }

// Number returns a setting that is a whole number.
func (n *Node) Number(name string) int { return int(setting[float64](n, name)) }

// Text returns a setting that is a string.
func (n *Node) Text(name string) string { return setting[string](n, name) }

func setting[T any](n *Node, name string) T {
	value, fits := n.settings[name].(T)
	if !fits {
		quit(fmt.Errorf("the adaptor has no setting %q of the type %T", name, value))
	}
	return value
}

// Send sends a message, which may be lost. Do not change its body afterwards.
func (n *Node) Send(to int, message Message) {
	var text string
	if n.Verbose && message.Text != nil {
		text = message.Text()
	} else if n.Verbose {
		text = Describe(message.Body)
	}
	out := n.host.output("send").number("to", uint64(to)).number("message", n.host.keep(message))
	out.text("kind", message.Kind).known("term", message.Term).flag("receipt", message.Receipt).text("text", text).end()
}

// Call makes an RPC: it sends a message, and waits for the body of the [Node.Reply]. After the timeout, the request may still arrive.
func (n *Node) Call(to int, request Message, timeout time.Duration) (reply any, ok bool) {
	request.caller = make(chan any, 1)
	n.Send(to, request)
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case reply = <-request.caller:
		return reply, true
	case <-timer.C:
		return nil, false
	}
}

// Reply answers a message that [Node.Call] has sent.
func (n *Node) Reply(request Input, reply Message) {
	reply.caller, reply.isReply = request.Message.caller, true
	n.Send(request.Peer, reply)
}

// Write begins a write, and calls done when it is on disk. Writes end in order, and done must not block.
// Do not change the data afterwards.
func (n *Node) Write(data any, done func()) {
	n.unfinished = append(n.unfinished, done)
	n.write(data).end()
}

// WriteSync makes a write that is on disk at once. That is simpler than [Node.Write], but no input can arrive meanwhile.
func (n *Node) WriteSync(data any) { n.write(data).flag("sync", true).end() }

// ReplaceSync is like [Node.WriteSync], and replaces all earlier writes.
func (n *Node) ReplaceSync(data any) {
	n.replaced = len(n.writes)
	n.write(data).flag("sync", true).flag("replace", true).end()
}

func (n *Node) write(data any) *object {
	place := n.host.keep(data)
	n.writes = append(n.writes, int(place))
	return n.host.output("write").number("data", place)
}

// Apply reports that the state machine has appended a command to its list.
func (n *Node) Apply(command uint64) { n.host.output("apply").number("command", command).end() }

// Restore reports that the list was taken from a snapshot. After each start, the list is empty.
func (n *Node) Restore(commands []uint64) { list(n.host.output("restore"), "commands", commands).end() }

// OK answers a request with the length of the list just after its command, or at the time of its read.
func (n *Node) OK(request uint64, length int) {
	n.host.output("ok").number("request", request).number("length", uint64(length)).end()
}

// Fail answers that a request certainly has no effect.
func (n *Node) Fail(request uint64) { n.host.output("fail").number("request", request).end() }

// Unknown answers that a request may still have an effect.
func (n *Node) Unknown(request uint64) { n.host.output("unknown").number("request", request).end() }

// Fatalf ends the run with a finding, and never returns. The signature has the words before the first bracket.
func (n *Node) Fatalf(format string, values ...any) {
	n.host.failure = fmt.Sprintf(format, values...)
	select {}
}

// Healed reports whether the faults have ended. An adaptor that injects faults itself must stop then.
func (n *Node) Healed() bool { return n.host.isHealed }
