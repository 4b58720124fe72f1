//! Asks a server for its `.proto` files. The messages have the fields of `grpc/reflection/v1/reflection.proto` that we need.

use std::collections::BTreeSet;

use http::StatusCode;
use prost::Message;
use prost_reflect::prost_types::FileDescriptorProto;
use tonic::Code;

use super::schema::{Files, Schema, is_well_known};
use super::{GrpcClient, Headers};

/// Both have the same messages. Python and older servers have only the second.
const VERSIONS: [&str; 2] = ["v1", "v1alpha"];

/// It has one of its fields.
#[derive(Message)]
struct Question {
    #[prost(string, tag = "3")]
    file_by_filename: String,
    #[prost(string, tag = "4")]
    file_containing_symbol: String,
    #[prost(string, tag = "7")]
    list_services: String,
}

#[derive(Message)]
struct Reply {
    #[prost(message, required, tag = "4")]
    files: Encoded,
    #[prost(message, required, tag = "6")]
    services: Encoded,
}

/// A list of messages.
#[derive(Message)]
struct Encoded {
    #[prost(bytes = "vec", repeated, tag = "1")]
    all: Vec<Vec<u8>>,
}

#[derive(Message)]
struct Service {
    #[prost(string, tag = "1")]
    name: String,
}

impl GrpcClient {
    pub(super) async fn reflect(&mut self) -> Result<Schema, String> {
        for version in VERSIONS {
            if let Some(reply) =
                self.ask(version, Question { list_services: "*".into(), ..Question::default() }).await?
            {
                return Schema::link(self.files(version, reply.services).await?);
            }
        }
        Err("the server has no reflection service (hint: list its files, as in proto = [\"store.proto\"])"
            .into())
    }

    async fn files(&mut self, version: &str, services: Encoded) -> Result<Files, String> {
        let (mut files, mut questions, mut imports) = (Files::new(), Vec::new(), BTreeSet::new());
        for service in services.all {
            let Service { name } = decode(&service)?;
            if !name.starts_with("grpc.reflection.") {
                questions.push(Question { file_containing_symbol: name, ..Question::default() });
            }
        }
        while let Some(question) = questions.pop() {
            // Some servers send the imports with a file. Others lack those that only define options.
            if files.contains_key(&question.file_by_filename) {
                continue;
            }
            for file in self.ask(version, question).await?.unwrap_or_default().files.all {
                let file: FileDescriptorProto = decode(&file)?;
                let new = file
                    .dependency
                    .iter()
                    .filter(|name| !is_well_known(name) && imports.insert((*name).clone()));
                questions.extend(
                    new.map(|name| Question { file_by_filename: name.clone(), ..Question::default() }),
                );
                files.insert(file.name().to_owned(), file);
            }
        }
        Ok(files)
    }

    /// `None` if the server does not have this version, or this file.
    async fn ask(&mut self, version: &str, question: Question) -> Result<Option<Reply>, String> {
        let path = format!("/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo");
        let answer = self.exchange(&path, question.encode_to_vec(), Headers::new()).await?;
        // Some servers leave unknown paths to their web framework.
        if answer.http_status == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        let (code, message) = answer.status()?;
        match (code, answer.messages(&self.endpoint.limits)?.first()) {
            (Code::Unimplemented | Code::NotFound, _) => Ok(None),
            (_, Some(reply)) => decode(reply).map(Some),
            (_, None) => Err(format!(
                "the reflection service has answered `{message}` (hint: `proto` can list the files)"
            )),
        }
    }
}

fn decode<M: Message + Default>(bytes: &[u8]) -> Result<M, String> {
    M::decode(bytes).map_err(|error| format!("cannot read an answer of the reflection service: {error}"))
}
