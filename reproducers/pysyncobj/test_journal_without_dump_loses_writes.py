"""With `journalFile` and no `fullDumpFile`, a compaction deletes the only saved copy."""

import unittest

from cluster import Cluster


class JournalWithoutDumpLosesWrites(unittest.TestCase):
    def test_bug(self):
        self.scenario(seconds=301)

    def test_control(self):
        self.scenario(seconds=1)

    def scenario(self, seconds):
        # 1. The nodes have a journal, and `fullDumpFile` has its default. Writes succeed.
        cluster = Cluster(self, 3, fullDumpFile=None)
        for value in "abc":
            cluster.write(1, value)
        cluster.replicate(1, 2, 3)
        self.assertEqual(list(cluster.acknowledged), ["a", "b", "c"])

        # 2. Time passes. After 300 seconds, each node compacts its log by itself.
        for _ in range(seconds * 4):
            cluster.round_trip(1, 2, 3, seconds=0.25)
            cluster.tick(2, 0.25)
            cluster.tick(3, 0.25)

        # 3. The nodes restart in turn, and each has time to catch up.
        for node in cluster.ids:
            cluster.restart(node)
            cluster.connect(1, 2, 3)
            leader = cluster.elect(1, 2, 3)
            cluster.replicate(leader, *(set(cluster.ids) - {leader}))

        # 4. All lists are empty.
        lists = [node.values for node in cluster.nodes.values()]
        assert lists == [["a", "b", "c"]] * 3, (
            f"BUG: a, b and c got SUCCESS, but the lists are {lists}"
        )
