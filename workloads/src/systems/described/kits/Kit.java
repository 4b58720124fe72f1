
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
        /**
         * Optional: carries out an operation of `[workloads]`, and returns its result.
         * The value and the result consist of null, Boolean, Long, Double, String, List and Map.
         */
        default Object operation(String name, String key, Object value) throws Exception {
            throw new UnsupportedOperationException("the client does not know `" + name + "`");
        }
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

    /** Requests are correct JSON, so commas and colons say nothing. */
    private static final Pattern TOKEN = Pattern.compile("\"(?:[^\"\\\\]++|\\\\.)*+\"|[\\[\\]{}]|[\\w.+-]+");
    private static final Pattern ESCAPE = Pattern.compile("\\\\(?:u(....)|.)");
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
            Map<String, Object> message = new HashMap<>();
            Map<?, ?> whole = (Map<?, ?>) parse(new ArrayDeque<>(TOKEN.matcher(line).results().map(token -> token.group()).toList()));
            ((Map<?, ?>) whole.get("body")).forEach((name, field) -> message.put((String) name, field));
            message.put("dest", whole.get("dest"));
            Worker worker = workers.computeIfAbsent((String) whole.get("src"), name -> new Worker());
            if (message.get("type").equals("close")) {
                workers.remove(whole.get("src")).call.cancel(true);
                worker.thread.submit(() -> { worker.connection.close(); return null; });
                worker.thread.shutdown();
            } else {
                worker.call = worker.thread.submit(() -> answer(worker, create, message));
            }
        }
        // The threads of a driver must not outlive the run.
        Runtime.getRuntime().halt(0);
    }

    private static void answer(Worker worker, Supplier<Connection> create, Map<String, Object> message) {
        String kind = (String) message.get("type"), key = "k" + message.get("key");
        Map<String, Object> body = new HashMap<>(Map.of("type", kind + "_ok", "in_reply_to", message.get("msg_id")));
        try {
            switch (kind) {
                case "init" -> {}
                case "connect" -> {
                    String[] address = ((String) message.get("address")).split(":(?=\\d+$)");
                    worker.connection = create.get();
                    worker.connection.connect((String) message.get("dest"), address[0], Integer.parseInt(address[1]));
                }
                case "read" -> body.put("value", worker.connection.read(key));
                case "write" -> worker.connection.write(key, (Long) message.get("value"));
                case "operation" -> body.put("value", data(worker.connection.operation((String) message.get("f"), key, message.get("value"))));
                case "cas" -> {
                    if (!worker.connection.cas(key, (Long) message.get("from"), (Long) message.get("to"))) {
                        body.putAll(Map.of("type", "error", "code", 22, "text", "the key has another value"));
                    }
                }
                default -> {
                    String argument = String.valueOf(message.getOrDefault("argument", ""));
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

    /** An object of the driver may be an error, or a request that is not sent yet. */
    private static Object data(Object result) throws Throwable {
        while (result instanceof Future<?> future) result = await(future);
        if (result instanceof Throwable error) throw error;
        Collection<?> parts = result instanceof Map<?, ?> map ? map.values() : result instanceof Collection<?> items ? items : null;
        if (parts != null) {
            for (Object part : parts) if (data(part) != part) throw new IllegalStateException("a part of the result is a future");
        } else if (!(result == null || result instanceof Number || result instanceof Boolean || result instanceof String)) {
            throw new IllegalStateException("the result has a " + result.getClass().getName() + ", which is no JSON");
        }
        return result;
    }

    private static Object parse(Deque<String> tokens) {
        String token = tokens.pop();
        if (token.equals("[") || token.equals("{")) {
            List<Object> items = new ArrayList<>();
            while (!"]}".contains(tokens.peek())) items.add(parse(tokens));
            if (tokens.pop().equals("]")) return items;
            Map<Object, Object> fields = new LinkedHashMap<>();
            for (int at = 0; at < items.size(); at += 2) fields.put(items.get(at), items.get(at + 1));
            return fields;
        }
        if (token.startsWith("\"")) {
            return ESCAPE.matcher(token.substring(1, token.length() - 1)).replaceAll(found -> java.util.regex.Matcher.quoteReplacement(
                found.group(1) == null ? found.group().translateEscapes() : Character.toString(Integer.parseInt(found.group(1), 16))));
        }
        if (Character.isLetter(token.charAt(0))) return token.equals("null") ? null : Boolean.valueOf(token);
        // A number without a sign can have 64 bits.
        return token.matches("-?\\d+") ? (Object) new java.math.BigInteger(token).longValue() : (Object) Double.valueOf(token);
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
