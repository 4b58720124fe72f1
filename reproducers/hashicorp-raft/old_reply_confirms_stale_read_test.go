// VerifyLeader counts a reply that was sent before the call, so a deposed leader answers a read. The Config is the default.

package reproducers

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

func TestOldReplyConfirmsStaleReadBug(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { oldReplyConfirms(t, nil) })
}

func TestOldReplyConfirmsStaleReadControl(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { oldReplyConfirms(t, errLost) })
}

func oldReplyConfirms(t *testing.T, outcome error) {
	c, n1, n2, _ := newCluster(t)
	network := &lateReply{held: make(chan struct{}), outcome: make(chan error)}
	n1.wrap = func(t *transport) raft.Transport { network.transport = t; return network }
	c.start()

	// 1. n1 leads, and has passed a barrier. n3 answers a heartbeat, and that reply is delayed.
	c.check(n1.Barrier(0).Error())
	network.holdsNext.Store(true)
	<-network.held
	synctest.Wait()

	// 2. n1 transfers its leadership to n2. That request is the last one of n1 that arrives.
	c.isolate(n1)
	n1.LeadershipTransferToServer("n2", "n2")
	synctest.Wait()

	// 3. n2 has won with the vote of n3, and acknowledges a write.
	c.check(n2.write("a"))

	// 4. A read begins at n1. Then the old reply arrives. In the control, it is lost.
	verified := n1.VerifyLeader()
	synctest.Wait()
	network.outcome <- outcome

	// 5. n1 must not answer the read without the write.
	if verified.Error() == nil && len(n1.machine.Logs()) == 0 {
		t.Fatal("BUG: the write of a was acknowledged, but VerifyLeader then succeeds at n1, which lacks it")
	}
}

// lateReply holds back one reply of n3 to a heartbeat.
type lateReply struct {
	*transport
	holdsNext atomic.Bool
	held      chan struct{}
	outcome   chan error
}

func (l *lateReply) AppendEntries(id raft.ServerID, to raft.ServerAddress, request *raft.AppendEntriesRequest, reply *raft.AppendEntriesResponse) error {
	err := l.transport.AppendEntries(id, to, request, reply)
	isHeartbeat := request.PrevLogEntry == 0 && len(request.Entries) == 0
	if err == nil && id == "n3" && isHeartbeat && l.holdsNext.Swap(false) {
		close(l.held)
		return <-l.outcome
	}
	return err
}
