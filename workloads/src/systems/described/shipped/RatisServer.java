import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.*;
import java.net.InetSocketAddress;
import java.util.*;
import java.util.concurrent.CompletableFuture;
import org.apache.ratis.conf.RaftProperties;
import org.apache.ratis.proto.RaftProtos.LogEntryProto;
import org.apache.ratis.protocol.*;
import org.apache.ratis.server.DivisionInfo;
import org.apache.ratis.server.RaftServer;
import org.apache.ratis.server.storage.RaftStorage;
import org.apache.ratis.statemachine.TransactionContext;
import org.apache.ratis.statemachine.impl.BaseStateMachine;

/**
 * A key-value store on Apache Ratis. It takes no snapshots, so all that is on the disk was written by Ratis.
 *
 * <p>The arguments are its name, the members as `n1=host:port,...`, a port for HTTP, and settings of Ratis as `name=value`.
 */
public class RatisServer extends BaseStateMachine {
    static final RaftGroupId GROUP = RaftGroupId.valueOf(new UUID(0, 1));
    private final Map<String, String> values = new HashMap<>();

    /** An entry is `KEY VALUE`, or `KEY VALUE OLD` for a compare-and-set. The result is the value before it. */
    @Override
    public synchronized CompletableFuture<Message> applyTransaction(TransactionContext transaction) {
        LogEntryProto entry = transaction.getLogEntry();
        String[] words = entry.getStateMachineLogEntry().getLogData().toStringUtf8().split(" ");
        String before = values.getOrDefault(words[0], "");
        if (words.length == 2 || words[2].equals(before)) values.put(words[0], words[1]);
        updateLastAppliedTermIndex(entry.getTerm(), entry.getIndex());
        return CompletableFuture.completedFuture(Message.valueOf(before));
    }

    @Override
    public synchronized CompletableFuture<Message> query(Message key) {
        return CompletableFuture.completedFuture(Message.valueOf(values.getOrDefault(key.getContent().toStringUtf8(), "")));
    }

    public static void main(String[] arguments) throws IOException {
        List<RaftPeer> peers = Arrays.stream(arguments[1].split(",")).map(member -> member.split("="))
                .map(member -> RaftPeer.newBuilder().setId(member[0]).setAddress(member[1]).build()).toList();
        RaftProperties settings = new RaftProperties();
        Arrays.stream(arguments).skip(3).map(setting -> setting.split("=", 2)).forEach(setting -> settings.set(setting[0], setting[1]));
        RaftServer server = RaftServer.newBuilder().setServerId(RaftPeerId.valueOf(arguments[0])).setGroup(RaftGroup.valueOf(GROUP, peers))
                .setProperties(settings).setStateMachine(new RatisServer()).setOption(RaftStorage.StartupOption.RECOVER).build();
        server.start();
        HttpServer http = HttpServer.create(new InetSocketAddress(Integer.parseInt(arguments[2])), 100);
        http.createContext("/status", exchange -> answer(exchange, 200, status(server.getDivision(GROUP).getInfo())));
        http.createContext("/transfer", exchange -> {
            RaftPeerId next = RaftPeerId.valueOf(exchange.getRequestURI().getQuery());
            RaftClientReply reply = server.transferLeadership(new TransferLeadershipRequest(ClientId.randomId(), server.getId(), GROUP, 0, next, 2000));
            answer(exchange, reply.isSuccess() ? 200 : 503, reply.isSuccess() ? "done" : String.valueOf(reply.getException()));
        });
        http.setExecutor(java.util.concurrent.Executors.newCachedThreadPool());
        http.start();
    }

    private static String status(DivisionInfo node) {
        return "term=" + node.getCurrentTerm() + "\nrole=" + node.getCurrentRole() + "\napplied=" + Math.max(0, node.getLastAppliedIndex());
    }

    private static void answer(HttpExchange exchange, int code, String text) throws IOException {
        byte[] body = text.getBytes();
        exchange.sendResponseHeaders(code, body.length);
        exchange.getResponseBody().write(body);
        exchange.close();
    }
}
