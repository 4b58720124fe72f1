"""A node that has loaded a dump calls the old version of a replicated method."""

import unittest

from cluster import Cluster
from pysyncobj import FAIL_REASON, SyncObj, replicated


class Versioned(SyncObj):
    @replicated
    def version(self):
        return 0

    @replicated(ver=1)
    def version(self):  # noqa: F811 - the versions of a method have the same name
        return 1


class DumpResetsCodeVersion(unittest.TestCase):
    def test_bug(self):
        self.scenario(compacts=True)

    def test_control(self):
        self.scenario(compacts=False)

    def scenario(self, compacts):
        # 1. n1 leads, and switches the cluster to version 1.
        cluster = Cluster(self, 3, store=Versioned)
        cluster.nodes[1].setCodeVersion(1)
        cluster.replicate(1, 2, 3)

        # 2. n2 compacts its log, restarts, and catches up. It reports version 1.
        if compacts:
            cluster.compact(2)
        cluster.restart(2)
        cluster.connect(1, 2, 3)
        cluster.replicate(1, 2, 3)
        self.assertEqual(cluster.nodes[2].getCodeVersion(), 1)

        # 3. A client of n2 calls the method. All nodes run version 0 of it.
        answers = []
        cluster.nodes[2].version(callback=lambda *answer: answers.append(answer))
        cluster.replicate(1, 2, 3)
        [(version, reason)] = answers
        self.assertEqual(reason, FAIL_REASON.SUCCESS)
        assert version == 1, f"BUG: version 1 is enabled, but version {version} ran"
