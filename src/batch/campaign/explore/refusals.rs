//! Finds the settings with which no cluster starts. An older version lacks some options.

use super::space::Settings;
use super::{Explorer, MEASURED_FILE, Purpose};
use crate::batch::campaign::features;
use crate::batch::journal::write_json;
use crate::error::Error;

impl Explorer<'_> {
    /// After a failed start, tries each setting alone that has never worked. Returns those that are refused.
    pub(super) fn find_refused(&self, settings: &Settings) -> Result<Option<String>, Error> {
        let options = self.space.changed_options(settings).into_iter().map(|(option, _)| option);
        let mut refused = Vec::new();
        for feature in options.chain(settings.get("nodes").map(|nodes| format!("nodes={nodes}"))) {
            if self.is_refused(&feature)? {
                // The other values of an unknown option fail too, and each would spoil a drawn run.
                let name = features::kind(&feature);
                for value in self.space.options.get(name).into_iter().flatten().skip(1) {
                    self.is_refused(&format!("{name}={value}"))?;
                }
                refused.push(feature);
            }
        }
        Ok((!refused.is_empty()).then(|| refused.join("`, `")))
    }

    fn is_refused(&self, feature: &str) -> Result<bool, Error> {
        let (flag, value) =
            feature.strip_prefix("nodes=").map_or(("option", feature), |nodes| ("nodes", nodes));
        let alone = self
            .space
            .plain()
            .with(flag, value)
            .with("rate", 20)
            .with("time-limit", "100ms")
            .with("recovery-time", "0s");
        let is_known = self.state().measured.refused.contains_key(feature);
        if is_known || self.state().tally.working.contains(feature) || self.space.plan(&alone).is_err() {
            return Ok(is_known);
        }
        let made = self.make(&alone, Purpose::Trial)?;
        self.discard(&made)?;
        let state = &mut *self.state();
        if !made.has_not_started() {
            state.tally.working.insert(feature.to_owned());
            return Ok(false);
        }
        state.measured.refused.insert(feature.to_owned(), made.stored.entry.sentence);
        write_json(&self.night.folder.path.join(MEASURED_FILE), &state.measured).map(|()| true)
    }
}
