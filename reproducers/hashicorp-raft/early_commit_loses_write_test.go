// A follower commits its own stale entries beyond the end of an append, and never applies the real ones. The Config is the default.

package reproducers

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestEarlyCommitLosesWriteBug(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { earlyCommit(t, 1500*time.Millisecond) })
}

func TestEarlyCommitLosesWriteControl(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { earlyCommit(t, time.Millisecond) })
}

func earlyCommit(t *testing.T, writeTime time.Duration) {
	c, n1, n2, _ := newCluster(t)
	n2.logs = slowNoop{n2.logs, writeTime}
	c.start()

	// 1. The leader n1 is cut off. It appends x and y as entries 3 and 4, which no other node gets.
	c.isolate(n1)
	n1.Apply([]byte("x"), 0)
	n1.Apply([]byte("y"), 0)

	// 2. n2 wins, and writes its no-op as entry 3. Meanwhile its appends to n1 fail.
	// Each attempt reads the last index, which is still 2, and then backs off.
	// Whatever the random timers are, the ninth one waits from 1.44 s to 1.68 s at least.
	c.elect(n2)

	// 3. The no-op is written. n2 acknowledges a write as entry 4.
	c.check(n2.write("a"))

	// 4. The partition heals. That attempt sends no entries after entry 2, and the commit index 4. n1 applies x and y.
	c.isolate()
	time.Sleep(5 * time.Second)

	// 5. n1 has caught up, and leads again. It must have the write.
	c.check(n2.LeadershipTransferToServer("n1", "n1").Error())
	c.mustHave(c.elect(n1), "a")
}

// slowNoop delays the write of entry 3.
type slowNoop struct {
	raft.LogStore
	delay time.Duration
}

func (s slowNoop) StoreLogs(entries []*raft.Log) error {
	if entries[0].Index == 3 {
		time.Sleep(s.delay)
	}
	return s.LogStore.StoreLogs(entries)
}
