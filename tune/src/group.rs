//! `--group`: which part of a cluster with kinds or groups is tuned.

use rafture_workloads::systems::System;
use rafture_workloads::systems::described::groups::Outline;

use crate::error::{Error, require};

/// One table of `[groups]`.
#[derive(Debug, Clone)]
pub(crate) struct Tuned {
    pub(crate) table: String,
    /// The size of a real cluster.
    pub(crate) nodes: usize,
    /// The size of a simulated group.
    pub(crate) members: usize,
}

impl Tuned {
    /// `None` for a system that is one group of equal nodes.
    pub(crate) fn of(
        system: &dyn System,
        asked: Option<&str>,
        nodes: usize,
        is_simulated: bool,
    ) -> Result<Option<Tuned>, Error> {
        let (outline, name) = (Outline::of(system, nodes), system.name());
        require(
            asked.is_none() || !outline.tables.is_empty(),
            &format!("`{name}` has no `[groups]` (hint: omit --group)"),
        )?;
        if !outline.has_parts() {
            return Ok(None);
        }
        require(
            !outline.tables.is_empty(),
            &format!("`{name}` has kinds of nodes, and no leader is known (hint: add `[groups.NAME]`)"),
        )?;
        let Some(place) = outline.tables.iter().position(|table| Some(&**table) == asked) else {
            let hint = outline.tables.join(", or --group ");
            return Err(Error::Argument(format!("name a group of `{name}` to tune (hint: --group {hint})")));
        };
        if let Some(why) = system.described().and_then(|one| one.missing_connection(nodes)) {
            return Err(Error::Argument(why));
        }
        let (table, members) = (outline.tables[place].clone(), outline.raft_members[place]);
        require(
            members.is_some() || !is_simulated,
            &format!("the group `{table}` does not run Raft, so it cannot be simulated (hint: --real)"),
        )?;
        Ok(Some(Tuned { table, nodes, members: members.unwrap_or(nodes) }))
    }
}
