//go:build ignore

// This file becomes part of Go's runtime, and edits.go connects it. It has the mechanisms, and the package rafture makes the choices.
//
// A goroutine of a node runs only when the driver resumes it, and the driver sleeps until that goroutine blocks or ends.
// So neither preemption nor garbage collection can change the order. There is one P, so nothing here needs a lock.

package runtime

import "unsafe"

const (
	// A goroutine is in an endless loop after so many time slices without a switch. That is one or two seconds of CPU time.
	simSlicesMax = 100
	// Go allows 1 GB, but filling that would take seconds.
	simStackMax = 32 << 20
)

type simState struct {
	hooks           SimHooks
	driver          guintptr
	random, mapSeed uint64
	slices          int
	// The goroutine that was stopped by force, and whether its stack was the reason.
	stopped    guintptr
	overflowed bool
}

var sim simState

// SimHooks are called on the goroutines of nodes.
type SimHooks interface {
	IsTested(pc uintptr) bool
	Point(pc uintptr)
	Spin()
	Yield()
	Fail(what string, value any)
	Print(text []byte, isStandard bool) bool
}

// SimProcess is the goroutines, the clock and the timers of one life of a node.
type SimProcess struct {
	bubble synctestBubble
	ready  []*g
}

// SimInstall makes the caller the driver.
func SimInstall(hooks SimHooks) {
	GOMAXPROCS(1)
	sim.hooks = hooks
	sim.driver.set(getg())
	// Most goroutines are short, and would spend their time on growing their stacks.
	debug.adaptivestackstart, debug.gcshrinkstackoff, startingStackSize = 0, 1, 16<<10
}

// SimIsNode reports whether the caller is a goroutine of a node.
func SimIsNode() bool {
	gp := getg()
	return gp.bubble != nil && gp == gp.m.curg
}

func (s *simState) isTested(pc uintptr) bool {
	// The hook allocates, which the runtime's own callers may not allow.
	return SimIsNode() && getg().m.locks == 0 && s.hooks.IsTested(pc)
}

