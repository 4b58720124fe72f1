//! Finds the settings with which no cluster starts. An older version lacks some options.

use super::space::Settings;
use super::{Explorer, MEASURED_FILE, Purpose};
use crate::batch::campaign::features;
use crate::batch::journal::write_json;
use crate::error::Error;
use crate::workers;

impl Explorer<'_> {
    /// Starts a cluster with another value of each option. Otherwise most of the first runs would meet the same unknown option.
    pub(super) fn try_options(&self) -> Result<(), Error> {
        let others =
            self.space.options.iter().filter_map(|(name, values)| Some(format!("{name}={}", values.get(1)?)));
        let all = others.fold(self.bare_start(), |all, option| all.with("option", option));
        if self.space.changed_options(&all).len() > 2 && self.space.plan(&all).is_ok() && !self.is_over() {
            let made = self.make(&all, Purpose::Trial)?;
            self.discard(&made)?;
            if made.has_not_started() {
                self.find_refused(&all)?.into_iter().for_each(|line| tracing::info!("{line}"));
            }
        }
        Ok(())
    }

    /// After a failed start, tries each setting alone that has never worked. Returns a line for the user if any is refused.
    pub(super) fn find_refused(&self, settings: &Settings) -> Result<Option<String>, Error> {
        let options = self.space.changed_options(settings).into_iter().map(|(option, _)| option);
        let mut all =
            Vec::from_iter(options.chain(settings.get("nodes").map(|nodes| format!("nodes={nodes}"))));
        workers::for_each(all.iter(), self.night.runner.jobs.min(2 * workers::processors()), |feature| {
            if self.is_refused(feature)? {
                // The other values of an unknown option fail too, and each would spoil a drawn run.
                let name = features::kind(feature);
                for value in self.space.options.get(name).into_iter().flatten().skip(1) {
                    self.is_refused(&format!("{name}={value}"))?;
                }
            }
            Ok(())
        })?;
        all.retain(|feature| self.state().measured.refused.contains_key(feature));
        Ok((!all.is_empty())
            .then(|| format!("no cluster starts with `{}`, so the night leaves that out", all.join("`, `"))))
    }

    fn bare_start(&self) -> Settings {
        self.space.plain().with("rate", 20).with("time-limit", "100ms").with("recovery-time", "0s")
    }

    fn is_refused(&self, feature: &str) -> Result<bool, Error> {
        let (flag, value) =
            feature.strip_prefix("nodes=").map_or(("option", feature), |nodes| ("nodes", nodes));
        let alone = self.bare_start().with(flag, value);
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
