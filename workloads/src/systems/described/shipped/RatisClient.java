import java.io.*;
import java.util.*;
import java.util.concurrent.*;
import java.util.function.Supplier;
import java.util.regex.Pattern;
import org.apache.ratis.client.RaftClient;
import org.apache.ratis.proto.RaftProtos.RaftPeerRole;
import org.apache.ratis.protocol.*;
import org.apache.ratis.retry.RetryPolicies;

/** The client of RatisServer. It never retries: a restart empties the retry cache of a server, so a write could take effect twice. */
public class RatisClient implements Kit.Connection {
    private RaftClient client;
    private RaftPeer peer;

    public static void main(String[] arguments) throws IOException { Kit.serve(RatisClient::new); }

    public void connect(String node, String host, int port) throws IOException {
        new java.net.Socket(host, port).close(); // For a node that is down, this costs much less than a client of Ratis.
        peer = RaftPeer.newBuilder().setId(node).setAddress(host + ":" + port).build();
        client = RaftClient.newBuilder().setProperties(new org.apache.ratis.conf.RaftProperties())
                .setRaftGroup(RaftGroup.valueOf(RatisServer.GROUP, peer)).setRetryPolicy(RetryPolicies.noRetry()).build();
        role();
    }
    public Long read(String key) throws Exception {
        // Only the leader answers such a read, and the blocking client drops the NotLeaderException of a follower.
        if ("DEFAULT".equals(System.getProperty("read"))) requireLeader();
        return value(client.io().sendReadOnly(Message.valueOf(key), peer.getId()));
    }
    public void write(String key, long value) throws Exception { change(key + " " + value); }
    public boolean cas(String key, long old, long next) throws Exception { return Objects.equals(change(key + " " + next + " " + old), old); }
    public void close() throws IOException { client.close(); }

    private Long change(String command) throws Exception {
        // NotLeaderException is not definite: a leader that steps down gives it for the entries in its log.
        requireLeader();
        return value(client.io().send(Message.valueOf(command)));
    }
    private void requireLeader() throws Exception { if (role() != RaftPeerRole.LEADER) throw new Kit.Refused("not the leader"); }
    private RaftPeerRole role() throws IOException { return client.getGroupManagementApi(peer.getId()).info(RatisServer.GROUP).getRoleInfoProto().getRole(); }
    private static Long value(RaftClientReply reply) throws IOException {
        if (!reply.isSuccess()) throw reply.getException();
        return reply.getMessage().getContent().isEmpty() ? null : Long.valueOf(reply.getMessage().getContent().toStringUtf8());
    }
}
