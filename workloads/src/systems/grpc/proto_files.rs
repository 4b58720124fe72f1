//! Reads `.proto` files, and finds their imports without a list of folders to include.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use prost_reflect::prost_types::FileDescriptorProto;

use super::schema::{EDITIONS, Files, Schema, is_well_known};

const FILE_BYTES_MAX: u64 = 4 << 20;
/// The parser is recursive.
const NESTING_MAX: usize = 32;

impl Schema {
    /// The methods in these files and in their imports.
    pub(crate) fn read(paths: &[PathBuf]) -> Result<Schema, String> {
        let found = |path: &PathBuf| {
            path.canonicalize().map_err(|error| {
                format!(
                    "cannot read `{}`: {error} (hint: the files of `proto` are found beside the description)",
                    path.display()
                )
            })
        };
        let listed = paths.iter().map(found).collect::<Result<Vec<_>, _>>()?;
        let (mut waiting, mut files) = (listed.clone(), Files::new());
        while let Some(path) = waiting.pop() {
            // Two imports can have different names for one file, so its name is its path.
            let name = path.display().to_string();
            if files.contains_key(&name) {
                continue;
            }
            let text = text_of(&path).map_err(|error| format!("cannot read `{name}`: {error}"))?;
            if text.lines().any(|line| line.split('=').next().is_some_and(|key| key.trim_end() == "edition"))
            {
                files.insert(
                    name,
                    FileDescriptorProto { syntax: Some(EDITIONS.into()), ..Default::default() },
                );
                continue;
            }
            // Its debug form has the file and the line, unless the error is at the end of the file.
            let mut file = protox_parse::parse(&name, &text).map_err(|error| match error.span() {
                Some(_) => format!("{error:?}"),
                None => format!("{name}: {error}"),
            })?;
            let root = root(&file.dependency, &path, &listed);
            for import in file.dependency.iter_mut().filter(|import| !is_well_known(import)) {
                if let Some(other) = below(root, import, &path).or_else(|| find(import, &path, &listed)) {
                    *import = other.display().to_string();
                    waiting.push(other);
                }
            }
            files.insert(name, file);
        }
        Schema::link(files)
    }
}

/// The folder above a file that `protoc -I` would get: the nearest one below which most of its imports exist, or else are listed.
fn root<'p>(imports: &[String], from: &'p Path, listed: &[PathBuf]) -> &'p Path {
    let fit = |folder: &&Path| {
        let found = Vec::from_iter(imports.iter().filter_map(|import| below(folder, import, from)));
        std::cmp::Reverse((found.len(), found.iter().filter(|path| listed.contains(path)).count()))
    };
    from.ancestors().skip(1).min_by_key(fit).unwrap_or(from)
}

fn below(folder: &Path, import: &str, from: &Path) -> Option<PathBuf> {
    folder.join(import).canonicalize().ok().filter(|path| path != from && path.is_file())
}

/// An import is relative to some folder above. In a copy of the files, its first folders may be missing too.
fn find(import: &str, from: &Path, listed: &[PathBuf]) -> Option<PathBuf> {
    let mut ends = std::iter::successors(Some(import), |path| Some(path.split_once('/')?.1));
    ends.find_map(|end| {
        let near = from.ancestors().skip(1).filter_map(|folder| folder.join(end).canonicalize().ok());
        near.chain(listed.iter().filter(|path| path.ends_with(end)).cloned())
            .find(|path| path != from && path.is_file())
    })
}

