//! Carries out the operations of `revisions` and `kubernetes` that any member can take. Their values are requests of etcd's API.

use prost::Message;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tonic::{Code, Status};

use super::grpc::{Channel, PASSWORD, ROOT, call, call_with_leader, decode, innermost, read};
use super::messages::{
    AuthEnableRequest, CompactionRequest, DefragmentRequest, DeleteRangeRequest, LeaseGrantRequest,
    LeaseRevokeRequest, Permission, PutRequest, RangeRequest, RangeResponse, RangeStreamResponse, Request,
    RoleAddRequest, RoleDeleteRequest, RoleGrantPermissionRequest, TxnRequest, UserAddRequest,
    UserGrantRoleRequest,
};
use crate::etcd_method::{Method, USERS};

/// Errors that are answers: the state of the store causes them, and the request has no effect (`checkTxn` in
/// `server/etcdserver/txn/txn.go`, and `server/etcdserver/apply/auth.go`). The second text is the name in a history.
const REJECTIONS: [(&str, &str); 5] = [
    ("etcdserver: mvcc: required revision has been compacted", "compacted"),
    ("etcdserver: mvcc: required revision is a future revision", "future revision"),
    ("etcdserver: requested lease not found", "lease not found"),
    ("etcdserver: key not found", "key not found"),
    ("etcdserver: permission denied", "permission denied"),
];

/// Returns the result for the history.
pub(super) async fn carry_out(root: &Channel, method: Method, request: &Value) -> tonic::Result<Value> {
    let text = |name: &str| request[name].as_str().unwrap_or_default().to_owned();
    let channel = &root.of_user(request["user"].as_str().unwrap_or(ROOT));
    let response = match method {
        Method::Range if request["streamed"] == true => range_stream(channel, request).await,
        Method::Range | Method::SerializableRange => send::<RangeRequest>(channel, request).await,
        Method::Put => send::<PutRequest>(channel, request).await,
        Method::Delete => send::<DeleteRangeRequest>(channel, request).await,
        Method::Txn | Method::ReadTxn => send::<TxnRequest>(channel, request).await,
        Method::Compact => send::<CompactionRequest>(channel, request).await,
        Method::LeaseGrant => send::<LeaseGrantRequest>(channel, request).await,
        Method::LeaseRevoke => send::<LeaseRevokeRequest>(channel, request).await,
        Method::Defragment => call(root, DefragmentRequest {}).await.map(|_| json!({})),
        Method::AuthEnable => enable_auth(root).await,
        Method::RoleGrant => {
            const READ_WRITE: i32 = 2;
            let permission = Permission { kind: READ_WRITE, key: text("key"), range_end: text("range_end") };
            grant_role(root, text("user"), text("role"), Some(permission)).await
        }
        Method::RoleDelete => {
            ensure(root, RoleDeleteRequest { role: text("role") }, "role name not found").await
        }
        Method::WatchStream | Method::Hashes => {
            Err(Status::invalid_argument("this operation chooses its members itself"))
        }
    };
    response.or_else(|status| {
        let rejection = REJECTIONS.iter().find(|(message, _)| *message == status.message());
        rejection.map(|(_, name)| json!({ "error": name })).ok_or(status)
    })
}

pub(super) fn parse<Q: DeserializeOwned>(request: &Value) -> tonic::Result<Q> {
    Q::deserialize(request).map_err(|error| Status::invalid_argument(error.to_string()))
}

async fn send<Q: Request<Response: Serialize> + DeserializeOwned>(
    channel: &Channel,
    request: &Value,
) -> tonic::Result<Value> {
    let response = read(channel, parse::<Q>(request)?, request["serializable"] == true).await?;
    Ok(json!(response))
}

async fn range_stream(channel: &Channel, request: &Value) -> tonic::Result<Value> {
    let encoded = parse::<RangeRequest>(request)?.encode_to_vec();
    let chunks = match channel.exchange("/etcdserverpb.KV/RangeStream", encoded, true).await {
        // Versions before 3.7 do not have it. And a compaction between two chunks may end even a read of the latest revision.
        Err(status) if matches!(status.code(), Code::Unimplemented | Code::OutOfRange) => {
            return send::<RangeRequest>(channel, request).await;
        }
        chunks => chunks?,
    };
    // To concatenate encoded messages is to merge them.
    let mut merged = Vec::new();
    for chunk in chunks {
        merged.extend(decode::<RangeStreamResponse>(&chunk)?.range_response);
    }
    Ok(json!(decode::<RangeResponse>(&merged)?))
}

/// Only the last request has an effect that clients can see. So its error is that of the whole operation.
async fn enable_auth(root: &Channel) -> tonic::Result<Value> {
    for user in USERS.into_iter().chain([ROOT]) {
        ensure(
            root,
            UserAddRequest { name: user.into(), password: PASSWORD.into() },
            "user name already exists",
        )
        .await?;
    }
    grant_role(root, ROOT.into(), ROOT.into(), None).await?;
    call_with_leader(root, AuthEnableRequest {}).await.map(|_| json!({}))
}

/// Here too, only the last request has an effect that clients can see.
async fn grant_role(
    root: &Channel,
    user: String,
    role: String,
    permission: Option<Permission>,
) -> tonic::Result<Value> {
    ensure(root, RoleAddRequest { name: role.clone() }, "role name already exists").await?;
    if permission.is_some() {
        call_with_leader(root, RoleGrantPermissionRequest { name: role.clone(), permission }).await?;
    }
    call_with_leader(root, UserGrantRoleRequest { user, role }).await.map(|_| json!({}))
}

/// Sends a request that an earlier attempt may have carried out. Then the error ends with `if_done`.
async fn ensure<Q: Request>(root: &Channel, request: Q, if_done: &str) -> tonic::Result<Value> {
    match call_with_leader(root, request).await {
        Err(status) if !innermost(&status).ends_with(if_done) => Err(status),
        _ => Ok(json!({})),
    }
}
