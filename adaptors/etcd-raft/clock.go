// The ticks of a node. Most of them only count, so they wait for the next input and need no step of their own.

package main

import (
	"math/rand/v2"
	"sync"
	"time"

	"go.etcd.io/raft/v3"

	"rafture"
)

type clock struct {
	config *raft.Config
	length time.Duration
	timer  *time.Timer
	// The time of the next tick, and the number of ticks from that one on that only count.
	next time.Time
	idle int
	// The role for which that number holds.
	role string
	// The group rests, so no tick has an effect.
	isQuiet bool
	// Timers can expire together, and a call of Node blocks. Each other input has a step of its own.
	turn sync.Mutex
}

func (r *replica) startClock(config *raft.Config) {
	r.config, r.length = config, electionTimeout/time.Duration(config.ElectionTick)
	// Nodes that tick together would split their votes much more often than real ones.
	r.next = time.Now().Add(rand.N(r.length))
	r.timer = r.after(time.Until(r.next), r.onTimer)
}

func (c *clock) after(wait time.Duration, run func()) *time.Timer {
	return time.AfterFunc(wait, func() {
		c.turn.Lock()
		defer c.turn.Unlock()
		run()
	})
}

// After a pause, a ticker drops the ticks that it has missed.
func (r *replica) onTimer() {
	r.skipTicks()
	r.tick()
	r.leaveJoint()
	r.maybeQuiesce()
	if r.next, r.idle, r.role = time.Now().Add(r.length), 0, r.status.Role; r.role == "leader" {
		r.idle = r.config.HeartbeatTick - 1
	}
	r.planTick(rafture.Input{})
}

func (r *replica) tick() {
	if r.isQuiet = r.isQuiet && r.mayRestAt(r.status.Last); r.isQuiet {
		r.library.(*raft.RawNode).TickQuiesced()
	} else if len(r.inbox) == 0 {
		r.input(r.library.Tick)
	}
}

func (r *replica) skipTicks() {
	for now := time.Now(); r.idle > 0 && r.next.Before(now); r.idle-- {
		r.next = r.next.Add(r.length)
		r.tick()
	}
}

func (r *replica) planTick(input rafture.Input) {
	m := input.Message
	if (m.Kind == "MsgHeartbeat" || m.Kind == "MsgApp") && m.Term == r.status.Term {
		r.idle, r.role = r.config.ElectionTick-1, "follower"
	}
	if r.role != r.status.Role {
		r.idle = 0
	}
	r.timer.Reset(time.Until(r.next) + time.Duration(r.idle)*r.length)
}
