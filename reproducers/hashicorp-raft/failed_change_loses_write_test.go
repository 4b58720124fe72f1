// A leader uses a configuration that it could not write. After one more change, there are two separate quorums.

package reproducers

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

func TestFailedChangeLosesWriteBug(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { failedChange(t, true) })
}

func TestFailedChangeLosesWriteControl(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { failedChange(t, false) })
}

func failedChange(t *testing.T, failsAtChange bool) {
	c, n1, n2, _ := newCluster(t)
	store := &fullStore{LogStore: n1.logs}
	n1.logs = store
	c.start()

	// 1. One write to the log of the leader n1 fails: the removal of n3, or a command in the control.
	store.failsOnce.Store(true)
	var failed raft.Future
	if failsAtChange {
		failed = n1.RemoveServer("n3", 0, 0)
	} else {
		failed = n1.Apply([]byte("x"), 0)
	}
	if err := failed.Error(); !errors.Is(err, errFull) {
		t.Fatalf("expected the error of the store, got %v", err)
	}

	// 2. n1 steps down, and wins again. It counts n1 and n2 as the voters, but each log has all three.
	c.elect(n1)

	// 3. n1 is cut off, and is asked to remove n2. It commits that alone, and acknowledges a write.
	c.isolate(n1)
	acknowledged := n1.RemoveServer("n2", 0, 0).Error() == nil && n1.write("a") == nil

	// 4. n2 wins with the vote of n3. A client whose write has failed tries again there.
	c.elect(n2)
	if !acknowledged {
		c.check(n2.write("a"))
	}
	c.mustHave(n2, "a")
}

var errFull = errors.New("no space left on device")

type fullStore struct {
	raft.LogStore
	failsOnce atomic.Bool
}

func (s *fullStore) StoreLogs(entries []*raft.Log) error {
	if s.failsOnce.Swap(false) {
		return errFull
	}
	return s.LogStore.StoreLogs(entries)
}