// SimRandom is SplitMix64 for nodes and for the driver.
//
//go:linkname SimRandom
func SimRandom() uint64 {
	if gp := getg(); gp.bubble == nil && gp != sim.driver.ptr() {
		return rand()
	}
	sim.random += 0x9e3779b97f4a7c15
	x := sim.random
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// SimPoint is a place at which another goroutine may run. A global lock is none, because it often guards work that happens only once.
func SimPoint(pc uintptr, lock unsafe.Pointer) {
	isGlobal := firstmoduledata.noptrdata <= uintptr(lock) && uintptr(lock) < firstmoduledata.enoptrbss
	if !isGlobal && sim.isTested(pc) {
		sim.hooks.Point(pc)
	}
}

// SimSpin is a place in a loop that may wait for another goroutine.
func SimSpin() {
	if SimIsNode() {
		sim.hooks.Spin()
	}
}

// SimPrint reports whether the hooks have taken a write to a file.
func SimPrint(text []byte, isStandard bool) bool {
	return SimIsNode() && sim.hooks.Print(text, isStandard)
}

// SimYield puts the caller behind the other goroutines that can run.
func SimYield() {
	gopark(func(gp *g, _ unsafe.Pointer) bool {
		gp.bubble.simReady.pushBack(gp)
		return true
	}, nil, waitReasonSleep, traceBlockSleep, 1)
}

func simFail[T any](what string, value T) {
	if SimIsNode() {
		sim.hooks.Fail(what, value)
	}
}

func simReturn() {
	ready(sim.driver.ptr(), 0, true)
}

func simCreated(gp *g) bool {
	if gp.bubble == nil {
		return false
	}
	casGToWaiting(gp, _Grunnable, waitReasonSleep)
	gp.simParked = true
	gp.bubble.simReady.pushBack(gp)
	return true
}

// simBlocked ignores the waits that end without another goroutine of the node, such as those for the garbage collector.
func simBlocked(gp *g) {
	why := gp.waitreason
	isChannel := why == waitReasonSelect || why == waitReasonChanSend || why == waitReasonChanReceive
	if gp.bubble != nil && (isChannel || simHasSema(gp) || why.isIdleInSynctest()) {
		gp.simParked, gp.simSince = true, gp.bubble.now
		simReturn()
	}
}

func simHasSema(gp *g) bool {
	return gp.waitreason.isMutexWait() || gp.waitreason == waitReasonSyncWaitGroupWait
}

func simPreempted(gp *g) {
	if gp.bubble != nil {
		if sim.slices++; sim.slices > simSlicesMax {
			simStop(gp, false)
		}
	}
}

func simGrows(gp *g, size uintptr) {
	if gp.bubble != nil && size > simStackMax && canPreemptM(gp.m) {
		simStop(gp, true)
	}
}

func simStop(gp *g, overflowed bool) {
	casGToWaiting(gp, _Grunning, waitReasonSleep)
	dropg()
	sim.stopped.set(gp)
	sim.overflowed = overflowed
	simReturn()
	schedule()
}

// Begin sets the clock and the random numbers of a step.
func (p *SimProcess) Begin(now int64, seed uint64) {
	p.bubble.now, sim.random = max(now, p.bubble.now), seed
	sim.mapSeed = SimRandom()
}

// Go adds a goroutine.
func (p *SimProcess) Go(function func()) {
	start, driver := *(**funcval)(unsafe.Pointer(&function)), getg()
	systemstack(func() {
		gp := newproc1(start, driver, 0, false, waitReasonZero)
		gp.bubble = &p.bubble
		simCreated(gp)
	})
}

// Ready returns the number of goroutines that can run.
func (p *SimProcess) Ready() int {
	for !p.bubble.simReady.empty() {
		p.ready = append(p.ready, p.bubble.simReady.pop())
	}
	return len(p.ready)
}

// Resume runs one of them until it blocks. If it had to be stopped, the results are the reason and its stack.
func (p *SimProcess) Resume(place int) (string, []uintptr) {
	gp := p.ready[place]
	p.ready = append(p.ready[:place], p.ready[place+1:]...)
	gp.simParked, sim.slices, sim.stopped = false, 0, 0
	gopark(func(_ *g, next unsafe.Pointer) bool {
		ready((*g)(next), 0, true)
		return true
	}, unsafe.Pointer(gp), waitReasonSynctestRun, traceBlockSynctest, 1)
	switch gp = sim.stopped.ptr(); {
	case gp == nil:
		return "", nil
	case sim.overflowed:
		return "stack overflow", simStack(gp)
	}
	// A preempted goroutine has state that only its own return would free, so it is never reused.
	gp.bubble = nil
	return "endless loop", simStack(gp)
}

// Expire runs the timers that are due.
func (p *SimProcess) Expire() {
	driver := getg()
	systemstack(func() {
		driver.m.curg = nil
		p.bubble.timers.check(p.bubble.now, &p.bubble)
		driver.m.curg = driver
	})
}

// NextTimer returns the time of the first timer that is not stopped, or 0.
func (p *SimProcess) NextTimer() int64 {
	timers := &p.bubble.timers
	timers.lock()
	timers.adjust(p.bubble.now, true)
	timers.unlock()
	return timers.wakeTime()
}

func simStack(gp *g) []uintptr {
	stack, depth := make([]uintptr, 64), 0
	systemstack(func() { depth = gcallers(gp, 0, stack) })
	return stack[:depth]
}

// Blocked tells for each goroutine what it waits for, and for how many nanoseconds it has done so.
func (p *SimProcess) Blocked(visit func(reason string, isLock bool, waited int64, stack []uintptr)) {
	for _, gp := range allgs {
		if gp.bubble == &p.bubble {
			visit(gp.waitreason.String(), gp.waitreason.isMutexWait(), p.bubble.now-gp.simSince, simStack(gp))
		}
	}
}

// Kill frees all goroutines. As in a real crash, no deferred call runs.
func (p *SimProcess) Kill() {
	systemstack(func() {
		for _, gp := range allgs {
			if gp.bubble == &p.bubble {
				simDequeue(gp)
				simFree(gp)
			}
		}
	})
}

// simDequeue removes what points to a goroutine or into its stack.
func simDequeue(gp *g) {
	if simHasSema(gp) {
		root := semtable.rootFor(gp.simSema)
		for waiter, _, _ := root.dequeue(gp.simSema); waiter != nil; waiter, _, _ = root.dequeue(gp.simSema) {
			root.nwait.Add(-1)
		}
		return
	}
	for waiter := gp.waiting; waiter != nil; {
		if channel := waiter.c.get(); channel != nil {
			for _, queue := range [...]*waitq{&channel.sendq, &channel.recvq} {
				for other := queue.first; other != nil; other = other.next {
					if other == waiter {
						queue.dequeueSudoG(waiter)
					}
				}
			}
		}
		next := waiter.waitlink
		*waiter = sudog{}
		waiter = next
	}
}

func simFree(gp *g) {
	processor := getg().m.p.ptr()
	casgstatus(gp, _Gwaiting, _Gdead)
	gcController.addScannableStack(processor, -int64(gp.stack.hi-gp.stack.lo))
	gp._defer, gp._panic, gp.param, gp.timer, gp.labels, gp.waiting = nil, nil, nil, nil, nil, nil
	gp.bubble, gp.simSema, gp.coroarg, gp.sched.ctxt = nil, nil, nil, nil
	gp.simParked, gp.activeStackChans, gp.preemptStop, gp.waitreason = false, false, false, waitReasonZero
	gp.selectDone.Store(0)
	gfput(processor, gp)
}
