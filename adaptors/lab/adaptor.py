"""A small Raft to begin with: elections, replication and persistence, as in Figure 2 of the paper.

Write your own `Node` in its place, or call your library from it. Or extend it, and declare each new part in DESCRIPTION:

- snapshots: the feature `snapshot`, and `step.restore`
- reads without an entry: the feature `read`
- PreVote and CheckQuorum: the promises `pre-vote` and `check-quorum`
- changes of the members: the feature `change`

`rafture sim --adaptor ./run --scenario all` runs the tests of MIT's labs. Without `--scenario`, it searches for schedules that they lack.
"""

from rafture_adaptor import Json, Step, serve

# All times are microseconds.
HEARTBEAT = 60_000
TIMEOUT_MIN, TIMEOUT_MAX = 150_000, 300_000

DESCRIPTION = {
    "name": "lab",
    "election_timeout": TIMEOUT_MAX,
    # Each run takes one of these values. Small limits show bugs that large ones hide.
    "settings": {"entries-per-message": [100, 1, 3]},
}


class Node:
    """All that a node has in memory. A crash drops it."""

    def __init__(self, start: Json, step: Step) -> None:
        self.me = step.node
        self.peers: list[int] = [node for node in start["voters"] if node != self.me]
        self.batch: int = start["settings"]["entries-per-message"]
        self.term = 0
        self.vote: int | None = None
        # Each entry is [term, command]. The entry at index 0 is a placeholder, and the command 0 does nothing.
        self.log = [[0, 0]]
        for saved in start["saved"]:
            self.term, self.vote = saved["term"], saved["vote"]
            self.log[saved["first"] :] = saved["entries"]
        self.role = "follower"
        self.commit = self.applied = self.length = 0
        self.votes: set[int] = set()
        self.next: dict[int, int] = {}
        self.matched: dict[int, int] = {}
        # The request that waits for each command.
        self.waiting: dict[int, int] = {}
        self.reset_timer(step)

    def status(self) -> Json:
        """The more it says, the more is checked."""
        followers = self.peers if self.role == "leader" else []
        return {
            "role": self.role,
            "term": self.term,
            "vote": self.vote,
            "last": self.last(),
            "terms": [term for term, _ in self.log[1:]],
            "commit": self.commit,
            "applied": self.applied,
            "followers": [
                {"node": node, "matched": self.matched[node], "next": self.next[node]}
                for node in followers
            ],
        }

    def step(self, request: Json, step: Step) -> None:
        """Handles one input."""
        if request["type"] == "tick" and self.role == "leader":
            self.send_heartbeats(step)
        elif request["type"] == "tick":
            self.begin_election(step)
        elif request["type"] == "message":
            self.receive(request["from"], request["message"], step)
        elif request["type"] == "propose" and self.role == "leader":
            self.waiting[request["command"]] = request["request"]
            self.append(request["command"], step)
        elif request["type"] == "propose":
            step.fail(request["request"])
        self.apply(step)

    def last(self) -> int:
        return len(self.log) - 1

    def is_majority(self, count: int) -> bool:
        return count > (len(self.peers) + 1) // 2

    def save(self, step: Step, first: int | None = None) -> None:
        """Writes term and vote, and the entries from `first` on. They are on disk before any later message is sent."""
        first = first or len(self.log)
        step.write(
            {
                "term": self.term,
                "vote": self.vote,
                "first": first,
                "entries": self.log[first:],
            },
            sync=True,
        )

    def send(self, step: Step, to: int, kind: str, **content: object) -> None:
        step.send(
            to, {"kind": kind, "term": self.term, **content}, kind, term=self.term
        )

    def reset_timer(self, step: Step) -> None:
        step.deadline = (
            step.now + TIMEOUT_MIN + step.random % (TIMEOUT_MAX - TIMEOUT_MIN)
        )

    def receive(self, sender: int, message: Json, step: Step) -> None:
        if message["term"] > self.term:
            if self.role == "leader":
                self.reset_timer(step)
            self.term, self.vote, self.role = message["term"], None, "follower"
            self.save(step)
        is_current = message["term"] == self.term
        if message["kind"] == "vote":
            self.answer_vote(sender, message, step)
        elif message["kind"] == "append":
            self.answer_append(sender, message, step)
        elif (
            message["kind"] == "vote-reply"
            and is_current
            and self.role == "candidate"
            and message["granted"]
        ):
            self.count_vote(sender, step)
        elif message["kind"] == "append-reply" and is_current and self.role == "leader":
            self.note_progress(sender, message, step)

    # Elections (paper, 5.2 and 5.4.1)

    def begin_election(self, step: Step) -> None:
        self.term, self.vote, self.role, self.votes = (
            self.term + 1,
            self.me,
            "candidate",
            set(),
        )
        self.save(step)
        self.reset_timer(step)
        for peer in self.peers:
            self.send(step, peer, "vote", last=[self.log[-1][0], self.last()])
        self.count_vote(self.me, step)

    def answer_vote(self, candidate: int, message: Json, step: Step) -> None:
        is_up_to_date = message["last"] >= [self.log[-1][0], self.last()]
        granted = (
            message["term"] == self.term
            and self.vote in (None, candidate)
            and is_up_to_date
        )
        if granted:
            self.vote = candidate
            self.save(step)
            self.reset_timer(step)
        self.send(step, candidate, "vote-reply", granted=granted)

    def count_vote(self, voter: int, step: Step) -> None:
        self.votes.add(voter)
        if self.is_majority(len(self.votes)):
            self.role = "leader"
            self.next = dict.fromkeys(self.peers, len(self.log))
            self.matched = dict.fromkeys(self.peers, 0)
            # Only an entry of its own term lets a leader commit the earlier ones (paper, 8).
            self.append(0, step)

    # Replication (paper, 5.3 and 5.4.2)

    def append(self, command: int, step: Step) -> None:
        self.log.append([self.term, command])
        self.save(step, self.last())
        self.send_heartbeats(step)
        self.advance_commit()

    def send_heartbeats(self, step: Step) -> None:
        step.deadline = step.now + HEARTBEAT
        for peer in self.peers:
            self.send_entries(peer, step)

    def send_entries(self, peer: int, step: Step) -> None:
        first = self.next[peer]
        previous = [first - 1, self.log[first - 1][0]]
        self.send(
            step,
            peer,
            "append",
            previous=previous,
            entries=self.log[first : first + self.batch],
            commit=self.commit,
        )

    def answer_append(self, leader: int, message: Json, step: Step) -> None:
        index, term = message["previous"]
        if message["term"] == self.term:
            self.role = "follower"
            self.reset_timer(step)
        if (
            message["term"] < self.term
            or index > self.last()
            or self.log[index][0] != term
        ):
            # The logs agree at least on what is committed.
            self.send(step, leader, "append-reply", success=False, index=self.commit)
            return
        for entry in message["entries"]:
            index += 1
            if index > self.last() or self.log[index][0] != entry[0]:
                self.log[index:] = [entry]
                self.save(step, index)
        self.commit = max(self.commit, min(message["commit"], index))
        self.send(step, leader, "append-reply", success=True, index=index)

    def note_progress(self, peer: int, message: Json, step: Step) -> None:
        before = self.next[peer]
        if message["success"]:
            self.matched[peer] = max(self.matched[peer], message["index"])
            self.next[peer] = max(before, self.matched[peer] + 1)
            self.advance_commit()
        else:
            self.next[peer] = max(
                self.matched[peer] + 1, min(before, message["index"] + 1)
            )
        if self.next[peer] != before and self.next[peer] <= self.last():
            self.send_entries(peer, step)

    def advance_commit(self) -> None:
        for index in range(self.commit + 1, len(self.log)):
            copies = 1 + sum(matched >= index for matched in self.matched.values())
            if self.is_majority(copies) and self.log[index][0] == self.term:
                self.commit = index

    def apply(self, step: Step) -> None:
        while self.applied < self.commit:
            self.applied += 1
            if command := self.log[self.applied][1]:
                self.length += 1
                step.apply(command)
                if command in self.waiting:
                    step.ok(self.waiting.pop(command), self.length)


if __name__ == "__main__":
    serve(DESCRIPTION, Node)
