// A lease read misses an acknowledged write, although all nodes tick together.

package reproducers

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3"
)

func TestLeaseReadIsStaleBug(t *testing.T)     { leaseRead(t, raft.ReadOnlyLeaseBased) }
func TestLeaseReadIsStaleControl(t *testing.T) { leaseRead(t, raft.ReadOnlySafe) }

func leaseRead(t *testing.T, option raft.ReadOnlyOption) {
	// 1. n1 leads, and is cut off.
	c := newCluster(raft.Config{CheckQuorum: true, ReadOnlyOption: option}, 1, 2, 3)
	n1, n2, n3 := c.nodes[0], c.nodes[1], c.nodes[2]
	c.isolate(1)

	// 2. The others elect a leader. Their random timeouts are shorter than the two timeouts for which n1 stays.
	for !n2.leads() && !n3.leads() {
		for _, n := range c.nodes {
			n.Tick()
		}
		c.settle()
		// If both drew the same timeout, break the tie at once, so that each run has the same result.
		if n2.BasicStatus().RaftState == raft.StateCandidate {
			c.do(n2.Campaign())
		}
	}

	// 3. They acknowledge a write.
	c.write(n2, "a")

	// 4. n1 must not answer a read without it.
	if values, ok := c.read(n1); ok && !slices.Contains(values, "a") {
		t.Fatalf("BUG: the write of a was acknowledged, but a later read at n1 returns %v", values)
	}
}
