"""A restarted node ignores the latest membership changes in its journal."""

import unittest

from cluster import Cluster
from pysyncobj import FAIL_REASON


class RestartForgetsMembers(unittest.TestCase):
    def test_bug(self):
        self.scenario(heartbeats=0)

    def test_control(self):
        self.scenario(heartbeats=10)

    def scenario(self, heartbeats):
        # 1. n1 leads three nodes. n3 is cut off.
        cluster = Cluster(
            self, 3, dynamicMembershipChange=True, appendEntriesUseBatch=False
        )
        cluster.cut(3, 1, 2)

        # 2. n1 adds n4, waits for SUCCESS, and does the same for n5.
        followers, reasons = [2], []
        for new in 4, 5:
            cluster.ids, cluster.clocks[new] = range(1, new + 1), 0
            cluster.start(new)
            self.addCleanup(cluster.stop, new)
            followers.append(new)
            cluster.connect(1, *followers)
            cluster.nodes[1].addNodeToCluster(
                str(new), lambda _, reason: reasons.append(reason)
            )
            for seconds in 0, 0.11, 0:
                cluster.round_trip(1, *followers, seconds=seconds)
            self.assertEqual(reasons.pop(), FAIL_REASON.SUCCESS)

        # 3. n1 restarts with its first arguments. It saves its commit index once a second.
        for _ in range(heartbeats):
            cluster.round_trip(1, *followers)
        cluster.stop(1)
        cluster.ids = range(1, 4)
        cluster.start(1)

        # 4. n1 reaches only n3. Two of five nodes elect it, and acknowledge a write.
        cluster.connect(1, 3)
        cluster.campaign(1, 3)
        cluster.write(1, "a")
        cluster.replicate(1, 3)

        # 5. The other three elect a leader, which lacks the write.
        cluster.assert_no_write_is_lost(cluster.elect(*followers))
