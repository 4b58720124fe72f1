"""A dump keeps a membership change that was never committed, and a write is lost."""

import unittest

from cluster import Cluster
from pysyncobj import FAIL_REASON


class DumpKeepsUncommittedChange(unittest.TestCase):
    def test_bug(self):
        self.scenario(compacts=True)

    def test_control(self):
        self.scenario(compacts=False)

    def scenario(self, compacts):
        cluster = Cluster(self, 4, dynamicMembershipChange=True)
        answers = []
        for node, removed in ((1, 3), (3, 1)):
            # 1. A leader is cut off, is asked to remove a node, and compacts its log.
            self.assertTrue(cluster.campaign(node, 2, removed, 4))
            cluster.replicate(node, 2, removed, 4)
            cluster.cut(node, 2, removed, 4)
            cluster.nodes[node].removeNodeFromCluster(
                str(removed), callback=lambda _, reason: answers.append(reason)
            )
            cluster.tick(node)
            if compacts:
                cluster.compact(node)

            # 2. n2 is elected, and the change is discarded. So no changes overlap.
            self.assertTrue(cluster.campaign(2, removed, 4))
            cluster.connect(1, 2, 3, 4)
            cluster.replicate(2, 1, 3, 4)
            self.assertEqual(answers.pop(), FAIL_REASON.DISCARDED)

        # 3. n1 and n3 restart. The dump of each has three members, without the other.
        cluster.restart(1)
        cluster.restart(3)

        # 4. The cluster splits in halves. Each elects a leader and commits a write.
        cluster.cut(2, 4)
        for node, follower, value in ((1, 2, "a"), (3, 4, "b")):
            cluster.connect(node, follower)
            cluster.campaign(node, follower)
            cluster.write(node, value)
            cluster.round_trip(node, follower)

        # 5. n2 and n4 reach all nodes again, and n2 is elected.
        cluster.connect(1, 2, 4)
        cluster.connect(2, 3, 4)
        self.assertTrue(cluster.campaign(2, 1, 3, 4))
        cluster.replicate(2, 1, 3, 4)
        self.assertEqual(sorted(cluster.acknowledged), ["a", "b"])
        cluster.assert_no_write_is_lost(leader=2)
