// Which goroutine runs next, and which one stalls.

package rafture

import (
	"fmt"
	"math"
	"math/rand/v2"
	"time"
)

// The setting and the call that each adaptor with tested code gets.
const (
	orderSetting = "goroutines"
	stallCall    = "stall"
)

// A shrunk case has the first value if it needs no race.
var orders = []any{"ordered", "shuffled", "shuffled", "stalled"}

const (
	// At one of so many switch points, a goroutine yields. With "stalled", at one of so many it stalls briefly.
	yieldOdds, stallOdds = 8, 60
	// The call "stall" hits one of so many next switch points.
	stallReach = 24
	// After so many switch points in one step, a goroutine waits in a busy loop. Then time must pass.
	busyPoints = 20_000
	busyPause  = 5 * time.Millisecond
	// It gets so many points after each such pause.
	busyRound = 50
)

// process is runtime.SimProcess in build/runtime.go.
type process interface {
	Begin(now int64, seed uint64)
	Go(function func())
	Ready() int
	Resume(place int) (problem string, stack []uintptr)
	Expire()
	NextTimer() int64
	Blocked(visit func(reason string, isLock bool, waited int64, stack []uintptr))
	Kill()
}

// patched is empty with the usual runtime.
var patched struct {
	install    func(*hooks)
	newProcess func() process
	yield      func()
}

type schedule struct {
	process               process
	isShuffled, isStalled bool
	// So many switch points remain until a long stall. Zero means that none is planned.
	untilStall int
	// Closing it ends all stalls.
	stalls chan struct{}
	// The node has had a pause, and no goroutine has run since.
	isResuming bool
	// The switch points of this step.
	points int
	// While the status is taken, nothing is interrupted.
	isObserved bool
}

// settle runs goroutines until all are blocked.
func (n *Node) settle() {
	for ready := n.process.Ready(); ready > 0 && n.host.failure == ""; ready = n.process.Ready() {
		place := 0
		if n.isShuffled && ready > 1 {
			place = rand.N(ready)
		}
		if problem, stack := n.process.Resume(place); problem != "" {
			// The place at which a loop is stopped differs from run to run, so it is no part of the signature.
			n.host.failure = fmt.Sprintf("%s [%s]", problem, n.host.places(stack))
		}
	}
}

// delays reports whether the goroutines must wait for the next tick. A real process that resumes after a pause sees all its
// inputs and timers at once, and they race. The simulator gives them one by one, and only an overdue timer shows the pause.
func (n *Node) delays(in *request) bool {
	if n.isResuming && in.Type == "tick" {
		if n.isResuming = false; rand.N(2) == 0 {
			n.settle()
		}
	} else if n.isShuffled && n.timer != 0 && epoch+int64(in.Now)*1000-n.timer > int64(time.Millisecond) {
		n.isResuming = true
	}
	return n.isResuming
}

// stall lets other goroutines and inputs pass the caller, for any order of magnitude between these times.
func (n *Node) stall(pc uintptr, shortest, longest time.Duration) {
	length := time.Duration(float64(shortest) * math.Pow(float64(longest)/float64(shortest), rand.Float64())).Round(time.Microsecond)
	if n.Verbose {
		fmt.Printf("a goroutine stalls for %v at %s\n", length, n.host.places([]uintptr{pc}))
	}
	if n.stalls == nil {
		n.stalls = make(chan struct{})
	}
	timer := time.NewTimer(length)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-n.stalls:
	}
}

func (n *Node) endStalls() {
	if n.stalls != nil {
		close(n.stalls)
	}
	n.stalls, n.untilStall = nil, 0
}

// hooks is what the runtime calls: runtime.SimHooks in build/runtime.go.
type hooks struct {
	*host
	tested map[uintptr]bool
}

func (h *hooks) IsTested(pc uintptr) bool {
	isTested, isKnown := h.tested[pc]
	if !isKnown {
		// Finding the function may reach a switch point itself.
		h.tested[pc] = false
		isTested = h.isTested(frames([]uintptr{pc})[0])
		h.tested[pc] = isTested
	}
	return isTested
}

func (h *hooks) Point(pc uintptr) {
	h.Spin()
	n, timeout := h.current, h.adaptor.ElectionTimeout
	switch {
	// Until the first status of a life, the checks do not know what is on its disk.
	case n.isObserved || n.replica == nil:
	case n.untilStall > 0:
		if n.untilStall--; n.untilStall == 0 {
			n.stall(pc, timeout/20, 3*timeout)
		}
	case n.isStalled && !h.isHealed && rand.N(stallOdds) == 0:
		n.stall(pc, timeout/2000, timeout/10)
	case n.isShuffled && n.process.Ready() > 0 && rand.N(yieldOdds) == 0:
		patched.yield()
	}
}

func (h *hooks) Spin() {
	n := h.current
	if n.points++; n.points > busyPoints {
		// The next goroutine may be the one for which this one waits.
		n.points = 0
		time.Sleep(busyPause)
		n.points = busyPoints - busyRound
	}
}

func (h *hooks) Yield() {
	h.Spin()
	patched.yield()
}
