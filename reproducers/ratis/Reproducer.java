import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Stream;
import org.apache.ratis.conf.RaftProperties;
import org.apache.ratis.proto.RaftProtos.LogEntryProto;
import org.apache.ratis.proto.RaftProtos.RaftRpcRequestProto;
import org.apache.ratis.proto.RaftProtos.RequestVoteRequestProto;
import org.apache.ratis.protocol.*;
import org.apache.ratis.server.RaftServer;
import org.apache.ratis.server.storage.RaftStorage;
import org.apache.ratis.statemachine.TransactionContext;
import org.apache.ratis.statemachine.impl.BaseStateMachine;
import org.apache.ratis.util.CodeInjectionForTesting;
import org.apache.ratis.util.ProtoUtils;

/**
 * Shows two bugs of Apache Ratis without rafture. All servers run in this process, on loopback.
 *
 * <pre>java -cp 'lib/*' Reproducer.java old-leader-stale-read|vote-is-not-synced [--control]</pre>
 *
 * The second one needs root, because it mounts ext4 on a loop device. A control differs in one step, and passes.
 */
public class Reproducer extends BaseStateMachine {
    private static final RaftGroupId GROUP = RaftGroupId.valueOf(new UUID(0, 1));
    private static final List<RaftPeer> PEERS = Stream.of(1, 2, 3).map(n -> RaftPeer.newBuilder().setId("n" + n).setAddress("127.0.0.1:2285" + n).build()).toList();
    private static final AtomicLong CALLS = new AtomicLong();
    private static Path folder;
    private static boolean isControl;

    /** The state is the last entry. */
    private volatile Message value = Message.EMPTY;

    @Override
    public CompletableFuture<Message> applyTransaction(TransactionContext transaction) {
        LogEntryProto entry = transaction.getLogEntry();
        value = Message.valueOf(entry.getStateMachineLogEntry().getLogData());
        updateLastAppliedTermIndex(entry.getTerm(), entry.getIndex());
        return CompletableFuture.completedFuture(value);
    }

    @Override
    public CompletableFuture<Message> query(Message request) {
        return CompletableFuture.completedFuture(value);
    }

    public static void main(String[] arguments) throws Exception {
        folder = Files.createTempDirectory("ratis");
        isControl = List.of(arguments).contains("--control");
        String harm;
        try {
            harm = switch (arguments[0]) {
                case "old-leader-stale-read" -> oldLeaderStaleRead();
                case "vote-is-not-synced" -> voteIsNotSynced();
                default -> throw new IllegalArgumentException(arguments[0]);
            };
        } catch (Exception error) {
            error.printStackTrace();
            harm = "the schedule has failed";
        }
        run("rm", "-r", folder.toString());
        System.out.println(harm == null ? "no harm" : harm);
        Runtime.getRuntime().halt(harm == null ? 0 : 1);
    }

    /** The control has no read before the partition. */
    private static String oldLeaderStaleRead() throws Exception {
        // n1 notices the partition late, as after a pause. ReadIndex must not depend on that time.
        RaftServer old = start(0, "n1", "1s", "600s");
        List<RaftServer> others = List.of(start(1, "n2", "1s", "2s"), start(2, "n3", "1s", "2s"));
        waitUntil(() -> leads(old) || leads(others.get(0)) || leads(others.get(1)));
        for (RaftServer other : others) {
            if (leads(other)) other.transferLeadership(new TransferLeadershipRequest(ClientId.randomId(), other.getId(), GROUP, 0, old.getId(), 30_000));
        }
        waitUntil(() -> leads(old));
        ask(old, "old", RaftClientRequest.writeRequestType());
        // A write is followed by an entry with its commit index.
        var log = old.getDivision(GROUP).getRaftLog();
        waitUntil(() -> log.get(log.getLastCommittedIndex()).hasMetadataEntry() && log.getLastCommittedIndex() + 1 == log.getNextIndex());
        if (!isControl) ask(old, "", RaftClientRequest.readRequestType());
        for (String handler : List.of("RaftServerImpl.appendEntries", "RaftServerImpl.requestVote")) {
            CodeInjectionForTesting.put(handler, (receiver, sender, request) -> {
                while (old.getId().equals(receiver) || old.getId().equals(sender)) LockSupport.park();
                return true;
            });
        }
        waitUntil(() -> leads(others.get(0)) || leads(others.get(1)));
        ask(others.get(leads(others.get(0)) ? 0 : 1), "new", RaftClientRequest.writeRequestType());
        try {
            return "BUG: after the write of `new`, n1 reads `" + ask(old, "", RaftClientRequest.readRequestType()) + "`";
        } catch (TimeoutException waitsForMajority) {
            return null;
        }
    }

