"""`ReplSet.pop` removes different elements at different nodes."""

import unittest

from cluster import Cluster
from pysyncobj import FAIL_REASON, SyncObj
from pysyncobj.batteries import ReplSet


class Jobs(SyncObj):
    def __init__(self, *args, **kwargs):
        self.jobs = ReplSet()
        super().__init__(*args, consumers=[self.jobs], **kwargs)


class SetPopDiverges(unittest.TestCase):
    def test_bug(self):
        self.scenario(compacts=True)

    def test_control(self):
        self.scenario(compacts=False)

    def scenario(self, compacts):
        cluster = Cluster(self, 3, store=Jobs)

        def pop(node):
            answers = []
            cluster.nodes[node].jobs.pop(
                callback=lambda *answer: answers.append(answer)
            )
            cluster.replicate(1, 2, 3)
            [(job, reason)] = answers
            self.assertEqual(reason, FAIL_REASON.SUCCESS)
            return job

        # 1. A client adds the jobs 2 and 3, takes one, and adds job 1.
        cluster.nodes[1].jobs.update([2, 3])
        first = pop(1)
        cluster.nodes[1].jobs.add(1)
        cluster.replicate(1, 2, 3)

        # 2. n2 compacts its log and restarts. Its set forgets where the last `pop` ended.
        if compacts:
            cluster.compact(2)
        cluster.restart(2)
        cluster.connect(1, 2, 3)
        cluster.replicate(1, 2, 3)

        # 3. A client of n1 takes a job, and then a client of n2. Both get job 3.
        taken = [first, pop(1), pop(2)]
        assert sorted(taken) == [1, 2, 3], (
            f"BUG: of the jobs 1, 2 and 3, clients got {taken}"
        )
