import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.util.concurrent.Executors;
import org.jgroups.JChannel;
import org.jgroups.protocols.raft.RAFT;
import org.jgroups.raft.blocks.ReplicatedStateMachine;

/** The replicated map of jgroups-raft, behind HTTP. The arguments are the file of the protocol stack, and the port for HTTP. */
public class Server {
    private record Answer(int code, String text) {}

    private final ReplicatedStateMachine<String, String> map;
    private final RAFT raft;

    private Server(JChannel channel) {
        map = new ReplicatedStateMachine<String, String>(channel).timeout(2000);
        raft = channel.getProtocolStack().findProtocol(RAFT.class);
    }

    public static void main(String[] arguments) throws Exception {
        Server server = join(arguments[0]);
        HttpServer http = HttpServer.create(new InetSocketAddress(System.getProperty("host"), Integer.parseInt(arguments[1])), 100);
        http.createContext("/", server::handle);
        http.setExecutor(Executors.newCachedThreadPool());
        http.start();
    }

    private static Server join(String stack) throws Exception {
        while (true) {
            JChannel channel = new JChannel(stack).name(System.getProperty("name"));
            Server server = new Server(channel);
            try {
                channel.connect("store");
                return server;
            } catch (SecurityException duplicate) {
                // After a quick restart, the others refuse this name until they have noticed the end of the old process.
                channel.close();
                Thread.sleep(300);
            }
        }
    }

    private void handle(HttpExchange exchange) throws IOException {
        Answer answer;
        try {
            answer = answer(exchange.getRequestMethod(), exchange.getRequestURI().getPath(), new String(exchange.getRequestBody().readAllBytes()));
        } catch (Exception error) {
            answer = new Answer(500, error.toString());
        }
        byte[] body = answer.text().getBytes();
        exchange.sendResponseHeaders(answer.code(), body.length);
        exchange.getResponseBody().write(body);
        exchange.close();
    }

    private Answer answer(String method, String path, String body) throws Exception {
        if (path.equals("/status")) return new Answer(200, status());
        // Only this refusal is definite. A leader that steps down throws the same exception for the entries in its log.
        if (!raft.isLeader()) return new Answer(421, "not the leader");
        if (method.equals("PUT")) {
            map.put(path, body);
            return new Answer(200, "stored");
        }
        String value = map.get(path);
        return value == null ? new Answer(404, "no such key") : new Answer(200, value);
    }

    /** The library has no lock for its status. So the role counts only if the term has stayed the same, and the commit index is read before the log's end. */
    private String status() {
        long term = raft.currentTerm();
        String role = raft.isLeader() ? "leader" : "follower";
        if (term != raft.currentTerm()) return status();
        return "term=" + term + "\nrole=" + role + "\ncommit=" + raft.commitIndex() + "\nlast=" + raft.lastAppended();
    }
}
