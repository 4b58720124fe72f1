// A follower installs a snapshot that is older than its state. With a MonotonicLogStore, it deletes entries that it has confirmed.

package reproducers

import (
	"bytes"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestOldSnapshotLosesWriteBug(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { oldSnapshot(t, true) })
}

func TestOldSnapshotLosesWriteControl(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { oldSnapshot(t, false) })
}

func oldSnapshot(t *testing.T, arrives bool) {
	c, n1, n2, n3 := newCluster(t)
	network := &lateSnapshot{held: make(chan func() error, 1)}
	n1.wrap = func(t *transport) raft.Transport { network.transport = t; return network }
	n1.config.TrailingLogs = 1 // So that two writes are enough to need a snapshot.
	n3.logs = monotonic{n3.logs}
	c.start()

	// 1. n3 misses two writes. The leader n1 compacts its log.
	c.isolate(n3)
	c.check(n1.write("x"))
	c.check(n1.write("y"))
	c.check(n1.Snapshot().Error())

	// 2. The first snapshot for n3 is delayed, and the call fails. n3 installs the second one.
	c.isolate()
	deliver := <-network.held
	time.Sleep(time.Second)

	// 3. n2 is cut off. n1 acknowledges a write that n3 has confirmed.
	c.isolate(n2)
	c.check(n1.write("a"))

	// 4. The first snapshot arrives, and n3 deletes its whole log. In the control, that snapshot is lost.
	if arrives {
		c.check(deliver())
	}

	// 5. n1 is cut off, and n3 restarts. The next leader must have the write.
	c.isolate(n1)
	c.check(n3.Shutdown().Error())
	c.run(n3)
	c.mustHave(c.elect(n2, n3), "a")
}

// monotonic declares what hashicorp/raft-wal declares: the log must have no gaps.
type monotonic struct{ raft.LogStore }

func (monotonic) IsMonotonic() bool { return true }

// lateSnapshot holds the first snapshot back.
type lateSnapshot struct {
	*transport
	hasHeld atomic.Bool
	held    chan func() error
}

func (l *lateSnapshot) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, request *raft.InstallSnapshotRequest, reply *raft.InstallSnapshotResponse, data io.Reader) error {
	if id != "n3" || l.hasHeld.Swap(true) {
		return l.transport.InstallSnapshot(id, to, request, reply, data)
	}
	content, err := io.ReadAll(data)
	if err != nil {
		return err
	}
	l.held <- func() error {
		return l.transport.InstallSnapshot(id, to, request, &raft.InstallSnapshotResponse{}, bytes.NewReader(content))
	}
	return errLost
}
