//! The mistakes that `[workloads]` can have.

use std::collections::BTreeSet;

use super::Lint;
use super::names::is_word;
use crate::systems::described::file::expression::Expression;
use crate::systems::described::file::workload::{Action, Rule, WorkloadDescription};
use crate::systems::described::file::{Description, Speaks};
use crate::systems::described::own::{self, OF_DRAW, OF_RESULT, OF_RULE};
use crate::systems::outcome::excerpt;

const OPERATIONS_MAX: usize = 5000;
const BAD_NAME: &str = "cannot have this name (hint: letters, digits and `-`)";

impl Lint<'_> {
    /// Keys that cannot work.
    pub(super) fn workloads(&mut self, file: &Description) {
        if !matches!(file.client, Some(Speaks::Http | Speaks::Grpc | Speaks::Resp | Speaks::Exec)) {
            return self.note(&["workloads"], "needs another `client` (hint: http, grpc, resp or exec)");
        }
        for (name, workload) in &file.workloads.0 {
            let path = ["workloads", name];
            let WorkloadDescription { operations, rules, model, check, .. } = workload;
            if !is_word(name) {
                self.note(&path, BAD_NAME);
            } else if own::is_taken(name) {
                self.note(&path, &format!("has the name of a built-in workload (hint: `my-{name}`)"));
            } else if rules.0.is_empty() && model.is_none() && check.is_none() {
                self.note(&path, "has nothing that judges it (hint: add `rules`, `model` or `check`)");
            }
            for (key, program) in [("model", model), ("check", check)] {
                let Some(program) = program.as_ref().filter(|program| program.command.is_empty()) else {
                    continue;
                };
                if !program.name.contains(['/', '.']) && (key == "check" || program.built_in().is_none()) {
                    let other = if key == "model" {
                        "; `rafture check --help` lists the built-in models"
                    } else {
                        ""
                    };
                    self.note(
                        &["workloads", name, key],
                        &format!("names no file (hint: \"./{}\"{other})", program.name),
                    );
                }
            }
            for (key, count) in [("operations", operations.0.len()), ("rules", rules.0.len())] {
                if count > OPERATIONS_MAX {
                    let problem = format!(
                        "has more than {OPERATIONS_MAX} entries, which is the limit (hint: `value` can vary one operation)"
                    );
                    return self.note(&["workloads", name, key], &problem);
                }
            }
            let before = self.count();
            let kept = operations.0.iter().flat_map(|(_, action)| action.keep.keys());
            let kept = Vec::from_iter(BTreeSet::from_iter(kept.map(String::as_str)));
            for (f, action) in &operations.0 {
                self.action(file, &kept, &["workloads", name, "operations", f], action);
            }
            if self.count() == before && !own::is_drawn_first(workload) {
                let hint = "a new client remembers nothing; test that with `NAME is not defined`";
                self.note(
                    &["workloads", name, "operations"],
                    &format!("has none that can be first (hint: {hint})"),
                );
            }
            let names = BTreeSet::from_iter(operations.0.iter().map(|(f, _)| f.as_str()));
            for (own, rule) in &rules.0 {
                self.rule(&names, &["workloads", name, "rules", own], rule);
            }
        }
    }

    fn action(&mut self, file: &Description, kept: &[&str], path: &[&str; 4], action: &Action) {
        let (f, table, below) = (path[3], file.table(), |key| [&path[..], &[key]].concat());
        match file.client {
            _ if !is_word(f) => self.note(path, BAD_NAME),
            Some(Speaks::Resp) if action.resp.is_empty() => {
                self.note(path, "has no command (hint: resp = [\"GET\", \"{key}\"])");
            }
            Some(Speaks::Resp) => {}
            Some(Speaks::Http | Speaks::Grpc) if !file.http.contains_key(f) => {
                self.note(path, &format!("has no request (hint: add `[{table}.{f}]`)"));
            }
            _ => self.note(&below("resp"), "needs `client = \"resp\"` (hint: remove it)"),
        }
        let kinds = Vec::from_iter(file.kinds.0.iter().map(|(name, _)| name.as_str()));
        if action.kind.as_deref().is_some_and(|kind| !kinds.contains(&kind)) {
            let hint = if kinds.is_empty() { "remove it, or add `[kinds]`".into() } else { kinds.join(", ") };
            self.note(&below("kind"), &format!("names no kind of nodes (hint: {hint})"));
        }
        if action.weight == 0 && !action.is_final {
            self.note(
                &below("weight"),
                "is 0, so nobody sends it (hint: add `final = true`, or remove the operation)",
            );
        }
        let (of_draw, of_keep) = ([&OF_DRAW[..], kept].concat(), [&OF_RESULT[..], kept].concat());
        self.expression(&below("if"), &action.condition, &of_draw);
        self.expression(
            &below("value"),
            &action.value,
            if action.is_final { &OF_DRAW[..2] } else { &of_draw },
        );
        self.expression(&below("declined"), &action.declined, &OF_RESULT[..4]);
        for (name, value) in &action.keep {
            let path = [&path[..], &["keep", name]].concat();
            if !is_word(name)
                || name.contains('-')
                || OF_DRAW.iter().chain(&OF_RESULT).any(|taken| taken == name)
            {
                self.note(&path, "cannot have this name (hint: another one, of letters, digits and `_`)");
            }
            self.expression(&path, Some(value), &of_keep);
        }
        if let Some(name) = action.forget.0.iter().find(|name| !kept.contains(&name.as_str())) {
            self.note(
                &below("forget"),
                &format!("has `{name}`, which no operation keeps (hint: check its spelling)"),
            );
        }
    }

    fn rule(&mut self, operations: &BTreeSet<&str>, path: &[&str; 4], rule: &Rule) {
        let below = |key| [&path[..], &[key]].concat();
        let kinds = [("always", &rule.always), ("never-falls", &rule.never_falls), ("grows", &rule.grows)];
        if !is_word(path[3]) {
            self.note(path, BAD_NAME);
        } else if kinds.iter().filter(|(_, expression)| expression.is_some()).count() != 1 {
            self.note(path, "needs exactly one of `always`, `never-falls` and `grows`");
        } else if rule.always.is_some() {
            self.note(
                &below("across-keys"),
                "does not apply to `always`, which judges single operations (hint: remove it)",
            );
        }
        if rule.of.0.is_empty() || rule.of.0.iter().any(|f| !operations.contains(f.as_str())) {
            let all = Vec::from_iter(operations.iter().copied()).join(", ");
            self.note(
                &below("of"),
                &format!("must name operations of this workload (hint: {})", excerpt(&all)),
            );
        }
        for (key, expression) in kinds.into_iter().chain([("if", &rule.condition)]) {
            self.expression(&below(key), expression, &OF_RULE);
        }
    }

    fn expression<'e>(
        &mut self,
        path: &[&str],
        expression: impl Into<Option<&'e Expression>>,
        known: &[&str],
    ) {
        if let Some(Err(error)) = expression.into().map(|expression| expression.check_variables(known)) {
            self.note(path, &format!("is wrong: {error}"));
        }
    }
}