    /** A copy of the device's image has what a disk would have after a power loss. The control syncs the file system before the copy. */
    private static String voteIsNotSynced() throws Exception {
        run("mkfs.ext4", "-q", "-b", "4096", "before", "32M");
        run("mkdir", "disk");
        run("mount", "-o", "loop", "before", "disk");
        try (RaftServer voter = start(0, "disk", "600s", "601s")) {
            run("sync", "-f", "disk");
            if (!votes(voter, PEERS.get(1))) throw new IllegalStateException("no first vote");
            if (isControl) run("sync", "-f", "disk");
            run("cp", "before", "after");
        } finally {
            run("umount", "--lazy", "disk");
        }
        run("mount", "-o", "loop", "after", "disk");
        try (RaftServer voter = start(0, "disk", "600s", "601s")) {
            return votes(voter, PEERS.get(2)) ? "BUG: n1 has voted for both n2 and n3 in term 1" : null;
        } finally {
            run("umount", "--lazy", "disk");
        }
    }

    private static RaftServer start(int number, String data, String shortest, String longest) throws Exception {
        RaftProperties settings = new RaftProperties();
        settings.set("raft.grpc.server.host", "127.0.0.1");
        settings.set("raft.grpc.server.port", PEERS.get(number).getAddress().split(":")[1]);
        settings.set("raft.server.storage.dir", folder.resolve(data).toString());
        settings.set("raft.server.read.option", "LINEARIZABLE");
        settings.set("raft.server.rpc.timeout.min", shortest);
        settings.set("raft.server.rpc.timeout.max", longest);
        RaftServer server = RaftServer.newBuilder().setServerId(PEERS.get(number).getId()).setGroup(RaftGroup.valueOf(GROUP, PEERS))
                .setProperties(settings).setStateMachine(new Reproducer()).setOption(RaftStorage.StartupOption.RECOVER).build();
        server.start();
        return server;
    }

    private static boolean leads(RaftServer server) throws Exception {
        return server.getDivision(GROUP).getInfo().isLeaderReady();
    }

    private static String ask(RaftServer server, String text, RaftClientRequest.Type type) throws Exception {
        RaftClientRequest request = RaftClientRequest.newBuilder().setClientId(ClientId.randomId()).setServerId(server.getId())
                .setGroupId(GROUP).setCallId(CALLS.incrementAndGet()).setMessage(Message.valueOf(text)).setType(type).build();
        RaftClientReply reply = server.submitClientRequestAsync(request).get(5, TimeUnit.SECONDS);
        if (!reply.isSuccess()) throw reply.getException();
        return reply.getMessage().getContent().toStringUtf8();
    }

    private static boolean votes(RaftServer voter, RaftPeer candidate) throws Exception {
        var header = RaftRpcRequestProto.newBuilder().setRequestorId(candidate.getId().toByteString())
                .setReplyId(voter.getId().toByteString()).setRaftGroupId(ProtoUtils.toRaftGroupIdProtoBuilder(GROUP));
        return voter.requestVote(RequestVoteRequestProto.newBuilder().setServerRequest(header).setCandidateTerm(1).build()).getServerReply().getSuccess();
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
