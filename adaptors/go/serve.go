// The requests of the simulator, and the steps that they cause.

package rafture

import (
	"bufio"
	"bytes"
	cryptorand "crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"slices"
	"time"
)

const (
	// The clocks count from the start of 2001, in nanoseconds.
	epoch = 978_307_200e9
	// A real timer is always a little late. This is the most, in microseconds.
	latenessMax = 200
	// The simulator never reaches this deadline.
	never = 1 << 53
)

// betweenRuns is replaced in coverage.go.
var betweenRuns = func() {}

// host has all nodes of a run.
type host struct {
	adaptor Adaptor
	nodes   [10]*Node
	// The messages and writes of this run. The simulator gets only their places.
	values []any
	// Whether a status of this run has had a term.
	hasTerms bool

	// The rest belongs to the current step.
	current            *Node
	isHealed           bool
	outputs, reply     object
	failure            string
	printed, lastPrint []byte
}

// reported is what the simulator knows of a node.
type reported struct {
	status            Status
	encoded, previous object
	// The goroutine that takes the status has not ended.
	isAsking bool
	timer    int64
}

// Serve answers the simulator until its input ends, and then ends the process. The script `run` of this package must have built it.
func Serve(adaptor Adaptor) {
	if patched.install == nil {
		quit(errors.New("this program lacks the deterministic runtime (hint: start it with its script `run`)"))
	}
	h, lines := newHost(adaptor), bufio.NewScanner(replies)
	lines.Buffer(nil, 1<<30)
	for lines.Scan() {
		var in request
		if err := in.parse(lines.Bytes()); err != nil {
			quit(fmt.Errorf("this is no request of rafture: %w", err))
		}
		if err := replies.write(append(h.answer(&in), '\n')); err != nil {
			quit(err)
		}
	}
	os.Exit(0)
}

func newHost(adaptor Adaptor) *host {
	h := &host{adaptor: adaptor}
	patched.install(&hooks{h, map[uintptr]bool{}})
	cryptorand.Reader, time.Local = seededBytes{}, time.UTC
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400)
	}
	return h
}

type seededBytes struct{}

func (seededBytes) Read(target []byte) (int, error) {
	for i := range target {
		target[i] = byte(rand.Uint32())
	}
	return len(target), nil
}

func (h *host) describe() []byte {
	if h.adaptor.ElectionTimeout == 0 {
		h.measureTimeout()
	}
	all := h.adaptor
	all.Features = append(slices.Clone(all.Features), "threads")
	if len(all.Tested) > 0 {
		all.Calls, all.Settings = append(slices.Clone(all.Calls), stallCall), map[string][]any{orderSetting: orders}
		maps.Copy(all.Settings, h.adaptor.Settings)
	}
	text, err := json.Marshal(struct {
		Adaptor
		Protocol int   `json:"protocol"`
		Timeout  int64 `json:"election_timeout"`
		Delay    int64 `json:"latency,omitempty"`
	}{all, 1, all.ElectionTimeout.Microseconds(), all.Latency.Microseconds()})
	if err != nil {
		quit(err)
	}
	return text
}

func (h *host) answer(in *request) []byte {
	h.outputs, h.reply, h.printed, h.lastPrint = h.outputs[:0], append(h.reply[:0], '{'), h.printed[:0], h.lastPrint[:0]
	h.failure, h.isHealed = "", in.Healed
	switch in.Type {
	case "describe":
		return h.describe()
	case "reset":
		for id := range h.nodes {
			h.crash(id)
		}
		betweenRuns()
		clear(h.values)
		h.values, h.hasTerms = h.values[:0], false
	case "crash":
		h.crash(in.Node)
	case "stacks":
		h.nodes[in.Node].process.Begin(epoch+int64(in.Now)*1000, in.Random)
		h.printStacks(h.nodes[in.Node])
	case "start":
		h.step(h.start(in), in)
	default:
		h.step(h.nodes[in.Node], in)
	}
	if h.failure != "" {
		// A goroutine may have been stopped within an output.
		h.outputs = h.outputs[:0]
	}
	return *h.reply.objects("outputs", h.outputs).lines("notes", h.printed).text("error", h.failure).end()
}

