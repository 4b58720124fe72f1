"""A leader counts a confirmation from its earlier term, and a write is lost."""

import unittest

from cluster import HEARTBEAT, Cluster


class LateConfirmationLosesWrite(unittest.TestCase):
    def test_bug(self):
        self.scenario(confirmation_is_late=True)

    def test_control(self):
        self.scenario(confirmation_is_late=False)

    def scenario(self, confirmation_is_late):
        # 1. n1 leads five nodes. Only n2 gets its entries 3 to 5.
        #    Then their connection stalls, with the confirmation in it.
        cluster = Cluster(self, 5)
        cluster.cut(1, 3, 4, 5)
        cluster.cut(2, 3, 4, 5)
        for value in "abc":
            cluster.write(1, value)
        cluster.tick(1, HEARTBEAT)
        cluster.deliver(1, 2)
        if not confirmation_is_late:
            cluster.deliver(2, 1)

        # 2. n3 is elected, and replaces these entries at n1. n1 is elected again.
        self.assertTrue(cluster.campaign(3, 4, 5))
        cluster.connect(1, 3, 4, 5)
        cluster.replicate(3, 1, 4, 5)
        self.assertTrue(cluster.campaign(1, 3, 4, 5))

        # 3. n1 takes "d" as its new entry 5, which only n5 gets.
        cluster.cut(1, 3, 4)
        cluster.write(1, "d")
        cluster.round_trip(1, 5)

        # 4. The old confirmation arrives. n1 counts three nodes, and acknowledges "d".
        cluster.deliver(2, 1)

        # 5. The three nodes that lack "d" elect a leader.
        cluster.cut(1, 2)
        cluster.connect(2, 3, 4)
        cluster.assert_no_write_is_lost(cluster.elect(3, 2, 4))
