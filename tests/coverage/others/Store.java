import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.RandomAccessFile;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;

/** A store of one node that speaks RESP. tests/suite/coverage.rs explains its marked lines. */
final class Store {
    private static Path marks;
    private static long life;
    private static int requests;

    /** Adds one byte to a file that no fault reaches. */
    private static void mark(String letter) throws IOException {
        Files.writeString(marks, letter, StandardOpenOption.CREATE, StandardOpenOption.APPEND);
    }

    private static void once() throws IOException {
        if (life == 0) {
            mark("a"); // once
        } else if (life == 1) {
            mark("b"); // once
        } else if (life == 2) {
            mark("c"); // once
        } else if (life == 1000) {
            mark("z"); // never
        }
    }

    private static synchronized String answer(String[] words) throws IOException {
        if (++requests == 20) {
            once();
        }
        if (requests >= 20) {
            System.out.println("now");
        }
        if (words.length < 2) {
            return "+PONG\r\n";
        }
        try (var file = new RandomAccessFile(words[1], "rw"); var folder = FileChannel.open(Path.of("."))) {
            if (words.length > 2) {
                file.writeBytes(String.format("%-20s", words[2]));
            }
            file.getFD().sync();
            folder.force(true);
        }
        String value = Files.readString(Path.of(words[1])).trim();
        return words.length > 2 ? "+OK\r\n" : value.isEmpty() ? "$-1\r\n" : "$" + value.length() + "\r\n" + value + "\r\n";
    }

    private static void serve(Socket socket) {
        try (socket) {
            var lines = new BufferedReader(new InputStreamReader(socket.getInputStream()));
            for (String line = lines.readLine(); line != null; line = lines.readLine()) {
                var words = new String[Integer.parseInt(line.substring(1))];
                for (int word = 0; word < words.length; word++) {
                    lines.readLine();
                    words[word] = lines.readLine();
                }
                socket.getOutputStream().write(answer(words).getBytes());
            }
        } catch (IOException closed) {
            System.out.println("a client has left");
        }
    }

    public static void main(String[] arguments) throws IOException {
        marks = Path.of(arguments[1]);
        mark("");
        life = Files.size(marks);
        String[] address = arguments[0].split(":");
        try (var listener = new ServerSocket(Integer.parseInt(address[1]), 100, InetAddress.getByName(address[0]))) {
            while (true) {
                Socket socket = listener.accept();
                new Thread(() -> serve(socket)).start();
            }
        }
    }
}
