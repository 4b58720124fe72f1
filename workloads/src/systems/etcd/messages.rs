//! The messages of etcd's v3 interface that its client needs, with the field numbers of `rpc.proto`. Other fields are
//! ignored in responses, and have their default in requests.
//!
//! The workloads `revisions` and `kubernetes` have these messages in their histories. So their requests can be read from JSON, and
//! their responses can be written as JSON.

use prost::Message;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A request, with its gRPC path and the type of its response.
pub(super) trait Request: Message + Clone + 'static {
    type Response: Message + Default + 'static;
    const PATH: &'static str;
}

/// Declares messages. A field is `TAG NAME: TYPE = [ITS ENCODING]`. The first two lists have attributes for each message and each field.
macro_rules! messages {
    (@one [$($of_message:tt)*] $of_field:tt [$($note:tt)*] $name:ident {
        $($(#[$attribute:meta])* $tag:literal $field:ident: $type:ty = [$($encoding:tt)+]),* $(,)?
    }) => {
        $($note)*
        #[derive(Clone, PartialEq, Message)]
        $($of_message)*
        pub(super) struct $name {
            $($(#[$attribute])* #$of_field #[prost($($encoding)+, tag = $tag)] pub(super) $field: $type,)*
        }
    };
    ($of_message:tt $of_field:tt $($(#[$note:meta])* $name:ident $fields:tt)+) => {
        $(messages!(@one $of_message $of_field [$(#[$note])*] $name $fields);)+
    };
}

messages! {
    [#[derive(Deserialize)]] [serde(default)]

    RangeRequest {
        1 key: String = [string],
        2 range_end: String = [string],
        3 limit: i64 = [int64],
        4 revision: i64 = [int64],
        5 sort_order: i32 = [int32],
        6 sort_target: i32 = [int32],
        7 serializable: bool = [bool],
        8 keys_only: bool = [bool],
        9 count_only: bool = [bool],
        10 min_mod_revision: i64 = [int64],
        11 max_mod_revision: i64 = [int64],
        12 min_create_revision: i64 = [int64],
        13 max_create_revision: i64 = [int64],
    }
    PutRequest {
        1 key: String = [string],
        #[serde(deserialize_with = "padded")]
        2 value: Vec<u8> = [bytes = "vec"],
        /// The key is deleted together with this lease; 0 for none.
        3 lease: i64 = [int64],
        4 prev_kv: bool = [bool],
        5 ignore_value: bool = [bool],
        6 ignore_lease: bool = [bool],
    }
    DeleteRangeRequest { 1 key: String = [string], 2 range_end: String = [string], 3 prev_kv: bool = [bool] }
    /// A condition of a transaction. The default `result` is equality.
    Compare {
        1 result: i32 = [int32],
        2 target: i32 = [int32],
        3 key: String = [string],
        4 version: i64 = [int64],
        5 create_revision: i64 = [int64],
        /// Servers that only imitate etcd need it on the wire even if it is 0.
        6 mod_revision: Option<i64> = [int64, optional],
        #[serde(deserialize_with = "padded")]
        7 value: Vec<u8> = [bytes = "vec"],
        8 lease: i64 = [int64],
        64 range_end: String = [string],
    }
    RequestOp {
        1 request_range: Option<RangeRequest> = [message, optional],
        2 request_put: Option<PutRequest> = [message, optional],
        3 request_delete_range: Option<DeleteRangeRequest> = [message, optional],
        4 request_txn: Option<TxnRequest> = [message, optional],
    }
    TxnRequest {
        1 compare: Vec<Compare> = [message, repeated],
        2 success: Vec<RequestOp> = [message, repeated],
        3 failure: Vec<RequestOp> = [message, repeated],
    }
    CompactionRequest { 1 revision: i64 = [int64], 2 physical: bool = [bool] }
    /// The time to live is in seconds.
    LeaseGrantRequest { 1 ttl: i64 = [int64], 2 id: i64 = [int64] }
    LeaseRevokeRequest { 1 id: i64 = [int64] }
    WatchRequest {
        1 create_request: Option<WatchCreateRequest> = [message, optional],
        2 cancel_request: Option<WatchCancelRequest> = [message, optional],
        3 progress_request: Option<WatchProgressRequest> = [message, optional],
    }
    WatchCreateRequest {
        1 key: String = [string],
        2 range_end: String = [string],
        /// The first revision whose change is sent.
        3 start_revision: i64 = [int64],
        4 progress_notify: bool = [bool],
        5 filters: Vec<i32> = [int32, repeated],
        6 prev_kv: bool = [bool],
    }
    WatchCancelRequest { 1 watch_id: i64 = [int64] }
    WatchProgressRequest {}
}

impl WatchRequest {
    pub(super) fn create(key: &str, start_revision: i64) -> WatchRequest {
        let create = WatchCreateRequest { key: key.into(), start_revision, ..WatchCreateRequest::default() };
        WatchRequest { create_request: Some(create), ..WatchRequest::default() }
    }
}

impl Compare {
    /// Values of `target`.
    pub(super) const MOD_REVISION: i32 = 2;
    pub(super) const VALUE: i32 = 3;
}

messages! {
    [#[derive(Serialize)]] [serde(skip_serializing_if = "is_default")]

    /// A part of every response: which member sent it, and in which term.
    ResponseHeader {
        #[serde(skip)]
        2 member_id: u64 = [uint64],
        3 revision: i64 = [int64],
        /// The term of the last entry that the member has applied.
        #[serde(skip)]
        4 raft_term: u64 = [uint64],
    }
    /// Any response of which only the header matters.
    HeaderResponse { 1 header: Option<ResponseHeader> = [message, optional] }
    RangeResponse {
        1 header: Option<ResponseHeader> = [message, optional],
        2 kvs: Vec<KeyValue> = [message, repeated],
        3 more: bool = [bool],
        4 count: i64 = [int64],
    }
    PutResponse {
        1 header: Option<ResponseHeader> = [message, optional],
        2 prev_kv: Option<KeyValue> = [message, optional],
    }
    DeleteRangeResponse {
        1 header: Option<ResponseHeader> = [message, optional],
        2 deleted: i64 = [int64],
        3 prev_kvs: Vec<KeyValue> = [message, repeated],
    }
    ResponseOp {
        1 response_range: Option<RangeResponse> = [message, optional],
        2 response_put: Option<PutResponse> = [message, optional],
        3 response_delete_range: Option<DeleteRangeResponse> = [message, optional],
        4 response_txn: Option<TxnResponse> = [message, optional],
    }
    TxnResponse {
        1 header: Option<ResponseHeader> = [message, optional],
        2 succeeded: bool = [bool],
        /// One for each request that was carried out, in order.
        3 responses: Vec<ResponseOp> = [message, repeated],
    }
    WatchResponse {
        1 header: Option<ResponseHeader> = [message, optional],
        2 watch_id: i64 = [int64],
        3 created: bool = [bool],
        4 canceled: bool = [bool],
        5 compact_revision: i64 = [int64],
        6 cancel_reason: String = [string],
        11 events: Vec<WatchEvent> = [message, repeated],
    }
    WatchEvent {
        /// 0 for a put, 1 for a delete.
        #[serde(rename = "type")]
        1 kind: i32 = [int32],
        2 kv: Option<KeyValue> = [message, optional],
        3 prev_kv: Option<KeyValue> = [message, optional],
    }
}

messages! {
    [] [doc = "A field of `rpc.proto`."]

    KeyValue {
        1 key: Vec<u8> = [bytes = "vec"],
        2 create_revision: i64 = [int64],
        /// The revision of the latest change of the key. It grows with every change in the cluster.
        3 mod_revision: i64 = [int64],
        4 version: i64 = [int64],
        5 value: Vec<u8> = [bytes = "vec"],
        6 lease: i64 = [int64],
    }
    /// A chunk of an encoded [`RangeResponse`].
    RangeStreamResponse { 1 range_response: Vec<u8> = [bytes = "vec"] }
    StatusRequest {}
    StatusResponse {
        1 header: Option<ResponseHeader> = [message, optional],
        /// The member id of the leader; 0 if the node knows no leader.
        4 leader: u64 = [uint64],
        /// The commit index.
        5 raft_index: u64 = [uint64],
        7 raft_applied_index: u64 = [uint64],
    }
    /// It names the last revision that the hash covers.
    HashKvRequest { 1 revision: i64 = [int64] }
    /// The compact revision is -1 if nothing was compacted.
    HashKvResponse { 2 hash: u32 = [uint32], 3 compact_revision: i64 = [int64] }
    DefragmentRequest {}
    MemberListRequest {}
    MemberListResponse { 2 members: Vec<Member> = [message, repeated] }
    Member { 1 id: u64 = [uint64], 2 name: String = [string], 3 peer_urls: Vec<String> = [string, repeated] }
    MemberAddRequest { 1 peer_urls: Vec<String> = [string, repeated] }
    MemberRemoveRequest { 1 id: u64 = [uint64] }
    MoveLeaderRequest { 1 target: u64 = [uint64] }
    LeaseKeepAliveRequest { 1 id: i64 = [int64] }
    /// It has the new time to live; 0 if the lease does not exist.
    LeaseKeepAliveResponse { 3 ttl: i64 = [int64] }
    AuthEnableRequest {}
    AuthenticateRequest { 1 name: String = [string], 2 password: String = [string] }
    AuthenticateResponse { 2 token: String = [string] }
    UserAddRequest { 1 name: String = [string], 2 password: String = [string] }
    UserGrantRoleRequest { 1 user: String = [string], 2 role: String = [string] }
    RoleAddRequest { 1 name: String = [string] }
    RoleDeleteRequest { 1 role: String = [string] }
    RoleGrantPermissionRequest { 1 name: String = [string], 2 permission: Option<Permission> = [message, optional] }
    Permission { 1 kind: i32 = [int32], 2 key: String = [string], 3 range_end: String = [string] }
}

macro_rules! requests {
    ($($request:ident -> $response:ident: $path:literal,)+) => {
        $(impl Request for $request {
            type Response = $response;
            const PATH: &'static str = concat!("/etcdserverpb.", $path);
        })+
    };
}

requests! {
    RangeRequest -> RangeResponse: "KV/Range",
    PutRequest -> PutResponse: "KV/Put",
    DeleteRangeRequest -> DeleteRangeResponse: "KV/DeleteRange",
    TxnRequest -> TxnResponse: "KV/Txn",
    CompactionRequest -> HeaderResponse: "KV/Compact",
    LeaseGrantRequest -> HeaderResponse: "Lease/LeaseGrant",
    LeaseRevokeRequest -> HeaderResponse: "Lease/LeaseRevoke",
    LeaseKeepAliveRequest -> LeaseKeepAliveResponse: "Lease/LeaseKeepAlive",
    WatchRequest -> WatchResponse: "Watch/Watch",
    StatusRequest -> StatusResponse: "Maintenance/Status",
    HashKvRequest -> HashKvResponse: "Maintenance/HashKV",
    DefragmentRequest -> HeaderResponse: "Maintenance/Defragment",
    MoveLeaderRequest -> HeaderResponse: "Maintenance/MoveLeader",
    MemberListRequest -> MemberListResponse: "Cluster/MemberList",
    MemberAddRequest -> HeaderResponse: "Cluster/MemberAdd",
    MemberRemoveRequest -> HeaderResponse: "Cluster/MemberRemove",
    AuthEnableRequest -> HeaderResponse: "Auth/AuthEnable",
    AuthenticateRequest -> AuthenticateResponse: "Auth/Authenticate",
    UserAddRequest -> HeaderResponse: "Auth/UserAdd",
    UserGrantRoleRequest -> HeaderResponse: "Auth/UserGrantRole",
    RoleAddRequest -> HeaderResponse: "Auth/RoleAdd",
    RoleDeleteRequest -> HeaderResponse: "Auth/RoleDelete",
    RoleGrantPermissionRequest -> HeaderResponse: "Auth/RoleGrantPermission",
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Large values would fill a history. So `17003+1000` stands for `17003` and 1,000 dots. Both signs sort before the digits, so the
/// order of values is the same in both forms.
fn padded<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    let text = String::deserialize(deserializer)?;
    let long = text
        .split_once('+')
        .and_then(|(value, dots)| Some(value.to_owned() + &".".repeat(dots.parse().ok()?)));
    Ok(long.unwrap_or(text).into())
}

/// A history has millions of these, so they are lists.
impl Serialize for KeyValue {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let dots = self.value.iter().rev().take_while(|&&byte| byte == b'.').count();
        let short = String::from_utf8_lossy(&self.value[..self.value.len() - dots]);
        let value = if dots == 0 { short } else { format!("{short}+{dots}").into() };
        (
            String::from_utf8_lossy(&self.key),
            value,
            self.mod_revision,
            self.create_revision,
            self.version,
            self.lease,
        )
            .serialize(serializer)
    }
}
