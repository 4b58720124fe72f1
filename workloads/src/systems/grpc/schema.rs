//! The methods of a server, and their messages as JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;

use bytes::Bytes;
use prost::Message;
use prost_reflect::prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorProto};
use prost_reflect::{DescriptorPool, DynamicMessage, MethodDescriptor, SerializeOptions};
use rafture_checker::sorting::SharedSort;

use super::any;

/// A hint lists at most this many methods.
const LISTED_MAX: usize = 12;
/// As a reader of the `.proto` file expects them. Without its default value, `term` would be missing in term 0.
pub(super) const AS_DECLARED: SerializeOptions = SerializeOptions::new()
    .use_proto_field_name(true)
    .skip_default_fields(false)
    .stringify_64_bit_integers(false);

/// The `syntax` of a file that is written in an edition of protobuf. Our library panics on it.
pub(super) const EDITIONS: &str = "editions";

/// By the names that their imports use.
pub(super) type Files = BTreeMap<String, FileDescriptorProto>;

/// Each method with its full name, `package.Service/Method`.
#[derive(Debug, Clone)]
pub(crate) struct Schema {
    methods: Vec<(String, MethodDescriptor)>,
    /// The files that are written in an edition, or need a type of such a file.
    left_out: Vec<String>,
}

pub(crate) struct Method(MethodDescriptor);

/// Whether a file comes with every compiler, as `google/protobuf/empty.proto` does.
pub(super) fn is_well_known(name: &str) -> bool {
    DescriptorPool::global().get_file_by_name(name).is_some()
}

impl Schema {
    /// Many files import others only for options, such as those of a gateway. So an import may be missing unless one of its types is used.
    pub(super) fn link(mut files: Files) -> Result<Schema, String> {
        files.retain(|name, _| !is_well_known(name));
        let editions = files.extract_if(.., |_, file| !["", "proto2", "proto3"].contains(&file.syntax()));
        let mut left_out = Vec::from_iter(editions.map(|(name, _)| name));
        let imports =
            BTreeMap::from_iter(files.iter().map(|(name, file)| (name.clone(), file.dependency.clone())));
        let (names, mut missing) = (BTreeSet::from_iter(files.keys().cloned()), BTreeSet::new());
        for file in files.values_mut() {
            missing
                .extend(file.dependency.extract_if(.., |name| !names.contains(name) && !is_well_known(name)));
            // These are positions in that list. A public import only makes more types visible.
            file.public_dependency = (0..file.dependency.len() as i32).collect();
            (file.weak_dependency, file.extension, file.options) = Default::default();
            remove_options(&mut file.message_type, &mut file.enum_type);
            for service in &mut file.service {
                service.options = None;
                service.method.iter_mut().for_each(|method| method.options = None);
            }
        }
        let mut pool = DescriptorPool::global();
        while !files.is_empty() {
            let has_imports = |file: &FileDescriptorProto| {
                file.dependency.iter().all(|name| pool.get_file_by_name(name).is_some())
            };
            let Some((name, file)) = files.extract_if(.., |_, file| has_imports(file)).next() else {
                return Err(format!(
                    "the imports of `{}` have a cycle",
                    Vec::from_iter(files.into_keys()).join("`, `")
                ));
            };
            let added = pool.add_file_descriptor_proto(file);
            if added.is_err() && imports[&name].iter().any(|import| left_out.contains(import)) {
                for other in files.values_mut() {
                    other.dependency.retain(|import| *import != name);
                    other.public_dependency.truncate(other.dependency.len());
                }
                left_out.push(name);
                continue;
            }
            added.map_err(|error| {
                let line = error.line().map(|line| format!(":{}", line + 1)).unwrap_or_default();
                let missing = Vec::from_iter(take(&mut missing)).join("`, `");
                let hint = if missing.is_empty() { missing } else { format!(" (hint: these imports were not found; list the file with that type in `proto`: `{missing}`)") };
                format!("{name}{line}: {error}{hint}")
            })?;
        }
        let methods = pool.services().flat_map(|service| Vec::from_iter(service.methods()));
        let methods =
            methods.map(|one| (format!("{}/{}", one.parent_service().full_name(), one.name()), one));
        Ok(Schema { methods: methods.collect(), left_out })
    }

