"""A follower cuts confirmed entries when a batch is sent again, and writes are lost."""

import unittest

from cluster import HEARTBEAT, Cluster


class RepeatedEntriesLoseWrite(unittest.TestCase):
    def test_bug(self):
        self.scenario(confirmations_are_late=True)

    def test_control(self):
        self.scenario(confirmations_are_late=False)

    def scenario(self, confirmations_are_late):
        # 1. n1 leads, and has lost n3. It sends six writes to n2, which confirms them.
        #    Two of them fill a batch of the default size.
        cluster = Cluster(self, 3)
        cluster.cut(1, 3)
        for value in "abcdef":
            cluster.write(1, value, size=40_000)
        cluster.tick(1, HEARTBEAT)
        cluster.deliver(1, 2)

        # 2. Only the first confirmation arrives. n1 sends the batches 2 and 3 again.
        cluster.deliver(2, 1, count=1 if confirmations_are_late else 3)
        cluster.tick(1, HEARTBEAT)

        # 3. The other confirmations arrive, and n1 acknowledges all writes.
        cluster.deliver(2, 1)
        self.assertEqual(list(cluster.acknowledged), list("abcdef"))

        # 4. n2 gets batch 2 again, and removes "e" and "f". Then n1 is cut off.
        cluster.deliver(1, 2, count=1)
        cluster.cut(1, 2)
        cluster.assert_no_write_is_lost(cluster.elect(2, 3))
