"""A node that stops during a compaction empties its journal, and a write is lost."""

import unittest

from cluster import Cluster


class CrashInCompactionLosesWrite(unittest.TestCase):
    def test_bug(self):
        self.scenario(stops_in_compaction=True)

    def test_control(self):
        self.scenario(stops_in_compaction=False)

    def scenario(self, stops_in_compaction):
        # 1. n1 leads. All have applied "a".
        cluster = Cluster(self, 3)
        cluster.write(1, "a")
        cluster.replicate(1, 2, 3)

        # 2. n1 commits "b" with n2 alone, and is cut off before n2 learns of that.
        cluster.cut(1, 3)
        cluster.write(1, "b")
        cluster.round_trip(1, 2)
        self.assertIn("b", cluster.acknowledged)
        cluster.cut(1, 2)

        # 3. n2 writes a dump up to "a". It stops before the tick that cuts its journal.
        cluster.nodes[2].forceLogCompaction()
        cluster.tick(2)
        if not stops_in_compaction:
            cluster.tick(2)

        # 4. At its start, n2 clears the journal with "b". n2 and n3 elect a leader.
        cluster.restart(2)
        cluster.connect(2, 3)
        cluster.assert_no_write_is_lost(cluster.elect(2, 3))