fn text_of(path: &Path) -> Result<String, String> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
        .map_err(|error| error.to_string())?;
    // A comment can have any encoding.
    let text = rafture_types::text::decode(&bytes);
    let code = text.lines().flat_map(|line| line.split("//").next().unwrap_or_default().bytes());
    let mut depths = code.scan(0, |depth: &mut usize, byte| {
        *depth = (*depth + usize::from(byte == b'{')).saturating_sub(usize::from(byte == b'}'));
        Some(*depth)
    });
    if bytes.len() as u64 > FILE_BYTES_MAX {
        Err("it has more than 4 MiB".into())
    } else if text.contains('\0') {
        Err("it is binary, or UTF-16 without a byte order mark (hint: save the `.proto` file as UTF-8)"
            .into())
    } else if depths.any(|depth| depth > NESTING_MAX) {
        Err(format!("it has more than {NESTING_MAX} levels of nesting"))
    } else {
        Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SERVICE: &str = r#"syntax = "proto3"; package a.b;
        import "example.com/store/types/pair.proto"; import "google/api/annotations.proto"; import "google/protobuf/empty.proto";
        option (gateway.title) = "x";
        service Store { rpc Put(Pair) returns (Pair) { option (google.api.http) = { post: "/put" }; } rpc List(google.protobuf.Empty) returns (stream Pair); }
        service Other { rpc Put(Pair) returns (Pair); }"#;
    const TYPES: &str = "\u{feff}syntax = 'proto3';\r\nmessage Pair { bytes key = 1 [(x.y) = true]; uint64 last_index = 2; map<string, int32> tags = 3; optional bool is_set = 4; }";

    fn schema(types: &str) -> Result<Schema, String> {
        let folder = tempfile::tempdir().expect("a folder");
        for (part, name, text) in [("api", "store.proto", SERVICE), ("types", "pair.proto", types)] {
            let part = folder.path().join(part);
            std::fs::create_dir(&part).and_then(|()| std::fs::write(part.join(name), text)).expect("a file");
        }
        Schema::read(&[folder.path().join("api/store.proto")])
    }

    #[test]
    fn an_any_of_an_unknown_type_keeps_its_name_and_its_words() {
        use base64::Engine as _;
        use prost::Message;
        let types = "syntax = 'proto3'; import 'google/protobuf/any.proto'; message Pair { int32 term = 1; repeated google.protobuf.Any more = 3; }";
        let put = schema(types).expect("a schema").method("Store/Put").expect("a method");
        // `google.rpc.Status` has its details in the same field.
        let pair = |name: &str, value: Vec<u8>| {
            let any = prost_reflect::prost_types::Any { type_url: format!("t/{name}"), value };
            [vec![8, 7, 3 << 3 | 2], any.encode_length_delimited_to_vec()].concat()
        };
        let unknown = pair("x.Reason", "NOT_LEADER".to_owned().encode_to_vec());
        let list = r#"[{"@type":"t/x.Reason","value":"NOT_LEADER"}]"#;
        assert_eq!(put.decode(&[unknown.clone().into()]), Ok(format!(r#"{{"term":7,"more":{list}}}"#)));
        let nested = pair("Pair", unknown);
        for engine in [base64::prelude::BASE64_STANDARD, base64::prelude::BASE64_STANDARD_NO_PAD] {
            let expected = format!(r#"[{{"@type":"t/Pair","term":7,"more":{list}}}]"#);
            assert_eq!(put.details(&engine.encode(&nested)), Some(expected));
        }
        assert_eq!(put.details("no base64"), None);
    }

    #[test]
    fn messages_have_the_declared_names_their_defaults_and_whole_numbers() {
        let schema = schema(TYPES).expect("a schema");
        let [put, list] = ["Store/Put", "List"].map(|name| schema.method(name).expect(name));
        let bytes =
            put.encode(r#"{"lastIndex": 18446744073709551615, "tags": {"a": "1"}}"#).expect("a message");
        let expected = r#"{"key":"","last_index":18446744073709551615,"tags":{"a":1}}"#;
        assert_eq!(
            (put.path(), put.decode(&[bytes.clone().into()])),
            ("/a.b.Store/Put".into(), Ok(expected.into()))
        );
        assert_eq!(list.decode(&[bytes.into()]), Ok(format!("[{expected}]")));
        assert!(put.decode(&[]).is_err());
    }

    #[test]
    fn a_mistake_is_one_line_with_its_place() {
        let method = |name| schema(TYPES)?.method(name);
        let encode = |body| method("Store/Put")?.encode(body);
        for (error, expected) in [
            (schema("\nmessage Pair {").err(), "pair.proto"),
            (schema("\nmessage = 1").err(), "pair.proto:2:"),
            (schema("").err(), "store.proto:4: name 'Pair' is not defined"),
            (schema("import 'api/store.proto';").err(), "have a cycle"),
            (schema(&"message A {".repeat(9999)).err(), "levels of nesting"),
            (schema("s\0y\0").err(), "UTF-16"),
            (
                schema("edition = '2023';").and_then(|all| all.method("List")).err(),
                "editions are not supported",
            ),
            (method("Put").err(), "several services"),
            (method("Other/Get").err(), "one of a.b.Other/Put, "),
            (encode(r#"{"kye": ""}"#).err(), "the fields are key: bytes, last_index: uint64"),
            (encode("{} {}").err(), "trailing characters"),
        ] {
            let error = error.expect(expected);
            assert!(error.contains(expected) && !error.contains('\n'), "{error}");
        }
    }
}
