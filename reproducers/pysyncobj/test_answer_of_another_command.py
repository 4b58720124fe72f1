"""After a restart, a client gets the answer to another command."""

import unittest

from cluster import Cluster


class AnswerOfAnotherCommand(unittest.TestCase):
    def test_bug(self):
        self.scenario(follower_restarts=True)

    def test_control(self):
        self.scenario(follower_restarts=False)

    def scenario(self, follower_restarts):
        # 1. n1 leads, and restarts. n2 forwards "a" to it, as its request 1.
        #    n1 knows no leader, and keeps the command in its queue.
        cluster = Cluster(self, 3)
        cluster.restart(1)
        cluster.connect(1, 2, 3)
        cluster.write(2, "a")
        cluster.deliver(2, 1)

        # 2. n2 restarts, so it numbers its requests from 1 again.
        if follower_restarts:
            cluster.restart(2)
            cluster.connect(1, 2, 3)

        # 3. n1 is elected. After its first message, n2 forwards "b" as request 1.
        self.assertTrue(cluster.campaign(1, 2, 3))
        cluster.deliver(1, 2, count=1)
        cluster.write(2, "b")

        # 4. The next message answers the request for "a". n2 takes it for "b".
        cluster.replicate(1, 2, 3)
        result = cluster.acknowledged["b"]
        assert "b" in result, f"BUG: append('b') got SUCCESS with the list {result}"
