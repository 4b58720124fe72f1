// The manual allows Advance before the entries are applied. A node then campaigns with members that are two changes old.

package reproducers

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3"
)

func TestEarlyAdvanceLosesWriteBug(t *testing.T)     { earlyAdvance(t, true) }
func TestEarlyAdvanceLosesWriteControl(t *testing.T) { earlyAdvance(t, false) }

func earlyAdvance(t *testing.T, slowMachine bool) {
	// 1. n1 leads three voters. n2 saves each Ready and calls Advance, but its state machine is behind.
	c := newCluster(raft.Config{}, 1, 2, 3)
	n1, n2 := c.nodes[0], c.nodes[1]
	n2.slowMachine = slowMachine

	// 2. n1 removes n3, and then n2. n2 knows that both changes are committed.
	c.do(n1.ProposeConfChange(removal(3)))
	c.do(n1.ProposeConfChange(removal(2)))

	// 3. n1 is cut off. The election timer of n2 expires, and n3 votes for it.
	c.isolate(1)
	for range 2 * electionTicks {
		n2.Tick()
		c.settle()
	}

	// 4. n2 commits a write with n3. Its state machine catches up, and acknowledges the write.
	if n2.leads() {
		c.do(n2.Propose([]byte("a")))
	}
	n2.slowMachine = false
	c.settle()
	acknowledged := slices.Contains(n2.values, "a")

	// 5. The network heals. n1 is the only member, and must have each acknowledged write.
	c.isolate(raft.None)
	c.write(n1, "b")
	if acknowledged && !slices.Contains(n1.values, "a") {
		t.Fatalf("BUG: the write of a was acknowledged, but the only member has %v", n1.values)
	}
}
