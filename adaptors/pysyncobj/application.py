"""The replicated list, and the ways in which an application can give it to PySyncObj and have it saved."""

import os
import pickle
from collections.abc import Callable
from typing import Any

from containers import Containers
from pysyncobj import SyncObj, SyncObjConf, SyncObjConsumer, replicated
from pysyncobj.config import SERIALIZER_STATE
from pysyncobj.node import Node as Peer
from pysyncobj.transport import Transport
from rafture_adaptor import Json
from surroundings import AROUND, FOLDER

# For each value of the setting `timeouts`: `raftMinTimeout` and `appendEntriesPeriod`, in seconds.
TIMEOUTS = {"usual": (0.5, 0.16), "wide": (0.31, 0.1), "narrow": (0.7, 0.16)}
SERIALIZERS = ("serializer", "failing", "checker")


class Commands:
    """The list. A read is replicated too, because the library has no other linearizable read."""

    commands: list[int]

    @replicated
    def append(self, command: int) -> int:
        self.commands.append(command)
        return len(self.commands)

    @replicated
    def length(self) -> int:
        return len(self.commands)

    @replicated
    def versioned(self) -> None:
        """Does nothing, in the first version of the code."""

    @replicated(ver=1)  # type: ignore[no-redef]
    def versioned(self) -> None:  # noqa: F811 - the versions of a method have the same name
        """Does nothing, in the second version of the code."""


class Subclass(Commands, SyncObj):
    """The list as a part of the library's object."""


class Consumer(Commands, SyncObjConsumer):
    """The list as an object of its own, like the library's `batteries`."""


class Application:
    """The library's object `raft`, and the `list` that it replicates. Without `me`, the node is read-only."""

    def __init__(
        self, me: Peer | None, others: list[Peer], settings: Json, transport: Transport
    ) -> None:
        options = dict(settings)
        has_consumer, dumps = options.pop("consumer"), options.pop("dumps")
        shortest, heartbeat = TIMEOUTS[options.pop("timeouts")]
        use = options.pop("batteries")
        # A `serializer` has no public way to restore them.
        self.containers = (
            None if use == "none" or dumps in SERIALIZERS else Containers(use)
        )
        self.uses_keywords = options.pop("keywords")
        #: The role, as `onStateChanged` has told it.
        self.state = 0
        if options.pop("callbacks"):
            # A callback runs in the middle of the library's work, and may give it a command.
            options.update(onReady=self.read, onCodeVersionChanged=self.read)
        conf = SyncObjConf(
            autoTick=False,
            raftMinTimeout=shortest,
            raftMaxTimeout=0.8,
            appendEntriesPeriod=heartbeat,
            onStateChanged=self.note_state,
            **self.storage(dumps),
            **options,
        )
        consumers = [Consumer()] if has_consumer else []
        if self.containers:
            consumers += self.containers.all
        self.raft = (SyncObj if has_consumer else Subclass)(
            me, others, conf, consumers, nodeClass=Peer, transport=transport
        )
        self.list: Any = consumers[0] if has_consumer else self.raft
        # A dump has only the attributes that are set after the library's constructor.
        self.list.commands = []
        self.is_saving, self.may_fail = False, dumps == "failing"

    def append(self, command: int, callback: Callable[[int, int], None]) -> None:
        if self.uses_keywords:
            self.list.append(command=command, callback=callback)
        else:
            self.list.append(command, callback=callback)

    def read(self, *_: int) -> None:
        self.list.length()

    def note_state(self, _old: int, new: int) -> None:
        self.state = new

    def upgrade(self) -> None:
        """Calls the method that has two versions, without a callback, and asks for the second version."""
        # The library chooses the version at the call. Its answer would show that too, but at some later input.
        key = "versioned" if self.list is self.raft else (id(self.list), "versioned")
        if self.raft._getFuncName(key) != f"versioned_v{self.raft.getCodeVersion()}":
            raise AssertionError("a call uses an old code version")
        self.list.versioned()
        self.raft.setCodeVersion(1)

    def storage(self, dumps: str) -> Json:
        """The options of the library for a value of the setting `dumps`."""
        if dumps == "memory":
            return {}
        files = os.path.join(FOLDER, str(AROUND.node))
        options: Json = {
            "journalFile": f"{files}.journal",
            "fullDumpFile": f"{files}.dump",
            "useFork": dumps == "fork",
        }
        if dumps == "no-journal":
            del options["journalFile"]
        if dumps == "only-journal":
            del options["fullDumpFile"]
        if dumps in SERIALIZERS:
            options.update(serializer=self.save, deserializer=self.load)
        if dumps == "checker":
            options.update(serializeChecker=self.check)
        return options

    def save(self, path: str, data: Any) -> None:
        with open(path, "wb") as file:
            if self.may_fail and not AROUND.is_done():
                raise OSError("the disk is full")
            pickle.dump((self.list.commands, data), file)
        self.is_saving = True

    def load(self, path: str) -> Any:
        with open(path, "rb") as file:
            self.list.commands, data = pickle.load(file)
        return data

    def check(self) -> int:
        """Reports the end of `save` some ticks later, as a serializer in the background would."""
        if not self.is_saving:
            return SERIALIZER_STATE.NOT_SERIALIZING
        if not AROUND.is_done():
            return SERIALIZER_STATE.SERIALIZING
        self.is_saving = False
        return SERIALIZER_STATE.SUCCESS
