"""A part of a snapshot makes an old leader acknowledge a write that is lost."""

import unittest

from cluster import HEARTBEAT, Cluster


class SnapshotPartCommitsOldEntries(unittest.TestCase):
    def test_bug(self):
        self.scenario(ticks_between_parts=True)

    def test_control(self):
        self.scenario(ticks_between_parts=False)

    def scenario(self, ticks_between_parts):
        # 1. n1 leads, and is cut off. It takes "a" into its log.
        cluster = Cluster(self, 3)
        cluster.cut(1, 2, 3)
        cluster.write(1, "a")

        # 2. n2 is elected, commits two other writes, and compacts its log.
        self.assertTrue(cluster.campaign(2, 3))
        cluster.write(2, "b")
        cluster.write(2, "c")
        cluster.replicate(2, 3)
        cluster.compact(2)

        # 3. The partition ends. n2 sends its snapshot to n1, in two parts.
        cluster.connect(1, 2, 3)
        cluster.tick(2, HEARTBEAT)

        # 4. The first part has the commit index of n2.
        #    n1 commits its own log up to there, and its next tick acknowledges "a".
        cluster.deliver(2, 1, count=1 if ticks_between_parts else 2)
        cluster.assert_no_write_is_lost(leader=2)
