//! Moves the leadership of the stream to another server.

use std::io;

use serde_json::{Value, json};

use super::super::NodeLayout;
use super::{Connection, STREAM};

/// The error of JetStream for a request that it does not understand.
const BAD_REQUEST: u64 = 10003;

/// Asks `leader` to step down in favour of the node `target`, and returns what was done. NATS takes another node if it has not heard
/// from the target for some seconds. Before version 2.11 it always chooses the next leader itself.
pub(in crate::systems) async fn transfer(leader: &NodeLayout, target: &str) -> Result<String, String> {
    let name = &leader.name;
    if name == target {
        return Ok(format!("{name} leads already"));
    }
    let preference = json!({ "placement": { "preferred": target } }).to_string();
    let mut answer = step_down(leader, &preference).await.map_err(|error| error.to_string())?;
    let mut successor = target;
    if answer["error"]["err_code"] == BAD_REQUEST {
        answer = step_down(leader, "").await.map_err(|error| error.to_string())?;
        successor = "a node of its own choice";
    }
    match answer["success"].as_bool() {
        Some(true) => Ok(format!("{name} stepped down for {successor}")),
        _ => Err(format!("{name} did not step down: {}", answer["error"]["description"])),
    }
}

async fn step_down(leader: &NodeLayout, request: &str) -> io::Result<Value> {
    let subject = format!("$JS.API.STREAM.LEADER.STEPDOWN.{STREAM}");
    Connection::open(leader).await?.request(&subject, request).await?.json()
}
