"""A follower installs a snapshot that is older than its log, and a write is lost."""

import unittest

from cluster import HEARTBEAT, Cluster


class OldSnapshotLosesWrite(unittest.TestCase):
    def test_bug(self):
        self.scenario(snapshot_arrives=True)

    def test_control(self):
        self.scenario(snapshot_arrives=False)

    def scenario(self, snapshot_arrives):
        # 1. n1 leads, and its connection to n2 is slow.
        #    It commits four writes with n3, and compacts its log.
        cluster = Cluster(self, 3)
        for value in "abcd":
            cluster.write(1, value)
            cluster.round_trip(1, 3)
        cluster.compact(1)

        # 2. n1 loses n3, and sends "e". n2 gets and confirms all five writes.
        cluster.cut(1, 3)
        cluster.write(1, "e")
        cluster.tick(1, HEARTBEAT)
        cluster.deliver(1, 2)

        # 3. The confirmation of "a" sets the next index back, so n1 sends its snapshot.
        cluster.deliver(2, 1, count=1)
        cluster.tick(1, HEARTBEAT)

        # 4. The other confirmations arrive, and n1 acknowledges "e".
        cluster.deliver(2, 1)
        self.assertIn("e", cluster.acknowledged)

        # 5. n2 gets the two parts of the snapshot, and drops its log with "e".
        #    n1 is cut off before "e" arrives again.
        if snapshot_arrives:
            cluster.deliver(1, 2, count=2)
        cluster.cut(1, 2)
        cluster.assert_no_write_is_lost(cluster.elect(2, 3))
