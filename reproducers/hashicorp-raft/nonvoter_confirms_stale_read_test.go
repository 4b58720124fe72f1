// VerifyLeader counts a nonvoter towards the quorum, so a deposed leader answers a read. The Config is the default.

package reproducers

import (
	"testing"
	"testing/synctest"
)

func TestNonvoterConfirmsStaleReadBug(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { nonvoterConfirms(t, true) })
}

func TestNonvoterConfirmsStaleReadControl(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { nonvoterConfirms(t, false) })
}

func nonvoterConfirms(t *testing.T, hasNonvoter bool) {
	c, n1, n2, _ := newCluster(t)
	n4 := c.add("n4")
	c.start()

	// 1. n1 leads three voters and the nonvoter n4, and has passed a barrier.
	if hasNonvoter {
		c.check(n1.AddNonvoter("n4", "n4", 0, 0).Error())
	}
	c.check(n1.Barrier(0).Error())
	synctest.Wait()

	// 2. n1 transfers its leadership to n2. That request is the last one before n1 and n4 are cut off.
	c.isolate(n1, n4)
	n1.LeadershipTransferToServer("n2", "n2")
	synctest.Wait()

	// 3. n2 has won with the vote of n3, and acknowledges a write.
	c.check(n2.write("a"))

	// 4. n1 reaches no other voter. It must not answer a read without the write.
	if n1.VerifyLeader().Error() == nil && len(n1.machine.Logs()) == 0 {
		t.Fatal("BUG: the write of a was acknowledged, but VerifyLeader then succeeds at n1, which lacks it")
	}
}
