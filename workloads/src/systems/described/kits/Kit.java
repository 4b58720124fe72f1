
// ---- The kit. Nothing below needs a change. ----

final class Kit {
    /** For the calls of your driver. The kit also interrupts a call when nobody waits for it any more. */
    static final int TIMEOUT_MS = 10_000;

    interface Connection {
        /** Connects to a node, such as `n1`. It must change no data. */
        void connect(String node, String host, int port) throws Exception;
        /** Returns null if the key has no value. */
        Long read(String key) throws Exception;
        void write(String key, long value) throws Exception;
        /** Writes `next` if the key has `old`. Returns whether it did. */
        boolean cas(String key, long old, long next) throws Exception;
        /** Optional: answers a `message` of the description, such as `status`. */
        default Map<String, ?> request(String kind, String argument) throws Exception {
            throw new Failed("the client does not know `" + kind + "`");
        }
        /** It is also called after a `connect` that has failed. */
        void close() throws Exception;
    }

    /** The request certainly had no effect, and another node may carry it out. */
    static class Refused extends Exception {
        private static final long serialVersionUID = 1;
        Refused(String text) { super(text); }
    }

    /** The request certainly had no effect. */
    static class Failed extends Exception {
        private static final long serialVersionUID = 1;
        Failed(String text) { super(text); }
    }

    /** Waits for a future of your driver, and throws its error. */
    static <T> T await(Future<T> future) throws Exception {
        try {
            return future.get(TIMEOUT_MS, TimeUnit.MILLISECONDS);
        } catch (ExecutionException wrapper) {
            throw wrapper.getCause() instanceof Exception cause ? cause : wrapper;
        }
    }

    /** A request has only strings and whole numbers, and no name twice. So this is all the JSON that the kit must read. */
    private static final Pattern FIELD = Pattern.compile("\"(\\w+)\":(?:(\\d+)|\"((?:[^\"\\\\]++|\\\\.)*+)\")");
    private static final PrintStream OUTPUT = System.out;

    private static final class Worker {
        final ExecutorService thread = Executors.newSingleThreadExecutor();
        Connection connection;
        Future<?> call;
    }

    static void serve(Supplier<Connection> create) throws IOException {
        // What the driver prints goes to the log, and not between the responses.
        System.setOut(System.err);
        Map<String, Worker> workers = new HashMap<>();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, "UTF-8"));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            Map<String, String> message = new HashMap<>();
            FIELD.matcher(line).results().forEach(f -> message.put(f.group(1), f.group(f.group(2) == null ? 3 : 2)));
            Worker worker = workers.computeIfAbsent(message.get("src"), name -> new Worker());
            if (message.get("type").equals("close")) {
                workers.remove(message.get("src")).call.cancel(true);
                worker.thread.submit(() -> { worker.connection.close(); return null; });
                worker.thread.shutdown();
            } else {
                worker.call = worker.thread.submit(() -> answer(worker, create, message));
            }
        }
        // The threads of a driver must not outlive the run.
        Runtime.getRuntime().halt(0);
    }

    private static void answer(Worker worker, Supplier<Connection> create, Map<String, String> message) {
        String kind = message.get("type"), key = "k" + message.get("key");
        Map<String, Object> body = new HashMap<>(Map.of("type", kind + "_ok", "in_reply_to", Long.valueOf(message.get("msg_id"))));
        try {
            switch (kind) {
                case "init" -> {}
                case "connect" -> {
                    String[] address = message.get("address").split(":(?=\\d+$)");
                    worker.connection = create.get();
                    worker.connection.connect(message.get("dest"), address[0], Integer.parseInt(address[1]));
                }
                case "read" -> body.put("value", worker.connection.read(key));
                case "write" -> worker.connection.write(key, Long.parseLong(message.get("value")));
                case "cas" -> {
                    if (!worker.connection.cas(key, Long.parseLong(message.get("from")), Long.parseLong(message.get("to")))) {
                        body.putAll(Map.of("type", "error", "code", 22, "text", "the key has another value"));
                    }
                }
                default -> {
                    String argument = message.getOrDefault("argument", "").translateEscapes();
                    for (var field : worker.connection.request(kind, argument).entrySet()) {
                        Object value = field.getValue();
                        while (value instanceof Future<?> future) value = await(future);
                        if (value instanceof Throwable error) throw error;
                        body.put(field.getKey(), value);
                    }
                }
            }
        } catch (Throwable error) {
            int code = error instanceof Refused ? 11 : error instanceof Failed ? 14 : 13;
            body.putAll(Map.of("type", "error", "code", code, "text", error.toString()));
        }
        OUTPUT.print(json(Map.of("body", body)) + "\n");
        OUTPUT.flush();
    }

    private static String json(Object value) {
        if (value == null || value instanceof Number || value instanceof Boolean) return String.valueOf(value);
        if (value instanceof Collection<?> items) return items.stream().map(Kit::json).toList().toString();
        if (value instanceof Map<?, ?> map) {
            StringJoiner fields = new StringJoiner(",", "{", "}");
            map.forEach((name, field) -> fields.add(json(name.toString()) + ":" + json(field)));
            return fields.toString();
        }
        StringBuilder text = new StringBuilder("\"");
        for (char c : value.toString().toCharArray()) {
            text.append(c < ' ' || c > '~' || c == '"' || c == '\\' ? String.format("\\u%04x", (int) c) : c);
        }
        return text + "\"";
    }
}
