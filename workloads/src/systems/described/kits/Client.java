import java.io.*;
import java.net.*;
import java.util.*;
import java.util.concurrent.*;
import java.util.function.Supplier;
import java.util.regex.Pattern;

/**
 * A client process for rafture. Change this class; `Kit` is the protocol, and explains each method.
 *
 * <p>An object is one client at one node, and has its own thread. It must never send a write twice.
 * An exception leaves the outcome of a request unknown, and ends the connection. Only `Kit.Refused` and `Kit.Failed` are definite errors.
 * A method returns only when the server has answered. So pass each future of your driver to `Kit.await`.
 */
public class Client implements Kit.Connection {
    private final Socket socket = new Socket();
    private InputStream input;

    public static void main(String[] arguments) throws IOException { Kit.serve(Client::new); }

    public void connect(String node, String host, int port) throws IOException {
        socket.connect(new InetSocketAddress(host, port), Kit.TIMEOUT_MS);
        socket.setSoTimeout(Kit.TIMEOUT_MS);
        input = new BufferedInputStream(socket.getInputStream());
    }

    public Long read(String key) throws Exception { return call("GET " + key).equals("$-1") ? null : Long.valueOf(line()); }

    public void write(String key, long value) throws Exception { call("SET " + key + " " + value); }

    public boolean cas(String key, long old, long next) throws Exception {
        return call("SET " + key + " " + next + " IFEQ " + old).equals("+OK");
    }

    public Object operation(String name, String key, Object value) throws Exception {
        return name.equals("take") ? Long.valueOf(call("INCRBY " + key + " " + value).substring(1)) : read(key);
    }

    public void close() throws IOException { socket.close(); }

    private String call(String command) throws Exception {
        socket.getOutputStream().write((command + "\r\n").getBytes());
        String reply = line();
        if (reply.startsWith("-MOVED") || reply.startsWith("-NOLEADER")) throw new Kit.Refused(reply);
        if (reply.startsWith("-")) throw new IOException(reply);
        return reply;
    }

    private String line() throws IOException {
        StringBuilder line = new StringBuilder();
        for (int next = input.read(); next != '\n'; next = input.read()) {
            if (next < 0) throw new EOFException("the node has closed the connection");
            line.append((char) next);
        }
        return line.toString().trim();
    }
}
