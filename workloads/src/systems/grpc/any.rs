//! Values of `google.protobuf.Any`: in responses, and as the details of a status. Their types may be unknown.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use prost::Message;
use prost_reflect::prost_types::Any;
use prost_reflect::{DescriptorPool, DynamicMessage, ReflectMessage, Value};

use super::schema::AS_DECLARED;

const ANY: &str = "google.protobuf.Any";
/// Our library takes the last part of a type URL for the type. So with this end, an unknown value is written as a string.
const AS_TEXT: &str = "/unknown/google.protobuf.StringValue";
/// The decoder has the same limit, but not across the bytes of an `Any`.
const DEPTH_MAX: usize = 100;

/// The field of `google.rpc.Status` that the other headers lack.
#[derive(Message)]
struct Status {
    #[prost(message, repeated, tag = "3")]
    details: Vec<Any>,
}

/// A message as JSON. An `Any` of an unknown type has its `@type`, and the readable parts of its bytes as `value`.
pub(super) fn to_json(mut message: DynamicMessage) -> Result<String, serde_json::Error> {
    replace_unknown(&mut message, 0);
    let mut json = serde_json::Serializer::new(Vec::new());
    message.serialize_with_options(&mut json, &AS_DECLARED)?;
    Ok(String::from_utf8_lossy(&json.into_inner()).replace(AS_TEXT, ""))
}

/// The details in the header `grpc-status-details-bin`, as a list in JSON.
pub(super) fn details(header: &str, types: &DescriptorPool) -> Option<String> {
    let status =
        Status::decode(&BASE64_STANDARD_NO_PAD.decode(header.trim_end_matches('=')).ok()?[..]).ok()?;
    let json = |detail: &Any| {
        to_json(DynamicMessage::decode(types.get_message_by_name(ANY)?, &detail.encode_to_vec()[..]).ok()?)
            .ok()
    };
    Some(format!("[{}]", status.details.iter().map(json).collect::<Option<Vec<_>>>()?.join(",")))
}

fn replace_unknown(message: &mut DynamicMessage, depth: usize) {
    let descriptor = message.descriptor();
    if descriptor.full_name() != ANY {
        return message.fields_mut().for_each(|(_, value)| replace_in(value, depth + 1));
    }
    let Ok(Any { mut type_url, value }) = message.transcode_to() else { return };
    let known = descriptor.parent_pool().get_message_by_name(type_url.rsplit_once('/').unwrap_or_default().1);
    let value =
        match known.filter(|_| depth < DEPTH_MAX).map(|known| DynamicMessage::decode(known, &value[..])) {
            Some(Ok(mut inner)) => {
                replace_unknown(&mut inner, depth + 1);
                inner.encode_to_vec()
            }
            _ => {
                type_url += AS_TEXT;
                let words = value.split(|byte| !byte.is_ascii_graphic()).filter(|word| !word.is_empty());
                Vec::from_iter(words.map(String::from_utf8_lossy)).join(" ").encode_to_vec()
            }
        };
    message.set_field_by_name("type_url", Value::String(type_url));
    message.set_field_by_name("value", Value::Bytes(value.into()));
}

fn replace_in(value: &mut Value, depth: usize) {
    match value {
        Value::Message(message) => replace_unknown(message, depth),
        Value::List(all) => all.iter_mut().for_each(|one| replace_in(one, depth)),
        Value::Map(all) => all.values_mut().for_each(|one| replace_in(one, depth)),
        _ => {}
    }
}
