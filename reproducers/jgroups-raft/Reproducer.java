import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeoutException;
import org.jgroups.JChannel;
import org.jgroups.protocols.DISCARD;
import org.jgroups.protocols.FD_ALL3;
import org.jgroups.protocols.SHARED_LOOPBACK;
import org.jgroups.protocols.SHARED_LOOPBACK_PING;
import org.jgroups.protocols.UNICAST3;
import org.jgroups.protocols.pbcast.GMS;
import org.jgroups.protocols.pbcast.NAKACK2;
import org.jgroups.protocols.raft.ELECTION;
import org.jgroups.protocols.raft.FileBasedLog;
import org.jgroups.protocols.raft.LogEntries;
import org.jgroups.protocols.raft.LogEntry;
import org.jgroups.protocols.raft.RAFT;
import org.jgroups.raft.blocks.ReplicatedStateMachine;
import org.jgroups.util.UUID;

/**
 * Shows four bugs of jgroups-raft without rafture. All nodes run in this process, and use no socket.
 *
 * <pre>java -cp 'lib/*' Reproducer.java read-commits-alone|early-snapshot-stops-writes|term-goes-back|snapshot-is-not-synced [--control]</pre>
 *
 * The last one needs root, because it mounts ext4 on a loop device. A control differs in one step, and passes.
 */
public class Reproducer {
    private record Node(ReplicatedStateMachine<String, String> map, RAFT raft, DISCARD network) {}

    private static Path folder;
    private static boolean isControl;

    public static void main(String[] arguments) throws Exception {
        folder = Files.createTempDirectory("jgroups-raft");
        isControl = List.of(arguments).contains("--control");
        String harm;
        try {
            harm = switch (arguments[0]) {
                case "read-commits-alone" -> readCommitsAlone();
                case "early-snapshot-stops-writes" -> earlySnapshotStopsWrites();
                case "term-goes-back" -> termGoesBack();
                case "snapshot-is-not-synced" -> snapshotIsNotSynced();
                default -> throw new IllegalArgumentException(arguments[0]);
            };
        } catch (Exception error) {
            error.printStackTrace();
            harm = "the schedule has failed";
        }
        run("rm", "-r", folder.toString());
        System.out.println(harm == null ? "no harm" : harm);
        System.exit(harm == null ? 0 : 1);
    }

    /** The control has no read at the isolated leader. */
    private static String readCommitsAlone() throws Exception {
        List<Node> nodes = start("logs", "a", "b", "c");
        Node old = leader(nodes);
        old.map.put("key", "old");
        old.network.discardAll(true);
        FutureTask<String> write = new FutureTask<>(() -> old.map.put("key", "new"));
        new Thread(write).start();
        waitUntil(() -> old.raft.lastAppended() == 2);
        if (!isControl) old.raft.getAsync(new byte[1], 0, 1);
        waitUntil(write::isDone);
        if (!succeeds(write::get)) return null;
        nodes.remove(old);
        String found = leader(nodes).map.put("key", "newest");
        return "new".equals(found) ? null : "BUG: the write of `new` was acknowledged, and the next leader has `" + found + "`";
    }

    /** The control commits a small entry first. */
    private static String earlySnapshotStopsWrites() throws Exception {
        Node leader = leader(start("logs", "a", "b", "c"));
        if (isControl) leader.map.put("key", "small");
        leader.map.put("key", "x".repeat((int) leader.raft.maxLogSize()));
        for (int attempt = 0; attempt < 3; attempt++) {
            if (succeeds(() -> leader.map.put("key", "small"))) return null;
        }
        return "BUG: the cluster takes no further write";
    }

    /** The log gets the calls of a follower that votes in term 3, and then catches up. In the control, the entry is of term 3. */
    private static String termGoesBack() throws Exception {
        try (FileBasedLog log = new FileBasedLog()) {
            log.init(folder.resolve("logs/a.log").toString(), null);
            log.currentTerm(3).votedFor(UUID.randomUUID());
            log.append(1, LogEntries.create(new LogEntry(isControl ? 3 : 2, new byte[1])));
        }
        long term = leader(start("logs", "a")).raft.currentTerm();
        return term > 3 ? null : "BUG: the node leads in term " + term + ", although it has voted for another node in term 3";
    }

    /** A copy of the device's image has what a disk would have after a power loss. The control syncs the file system before the copy. */
    private static String snapshotIsNotSynced() throws Exception {
        run("mkfs.ext4", "-q", "-b", "4096", "before", "32M");
        run("mkdir", "disk");
        run("mount", "-o", "loop", "before", "disk");
        try {
            Node node = leader(start("disk", "a"));
            node.map.put("first", "1");
            node.map.put("second", "2");
            node.map.snapshot();
            node.map.put("third", "3");
            if (isControl) run("sync", "-f", "disk");
            run("cp", "before", "after");
            node.map.channel().close();
        } finally {
            run("umount", "--lazy", "disk");
        }
        run("mount", "-o", "loop", "after", "disk");
        try {
            long size = Files.size(folder.resolve("disk/a.log/state_snapshot.raft"));
            return succeeds(() -> start("disk", "a")) ? null : "BUG: the node does not start, and its snapshot has " + size + " bytes";
        } finally {
            run("umount", "--lazy", "disk");
        }
    }

    private static List<Node> start(String logs, String... names) throws Exception {
        List<Node> nodes = new ArrayList<>();
        for (String name : names) {
            RAFT raft = new RAFT().members(List.of(names)).raftId(name).logDir(folder.resolve(logs).toString()).logUseFsync(true);
            DISCARD network = new DISCARD();
            JChannel channel = new JChannel(new SHARED_LOOPBACK(), network, new SHARED_LOOPBACK_PING(), new FD_ALL3().setInterval(500).setTimeout(4000),
                    new NAKACK2().useMcastXmit(false), new UNICAST3(), new GMS().printLocalAddress(false), new ELECTION(), raft).name(name);
            channel.getProtocolStack().getTransport().getDiagnosticsHandler().setEnabled(false);
            nodes.add(new Node(new ReplicatedStateMachine<String, String>(channel).timeout(3000), raft, network));
            channel.connect("reproducer");
        }
        return nodes;
    }

    private static Node leader(List<Node> nodes) throws Exception {
        waitUntil(() -> nodes.stream().anyMatch(node -> node.raft.isLeader() && node.raft.role().equals("Leader"))
                && nodes.stream().map(node -> node.raft.leader()).distinct().count() == 1);
        return nodes.stream().filter(node -> node.raft.isLeader()).findAny().orElseThrow();
    }

    private static boolean succeeds(Callable<?> action) {
        try {
            action.call();
            return true;
        } catch (Exception error) {
            System.out.println(error);
            return false;
        }
    }

    private static void waitUntil(Callable<Boolean> fact) throws Exception {
        for (int tenths = 0; !fact.call(); tenths++) {
            if (tenths == 600) throw new TimeoutException("no progress in a minute");
            Thread.sleep(100);
        }
    }

    private static void run(String... command) throws Exception {
        int code = new ProcessBuilder(command).directory(folder.toFile()).inheritIO().start().waitFor();
        if (code != 0) throw new IllegalStateException(List.of(command) + " has failed");
    }
}
