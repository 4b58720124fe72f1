//! The types of a server's gRPC messages. They are read only for a run: a night makes thousands of plans.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};

use super::{Clients, Plan};
use crate::systems::described::file::Speaks;
use crate::systems::grpc::Schema;

#[derive(Debug, Default)]
pub(super) struct Schemas {
    of_files: OnceLock<Result<Schema, String>>,
    by_port: Mutex<BTreeMap<String, Arc<OnceLock<Schema>>>>,
}

impl Plan {
    pub(crate) fn speaks_grpc(&self) -> bool {
        self.file.client == Some(Speaks::Grpc)
    }

    /// An error if the files of `proto` cannot be read, or lack a method that the description calls.
    pub(crate) fn check_calls(&self) -> Result<(), String> {
        let Some(schema) = self.schema_of_files()? else { return Ok(()) };
        let mut calls = Vec::from_iter(self.file.probes().flat_map(|(_, probe)| probe.calls()));
        if let Clients::Http(requests) = &self.clients
            && self.speaks_grpc()
        {
            calls.extend(
                requests.values().flat_map(|request| request.local_path.iter().chain([&request.path])),
            );
        }
        calls
            .into_iter()
            .filter(|call| !call.contains('{'))
            .try_for_each(|call| schema.method(call).map(drop))
    }

    /// Without `proto`, it is empty until a client has asked the server.
    pub(crate) fn schema(&self, port: &str) -> Arc<OnceLock<Schema>> {
        let new = || {
            Arc::new(self.schema_of_files().ok().flatten().cloned().map(OnceLock::from).unwrap_or_default())
        };
        Arc::clone(
            self.schemas
                .by_port
                .lock()
                .expect("no panic with the lock")
                .entry(port.into())
                .or_insert_with(new),
        )
    }

    fn schema_of_files(&self) -> Result<Option<&Schema>, String> {
        let read = || self.schemas.of_files.get_or_init(|| Schema::read(&self.file.proto)).as_ref();
        (!self.file.proto.is_empty()).then(read).transpose().map_err(Clone::clone)
    }
}
