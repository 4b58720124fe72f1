"""Operations a second of each client kit against a store in its own memory.

    python3 benches/kits.py target/debug/rafture [LANGUAGE...]

Each kit gets three runs of five seconds with 50 clients. A run counts only if valid.
"""

import json
import re
import subprocess
import sys
import tempfile
from pathlib import Path

PYTHON = """values, lock = {}, threading.Lock()
class Connection:
    def connect(self, node, host, port): pass
    def close(self): pass
    def read(self, key): return values.get(key)
    def write(self, key, value):
        with lock: values[key] = value
    def cas(self, key, old, new):
        with lock:
            if values.get(key) != old: return False
            values[key] = new
            return True
"""
GO = """import ("context"; "encoding/json"; "errors"; "fmt"; "maps"; "os"; "sync"; "time")
type Connection struct{}
type X = context.Context
var values sync.Map
func (Connection) Connect(X, string, string) error { return nil }
func (Connection) Close() {}
func (Connection) Request(X, string, string) (map[string]any, error) { return nil, nil }
func (Connection) Operation(X, string, string, []byte) (any, error) { return nil, nil }
func (Connection) Read(_ X, key string) (int64, bool, error) {
    stored, _ := values.Load(key); value, found := stored.(int64); return value, found, nil }
func (Connection) Write(_ X, key string, value int64) error { values.Store(key, value); return nil }
func (Connection) Cas(_ X, key string, old, next int64) (bool, error) {
    return values.CompareAndSwap(key, old, next), nil }
"""
JAVA = """public class Client implements Kit.Connection {
    static final Map<String, Long> values = new ConcurrentHashMap<>();
    public static void main(String[] arguments) throws IOException { Kit.serve(Client::new); }
    public void connect(String node, String host, int port) {}
    public void close() {}
    public Long read(String key) { return values.get(key); }
    public void write(String key, long value) { values.put(key, value); }
    public boolean cas(String key, long old, long next) { return values.replace(key, old, next); }
}
"""
RUST = """use std::{collections::*, net::SocketAddr, panic::*, sync::*};
use serde_json::{Value, json};
static VALUES: Mutex<BTreeMap<String, u64>> = Mutex::new(BTreeMap::new());
struct Connection;
impl Connection {
    fn connect(_: &str, _: SocketAddr) -> Result<Connection> { Ok(Connection) }
    fn request(&self, _: &str, _: &str) -> Result<Value> { Ok(json!({})) }
    fn operation(&self, _: &str, _: &str, _: &Value) -> Result<Value> { Ok(json!(0)) }
    fn read(&self, key: &str) -> Result<Option<u64>> { Ok(VALUES.lock()?.get(key).copied()) }
    fn write(&self, key: &str, value: u64) -> Result<()> { VALUES.lock()?.insert(key.into(), value); Ok(()) }
    fn cas(&self, key: &str, old: u64, new: u64) -> Result<bool> {
        Ok(VALUES.lock()?.get_mut(key).filter(|value| **value == old).map(|value| *value = new).is_some())
    }
}
"""
# The file, where the user's part begins, what replaces it, and the build.
KITS = {
    "python": ("client.py", "class Connection", PYTHON, "true"),
    "go": ("client.go", "import", GO, "go build -o client client.go"),
    "java": ("Client.java", "public class", JAVA, "true"),
    "rust": ("client.rs", "use ", RUST, "cargo build -qr --target-dir target"),
}
RUN = "run --system store.toml --nodes 1 --faults none --workload cas-register"
LOAD = "--concurrency 50 --time-limit 5s --json"


def measure(rafture: Path, language: str, folder: Path) -> list[int]:
    name, start, store, build = KITS[language]
    subprocess.check_output([rafture, "init", "--client", language, folder])
    own_part = rf"(?ms)^{start}.*?(?=^\S+ ---- The kit)"
    source = folder / name
    source.write_text(re.sub(own_part, store, source.read_text(), count=1))
    subprocess.check_call(build.split(), cwd=folder)
    command = [str(rafture), *RUN.split(), *LOAD.split()]
    runs = [subprocess.check_output(command, cwd=folder) for _ in range(3)]
    return sorted(round(json.loads(run)["throughput"]) for run in runs)


def main() -> None:
    for language in sys.argv[2:] or KITS:
        with tempfile.TemporaryDirectory() as folder:
            rates = measure(Path(sys.argv[1]).resolve(), language, Path(folder) / "kit")
        print(language, rates, flush=True)


if __name__ == "__main__":
    main()
