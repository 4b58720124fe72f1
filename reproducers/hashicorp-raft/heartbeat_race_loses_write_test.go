// A heartbeat raises the term of an old leader, which then appends an entry with the term of the new leader.

package reproducers

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestHeartbeatRaceLosesWriteBug(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { heartbeatRace(t, true) })
}

func TestHeartbeatRaceLosesWriteControl(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { heartbeatRace(t, false) })
}

func heartbeatRace(t *testing.T, fastPath bool) {
	c, n1, n2, n3 := newCluster(t)
	n1.slowTimers()
	if !fastPath {
		n1.wrap = func(t *transport) raft.Transport { return withoutFastPath{t} }
	}
	c.start()

	// 1. n1 leads term 2, and is cut off. It appends x as entry 3.
	c.isolate(n1)
	n1.Apply([]byte("x"), 0)

	// 2. n2 wins term 3, and acknowledges a write as entry 4.
	c.elect(n2)
	c.check(n2.write("a"))

	// 3. A heartbeat makes n1 a follower in term 3. Its main goroutine still waits in the leader's loop.
	c.heartbeatsPass.Store(true)
	time.Sleep(2 * time.Second)

	// 4. That loop takes one more write, and appends it as entry 4 of term 3.
	if n1.write("y") == nil {
		t.Fatal("n1 has acknowledged a write alone")
	}

	// 5. n2 is cut off, and n3 wins. The log of n1 seems to match, so n1 applies x and y.
	c.isolate(n2)
	c.elect(n3)

	// 6. n1 becomes the leader. It must have the write.
	c.check(n3.LeadershipTransferToServer("n1", "n1").Error())
	c.mustHave(c.elect(n1), "a")
}

// withoutFastPath gives heartbeats to the main goroutine, like all other requests.
type withoutFastPath struct{ *transport }

func (withoutFastPath) SetHeartbeatHandler(func(raft.RPC)) {}
