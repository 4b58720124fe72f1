// The ticks of a node. Most of them only count, so they wait for the next input and need no step of their own.

package main

import (
	"math/rand/v2"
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
}

func (r *replica) startClock(config *raft.Config) {
	r.config, r.length = config, electionTimeout/time.Duration(config.ElectionTick)
	// Nodes that tick together would split their votes much more often than real ones.
	r.next = time.Now().Add(rand.N(r.length))
	r.timer = time.AfterFunc(time.Until(r.next), r.onTimer)
}

// After a pause, a ticker drops the ticks that it has missed.
func (r *replica) onTimer() {
	r.skipTicks()
	r.tick()
	r.leaveJoint()
	if r.next, r.idle, r.role = time.Now().Add(r.length), 0, r.status.Role; r.role == "leader" {
		r.idle = r.config.HeartbeatTick - 1
	}
	r.planTick(rafture.Input{})
}

func (r *replica) tick() {
	if len(r.inbox) == 0 {
		r.input(r.raw.Tick)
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