    /// The package and the service may be left out of `name` if the rest is unique.
    pub(crate) fn method(&self, name: &str) -> Result<Method, String> {
        let name = name.trim_start_matches('/');
        let mut fitting = Vec::from_iter(self.methods.iter().filter(|(full, _)| full == name));
        if fitting.is_empty() {
            fitting.extend(
                self.methods.iter().filter(|(full, _)| {
                    full.strip_suffix(name).is_some_and(|rest| rest.ends_with(['.', '/']))
                }),
            );
        }
        let problem = match fitting[..] {
            [(_, method)] => return Ok(Method(method.clone())),
            [] if !self.left_out.is_empty() => {
                let files = self.left_out.join("`, `");
                return Err(format!(
                    "there is no method `{name}`; protobuf editions are not supported, so these files were left out: `{files}` (hint: list a copy in proto3 under `proto`)"
                ));
            }
            [] if self.methods.is_empty() => {
                return Err(format!("there is no method `{name}` (hint: no file of `proto` has a service)"));
            }
            [] => {
                fitting.extend(&self.methods);
                fitting.order_by_number(|(full, _)| {
                    name.split(['.', '/']).filter(|part| !full.contains(part)).count() as u64
                });
                "there is no method"
            }
            _ => "several services have the method",
        };
        let names = Vec::from_iter(fitting.iter().take(LISTED_MAX).map(|(full, _)| full.as_str())).join(", ");
        Err(format!(
            "{problem} `{name}` (hint: one of {names}{})",
            if fitting.len() > LISTED_MAX { ", …" } else { "" }
        ))
    }
}

impl Method {
    pub(super) fn path(&self) -> String {
        format!("/{}/{}", self.0.parent_service().full_name(), self.0.name())
    }

    pub(super) fn encode(&self, json: &str) -> Result<Vec<u8>, String> {
        let input = self.0.input();
        if json.trim().is_empty() {
            return Ok(Vec::new());
        }
        let mut text = serde_json::Deserializer::from_str(json);
        let message = DynamicMessage::deserialize(input.clone(), &mut text);
        message.and_then(|message| text.end().map(|()| message.encode_to_vec())).map_err(|error| {
            let fields =
                Vec::from_iter(input.fields().map(|field| format!("{}: {:?}", field.name(), field.kind())))
                    .join(", ");
            format!(
                "the `body` is no `{}`: {error} (hint: JSON with bytes in base64; the fields are {fields})",
                input.full_name()
            )
        })
    }

    /// The details of an error as JSON, from their header.
    pub(super) fn details(&self, header: &str) -> Option<String> {
        any::details(header, self.0.parent_pool())
    }

    /// The responses of a stream become a list.
    pub(super) fn decode(&self, messages: &[Bytes]) -> Result<String, String> {
        let wrong = |error: &dyn std::fmt::Display| {
            format!("the response is no `{}`: {error}", self.0.output().full_name())
        };
        let mut all = Vec::new();
        for bytes in messages {
            let message =
                DynamicMessage::decode(self.0.output(), &bytes[..]).map_err(|error| wrong(&error))?;
            all.push(any::to_json(message).map_err(|error| wrong(&error))?);
        }
        match all.len() {
            _ if self.0.is_server_streaming() => Ok(format!("[{}]", all.join(","))),
            1 => Ok(all.remove(0)),
            count => Err(wrong(&format!("it has {count} messages"))),
        }
    }
}

/// Leaves only protobuf's own options, such as `packed`. No other option changes the bytes of a message.
fn remove_options(messages: &mut [DescriptorProto], enums: &mut [EnumDescriptorProto]) {
    let mut lists = Vec::new();
    for message in messages {
        remove_options(&mut message.nested_type, &mut message.enum_type);
        (message.extension, message.extension_range) = Default::default();
        message.oneof_decl.iter_mut().for_each(|oneof| oneof.options = None);
        lists.extend(message.options.as_mut().map(|options| &mut options.uninterpreted_option));
        lists.extend(
            message
                .field
                .iter_mut()
                .filter_map(|field| Some(&mut field.options.as_mut()?.uninterpreted_option)),
        );
    }
    for one in enums {
        one.value.iter_mut().for_each(|value| value.options = None);
        lists.extend(one.options.as_mut().map(|options| &mut options.uninterpreted_option));
    }
    for options in lists {
        options.retain(|option| option.name.iter().all(|part| !part.is_extension));
    }
}
