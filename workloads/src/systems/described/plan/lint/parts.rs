//! The mistakes that `[kinds]` and `[groups]` can have.

use super::super::Leader;
use super::super::launch::variable;
use super::Lint;
use super::names::is_word;
use crate::systems::described::file::Description;
use crate::systems::described::file::expression::Expression;
use crate::systems::described::file::kinds::Kind;
use crate::systems::described::file::status::{KEYS_OF_GROUPS, StatusDescription};
use crate::systems::described::groups::{OF_KEY, OF_SERVES, key_variables};

/// These would give a placeholder or a scope that exists already.
const TAKEN: [&str; 4] = ["other", "package", "rafture", "first"];

impl Lint<'_> {
    /// Keys that cannot work.
    pub(super) fn parts(&mut self, file: &Description, leader: &Leader) {
        for key in KEYS_OF_GROUPS {
            self.note(
                &["status", key],
                "is a key of groups (hint: write `[groups.NAME]` instead of `[status]`)",
            );
        }
        if !file.has_parts() {
            return;
        }
        let table = if file.kinds.0.is_empty() { "groups" } else { "kinds" };
        self.note(
            &["status"],
            &format!("does not work with `[{table}]` (hint: write `[groups.NAME]` instead)"),
        );
        if matches!(leader, Leader::Page(_)) {
            self.note(
                &["leader"],
                &format!("does not work with `[{table}]` (hint: `role` in `[groups.NAME]`)"),
            );
        }
        if file.texts().any(|text| text.contains("{trace-file}")) {
            self.note(&[table], "does not work with `{trace-file}`, because a trace is about one group of all nodes (hint: remove it)");
        }
        if !file.kinds.0.is_empty() {
            self.note(
                &["start", "founders"],
                "does not work with `[kinds]` (hint: words with `if = \"number == 1\"`)",
            );
            if file.setups().all(|setup| !setup.has_clients) {
                self.note(&["kinds"], "has no kind for clients (hint: remove one `clients = false`)");
            } else if file.sizes.is_empty() {
                self.note(&["kinds"], "has far too many nodes (hint: a lower `count`)");
            } else if let Some(size) =
                file.cluster_sizes.iter().find(|size| file.sizes.iter().all(|one| one.0 != **size))
            {
                self.note(
                    &["cluster-sizes"],
                    &format!("has {size}, which is no sum of the counts of the kinds (hint: remove it)"),
                );
            }
        }
        for (setup, (name, kind)) in file.setups().zip(&file.kinds.0) {
            if !is_word(name) || TAKEN.contains(&&**name) {
                self.note(
                    &["kinds", name],
                    "cannot have this name (hint: another one, of letters, digits and `-`)",
                );
            } else if setup.program().is_none() {
                self.note(
                    &["kinds", name],
                    "has no command that begins with a program (hint: `command` here, or in `[node]`)",
                );
            } else if setup.before_node.iter().any(|step| step.command.is_empty()) {
                self.note(&["kinds", name, "before-node"], "has an empty command");
            }
            self.package(name, kind);
            // A value of another kind would stay in the text as it is.
            let words =
                setup.command.iter().filter(|words| words.condition.is_none()).flat_map(|words| &words.then);
            let texts = Vec::from_iter(words.chain(setup.environment.values()).chain(setup.files.values()));
            let mut lacking = file
                .kinds
                .0
                .iter()
                .flat_map(|(_, other)| other.values.keys())
                .filter(|one| !kind.values.contains_key(*one));
            if let Some(value) =
                lacking.find(|value| texts.iter().any(|text| text.contains(&format!("{{{value}}}"))))
            {
                self.note(
                    &["kinds", name],
                    &format!(
                        "is started with `{{{value}}}`, and has no such value (hint: add `values.{value}`)"
                    ),
                );
            }
        }
        for (place, (name, table)) in file.groups.0.iter().enumerate() {
            self.group(file, place, name, table);
        }
    }

    fn package(&mut self, name: &str, kind: &Kind) {
        let path = ["kinds", name, "version"];
        match (&kind.package, &kind.version) {
            (None, _) => self.note(&path, "needs `package` in the same kind (hint: add it)"),
            (Some(recipe), Some(version)) => {
                recipe
                    .check_version(version)
                    .unwrap_or_else(|error| self.note(&path, &format!("is wrong: {error}")));
            }
            (Some(_), None) => {}
        }
    }

    fn group(&mut self, file: &Description, place: usize, name: &str, table: &StatusDescription) {
        let kinds = Vec::from_iter(file.setups().map(|setup| setup.name));
        let is_own_kind = table.each.is_none() && kinds[file.kind_of_table(place)] == name;
        if !is_word(name) || TAKEN.contains(&name) {
            self.note(
                &["groups", name],
                "cannot have this name (hint: another one, of letters, digits and `-`)",
            );
        } else if !file.kinds.0.is_empty() && kinds.contains(&name) && !is_own_kind {
            self.note(
                &["groups", name],
                "has the name of a kind, so a fault could mean both (hint: another name)",
            );
        }
        match &table.kind {
            Some(_) if file.kinds.0.is_empty() => {
                self.note(&["groups", name, "kind"], "needs `[kinds]` (hint: remove it)");
            }
            Some(kind) if !kinds.contains(&&**kind) => {
                self.note(
                    &["groups", name, "kind"],
                    &format!("names the unknown kind `{kind}` (hint: one of {})", kinds.join(", ")),
                );
            }
            None if kinds.len() > 1 => {
                self.note(
                    &["groups", name],
                    &format!("does not say which nodes to ask (hint: kind = \"{}\")", kinds[0]),
                );
            }
            _ => {}
        }
        if table.each.is_none() {
            for key in ["id", "of-key"] {
                self.note(&["groups", name, key], "needs several groups (hint: add `each`, or remove it)");
            }
        } else if file.data_table() != Some(place) {
            self.note(
                &["groups", name, "of-key"],
                "is in an earlier table too, but a key has one group (hint: remove one)",
            );
        }
        let of_key = table.of_key.iter().map(|one| {
            one.check_variables(&OF_KEY)?;
            one.value(&key_variables(file, "k0")).map(drop).map_err(|error| {
                format!("{error} (hint: `key` is a text such as `k3`, and `key_number` is 3)")
            })
        });
        for error in of_key.filter_map(Result::err) {
            self.note(&["groups", name, "of-key"], &format!("is wrong: {error}"));
        }
        let tables = Vec::from_iter(file.groups.0.iter().map(|(name, _)| name.as_str()));
        let serves = table.serves.iter().map(|serves| {
            serves.check_variables(&OF_SERVES)?;
            [("up", &kinds), ("nodes", &kinds), ("leaders", &tables)]
                .into_iter()
                .try_for_each(|(map, names)| check_fields(serves, map, names))
        });
        for error in serves.filter_map(Result::err) {
            self.note(&["groups", name, "serves"], &format!("is wrong: {error}"));
        }
    }

    /// Keys without effect.
    pub(super) fn unused_in_parts(&mut self, file: &Description) {
        if file.groups.0.iter().any(|(_, table)| table.each.is_some()) {
            let why = ": with `each`, a node may have no copy of a key";
            let requests = file.http.keys().flat_map(|f| {
                ["local-path", "local-call", "local-body"].map(|key| vec![file.table(), f, key])
            });
            for path in requests.chain([vec!["local-exec"], vec!["resp", "local-reads"]]) {
                self.needless(&path, why);
            }
        }
    }
}

/// An error if an expression names a field of `map` that is none of `names`.
fn check_fields(expression: &Expression, map: &str, names: &[&str]) -> Result<(), String> {
    let known = Vec::from_iter(names.iter().map(|name| variable(name)));
    let unknown = expression.fields_of(map).into_iter().flatten().find(|field| !known.contains(field));
    let hint = Vec::from_iter(known.iter().map(|name| format!("{map}.{name}"))).join(", ");
    unknown.map_or(Ok(()), |field| Err(format!("there is no `{map}.{field}` (hint: one of {hint})")))
}
