//! The services that Maelstrom offers to programs: the key-value stores `lin-kv`, `seq-kv` and `lww-kv`, and the timestamps of
//! `lin-tso`.
//!
//! No fault affects them: they are served through the connections of the controller. `stores` says which values a read may return.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::super::{Layout, NodeLayout};
use super::stores::{LastWriteWins, Linearizable, Sequential, Store};
use super::{Connection, adapter};

const RETRY_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Default)]
struct Services {
    linearizable: Linearizable,
    sequential: Sequential,
    last_write_wins: LastWriteWins,
    /// How many timestamps were given out.
    timestamps: u64,
}

/// Answers the requests of all nodes. Never ends.
pub(super) async fn serve(layout: Arc<Layout>) {
    let (services, start) = (Mutex::new(Services::default()), Instant::now());
    let node = async |node: &NodeLayout| {
        loop {
            // The node may be down.
            let _ = serve_node(node, &services, start).await;
            sleep(RETRY_INTERVAL).await;
        }
    };
    join_all(layout.nodes.iter().map(node)).await;
}

async fn serve_node(node: &NodeLayout, services: &Mutex<Services>, start: Instant) -> io::Result<()> {
    let mut connection = Connection::greet(node.client, adapter::SERVES).await?;
    loop {
        let message = connection.receive().await?;
        let service = message["dest"].as_str().unwrap_or_default();
        let mut body =
            services.lock().expect("no panic").answer(service, &node.name, &message["body"], start.elapsed());
        body["in_reply_to"] = message["body"]["msg_id"].clone();
        let answer = json!({ "src": service, "dest": message["src"], "body": body });
        connection.send(&answer.to_string()).await?;
    }
}

impl Services {
    fn answer(&mut self, service: &str, node: &str, body: &Value, now: Duration) -> Value {
        let error = |code: u64, text: &str| json!({ "type": "error", "code": code, "text": text });
        let store: &mut dyn Store = match service {
            "lin-kv" => &mut self.linearizable,
            "seq-kv" => &mut self.sequential,
            "lww-kv" => &mut self.last_write_wins,
            "lin-tso" if body["type"] == "ts" => {
                self.timestamps += 1;
                return json!({ "type": "ts_ok", "ts": self.timestamps - 1 });
            }
            "lin-tso" => return error(10, "not supported"),
            _ => return error(1, &format!("there is no node or service `{service}`")),
        };
        let key = body["key"].to_string();
        match body["type"].as_str() {
            Some("read") => match store.read(node, &key, now) {
                Some(value) => json!({ "type": "read_ok", "value": value }),
                None => error(20, "key does not exist"),
            },
            Some("write") => {
                store.latest(node, &key);
                store.write(node, &key, body["value"].clone());
                json!({ "type": "write_ok" })
            }
            Some("cas") => match store.latest(node, &key) {
                None if body["create_if_not_exists"] != true => error(20, "key does not exist"),
                Some(value) if *value != body["from"] => {
                    error(22, &format!("expected {}, but had {value}", body["from"]))
                }
                _ => {
                    store.write(node, &key, body["to"].clone());
                    json!({ "type": "cas_ok" })
                }
            },
            _ => error(10, "not supported"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_store_compares_before_it_writes() {
        let mut services = Services::default();
        let mut check = |service: &str, body: Value, expected: &str| {
            let answer = services.answer(service, "n1", &body, Duration::ZERO);
            let code = answer["code"].as_u64().map(|code| code.to_string());
            let shown = code
                .unwrap_or_else(|| format!("{} {}", answer["type"].as_str().unwrap_or(""), answer["value"]));
            assert_eq!(shown, expected, "{body}");
        };
        let cas = |from: u64, to: u64| json!({"type":"cas","key":"x","from":from,"to":to});
        check("lin-kv", json!({"type":"read","key":"x"}), "20");
        check("lin-kv", cas(1, 2), "20");
        check(
            "lin-kv",
            json!({"type":"cas","key":"x","from":1,"to":2,"create_if_not_exists":true}),
            "cas_ok null",
        );
        check("lin-kv", cas(1, 3), "22");
        check("lin-kv", cas(2, 3), "cas_ok null");
        check("lin-kv", json!({"type":"read","key":"x"}), "read_ok 3");
        check("seq-kv", json!({"type":"read","key":"x"}), "20");
        check("lin-kv", json!({"type":"ts"}), "10");
        check("n9", json!({"type":"read","key":"x"}), "1");
        check("lin-tso", json!({"type":"ts"}), "ts_ok null");
    }
}
