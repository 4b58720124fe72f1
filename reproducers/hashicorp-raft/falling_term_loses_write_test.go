// The goroutine of a heartbeat saves an old term over a newer one. The node then follows a deposed leader.

package reproducers

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestFallingTermLosesWriteBug(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { fallingTerm(t, true) })
}

func TestFallingTermLosesWriteControl(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { fallingTerm(t, false) })
}

func fallingTerm(t *testing.T, stalls bool) {
	c, n1, n2, n3 := newCluster(t)
	store := &slowStore{StableStore: n3.stable}
	n3.stable = store
	n1.slowTimers()
	c.start()

	// 1. n1 leads term 2. n3 hears nothing from it for a while, and asks for pre-votes.
	c.isolate(n3)
	time.Sleep(4 * time.Second)

	// 2. A heartbeat makes n3 a follower again. Its goroutine is about to save term 2, and stalls.
	store.stallsOnce.Store(stalls)
	c.heartbeatsPass.Store(true)
	for n3.State() != raft.Follower {
		time.Sleep(100 * time.Millisecond)
	}
	c.heartbeatsPass.Store(false)

	// 3. n1 is cut off. n2 wins term 3, and acknowledges a write, both with n3.
	c.isolate(n1)
	c.elect(n2)
	c.check(n2.write("a"))

	// 4. n2 stops. The stall ends, and n3 is in term 2 again.
	c.check(n2.Shutdown().Error())
	time.Sleep(stall)

	// 5. n1 reaches n3, and replaces the entries of term 3. A correct n3 refuses, and wins the next election.
	c.isolate(n2)
	leader := n1
	if n1.write("b") != nil {
		leader = c.elect(n3)
	}
	c.mustHave(leader, "a")
}

const stall = 10 * time.Second

type slowStore struct {
	raft.StableStore
	stallsOnce atomic.Bool
}

func (s *slowStore) SetUint64(key []byte, value uint64) error {
	if s.stallsOnce.Swap(false) {
		time.Sleep(stall)
	}
	return s.StableStore.SetUint64(key, value)
}