func (h *host) crash(id int) {
	if n := h.nodes[id]; n != nil {
		n.process.Kill()
		h.nodes[id] = nil
	}
}

func (h *host) keep(value any) uint64 {
	h.values = append(h.values, value)
	return uint64(len(h.values) - 1)
}

func (h *host) output(kind string) *object { return h.outputs.begin().text("type", kind) }

func (h *host) start(in *request) *Node {
	n := &Node{ID: in.Node, Life: in.Life, Voters: in.Voters, Joins: in.Joins, Verbose: in.Verbose, host: h, settings: in.Settings}
	n.ElectionTimeout, n.process, n.writes = h.adaptor.ElectionTimeout, patched.newProcess(), in.Saved
	n.isStalled = in.Settings[orderSetting] == "stalled"
	n.isShuffled = n.isStalled || in.Settings[orderSetting] == "shuffled"
	for _, place := range in.Saved {
		n.Saved = append(n.Saved, h.values[place])
	}
	h.nodes[n.ID] = n
	return n
}

func (h *host) step(n *Node, in *request) {
	h.current, n.points = n, 0
	n.process.Begin(epoch+int64(in.Now)*1000, in.Random)
	// A crash within the last step could have undone the replacement, but now it cannot.
	for _, place := range n.writes[:n.replaced] {
		h.values[place] = nil
	}
	n.writes, n.replaced = n.writes[n.replaced:], 0
	if h.isHealed {
		n.endStalls()
	}
	isDelayed := n.delays(in)
	if n.take(in); isDelayed {
		h.reply.number("deadline", in.Now)
		return
	}
	n.settle()
	n.reportStatus()
	if timer := n.process.NextTimer(); timer != n.timer {
		deadline := uint64(never)
		if n.timer = timer; timer != 0 {
			deadline = uint64(timer-epoch)/1000 + 1 + rand.Uint64N(latenessMax)
		}
		h.reply.number("deadline", deadline)
	}
}

func (n *Node) take(in *request) {
	input := Input{
		Type: in.Type, Peer: max(in.From, in.To, in.Peer), Request: in.Request, Command: in.Command,
		Add: in.Add, Learners: in.Learners, Remove: in.Remove, Name: in.Name, Delivered: in.Delivered,
	}
	if in.Type == "message" {
		input.Message = n.host.values[in.Message].(Message)
	}
	switch {
	case in.Type == "start":
		n.process.Go(func() {
			n.replica = n.host.adaptor.Start(n)
			for _, input := range n.early {
				go n.replica.Handle(input)
			}
		})
	case in.Type == "tick":
		n.timer = 0
		n.process.Expire()
	case in.Type == "written":
		finished := n.unfinished[:in.Count]
		n.unfinished = n.unfinished[in.Count:]
		n.process.Go(func() {
			for _, done := range finished {
				done()
			}
		})
	case in.Name == stallCall:
		n.untilStall = 1 + rand.N(stallReach)
	case input.Message.isReply:
		select {
		case input.Message.caller <- input.Message.Body:
		default:
		}
	case n.replica == nil:
		n.early = append(n.early, input)
	default:
		n.handle(input)
	}
}

// handle is a function of its own, so that only these inputs go to the heap.
func (n *Node) handle(input Input) { n.process.Go(func() { n.replica.Handle(input) }) }

func (n *Node) reportStatus() {
	if n.replica == nil || n.isAsking {
		return
	}
	outputs := len(n.host.outputs)
	n.isAsking, n.isObserved = true, true
	n.process.Go(func() {
		n.status = Status{}
		n.replica.Status(&n.status)
		n.isAsking = false
	})
	n.settle()
	n.isObserved = false
	// If the question has set other work going, the status may not fit the outputs.
	if n.isAsking || len(n.host.outputs) != outputs {
		return
	}
	n.encoded, n.host.hasTerms = n.encoded[:0], n.host.hasTerms || n.status.Term > 0
	if n.encoded.status(&n.status, n.host.hasTerms); !bytes.Equal(n.encoded, n.previous) {
		n.host.reply = append(*n.host.reply.key("status"), n.encoded...)
		n.encoded, n.previous = n.previous, n.encoded
	}
}
