// A removed leader answers a ReadOnlySafe read by itself if one voter remains.

package reproducers

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3"
)

func TestRemovedLeaderStaleReadBug(t *testing.T)     { removedLeader(t, false) }
func TestRemovedLeaderStaleReadControl(t *testing.T) { removedLeader(t, true) }

func removedLeader(t *testing.T, stepDown bool) {
	// 1. n1 leads two voters, and removes itself.
	c := newCluster(raft.Config{StepDownOnRemoval: stepDown}, 1, 2)
	n1, n2 := c.nodes[0], c.nodes[1]
	c.do(n1.ProposeConfChange(removal(1)))

	// 2. The link is cut. n2 elects itself, and acknowledges a write.
	c.isolate(1)
	c.do(n2.Campaign())
	c.write(n2, "a")

	// 3. n1 must not answer a read without it.
	if values, ok := c.read(n1); ok && !slices.Contains(values, "a") {
		t.Fatalf("BUG: the write of a was acknowledged, but a later read at n1 returns %v", values)
	}
}
