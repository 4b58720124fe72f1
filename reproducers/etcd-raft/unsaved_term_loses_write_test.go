// With AsyncStorageWrites, a node leads the same term twice, and gives two entries the same index and term.

package reproducers

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

func TestUnsavedTermLosesWriteBug(t *testing.T)     { unsavedTerm(t, true) }
func TestUnsavedTermLosesWriteControl(t *testing.T) { unsavedTerm(t, false) }

func unsavedTerm(t *testing.T, slowDisk bool) {
	c := newCluster(raft.Config{AsyncStorageWrites: true}, 1, 2, 3)
	n1, n2 := c.nodes[0], c.nodes[1]

	// 1. The disk of n2 is slow. n2 wins term 2 with the votes of the others. Its entries reach only n1.
	n2.slowDisk = slowDisk
	c.drops = func(m *pb.Message) bool { return m.GetType() == pb.MsgApp && m.GetTo() == 3 }
	c.do(n2.Campaign())
	if n2.leads() {
		c.do(n2.Propose([]byte("x")))
	}

	// 2. n2 crashes, and starts in term 1. It wins term 2 again, because n3 repeats its vote.
	n2.restart()
	c.isolate(1)
	c.do(n2.Campaign())

	// 3. n2 acknowledges a write, which has the index and the term of x.
	c.write(n2, "a")

	// 4. The network heals. n1 catches up, and becomes the leader. It must have the write.
	c.isolate(raft.None)
	n2.Tick()
	c.settle()
	c.do(n1.Campaign())
	values, ok := c.read(n1)
	if !ok {
		t.Fatal("n1 does not answer")
	}
	if !slices.Contains(values, "a") {
		t.Fatalf("BUG: the write of a was acknowledged, but the next leader has %v", values)
	}
}
