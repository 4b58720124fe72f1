//! Finds the settings with which no cluster starts, the faults that the system refuses, and the workloads that do not fit.
//! An older version lacks some options and commands.
//!
//! A setting that has started in an earlier night is not lacking. If it no longer starts, that is a violation.

use rafture_checker::verdict::Verdict;
use rafture_reports::campaign::{Feature, Features, Setup};
use rafture_reports::results::violations::{Kind, Violation};

use super::settings::Settings;
use super::{Explorer, MEASURED_FILE, Made, Purpose, State};
use crate::batch::campaign::night_folder::{self, NightFolder};
use crate::batch::journal::write_json;
use crate::batch::triage::set_violations;
use crate::error::Error;
use crate::run::features;
use crate::workers;

/// The settings with which a cluster has served in earlier nights, unless the description has changed since.
pub(in crate::batch::campaign) fn started_before(folder: &NightFolder) -> Result<Features, Error> {
    let before = night_folder::previous_night(&folder.path, &folder.record)?.map(|night| night.setup);
    let is_same = |setup: &Setup| {
        setup.descriptions.is_none() || setup.descriptions == folder.record.setup.descriptions
    };
    Ok(before.filter(is_same).map(|setup| setup.started).unwrap_or_default())
}

impl Made {
    /// Makes its failed start a violation. `name` is that of a setting, or `cluster`.
    pub(super) fn blame_start(&mut self, name: &str) {
        let evidence = format!("this has started in an earlier night. {}", self.stored.sentence);
        set_violations(&mut self.stored, vec![Violation::new(Kind::Start, name, evidence)]);
    }

    /// Whether its clients have not understood the answers.
    fn has_misread(&self) -> bool {
        let operations = self.results.as_ref().and_then(|results| results.checkers.get("operations"));
        self.stored.facts.violations.is_empty()
            && operations.is_some_and(|check| check.verdict == Verdict::Harness)
    }

    /// The kind of fault that the system has refused each time.
    fn refused_fault(&self) -> Option<&str> {
        self.results.as_ref()?.figure(|figures| figures.refused.as_deref())
    }
}

impl Explorer<'_> {
    /// Returns a line for the user if this run has failed for something that the program lacks.
    pub(super) fn find_refused(&self, made: &Made, settings: &Settings) -> Result<Option<String>, Error> {
        match made.refused_fault() {
            Some(kind) if self.lacks_fault(kind)? => {
                Ok(Some(format!("the system refuses `{kind}`, so the night leaves that out")))
            }
            _ if made.has_not_started() => self.find_refused_settings(settings),
            _ if made.has_misread() => self.find_refused_workloads(settings),
            _ => Ok(None),
        }
    }

    /// A description has one request `add`, which fits either a counter or a set.
    pub(super) fn try_add(&self) -> Result<(), Error> {
        let mut both = Vec::from_iter(self.space.workloads.iter().map(|(name, _)| &**name));
        both.retain(|name| {
            ["set", "counter"].contains(name) && self.space.system.profile().has_ambiguous_add
        });
        if both.len() == 2 {
            let line = self.find_refused_workloads(&self.light().with("workload", both.join(",")))?;
            line.into_iter().for_each(|line| self.night.progress.note(&line));
        }
        Ok(())
    }

    /// Tries each workload of a run alone and without faults.
    fn find_refused_workloads(&self, settings: &Settings) -> Result<Option<String>, Error> {
        let (usual, mut refused) = (&self.space.workloads[0].0, Vec::new());
        for workload in settings.get("workload").unwrap_or_default().split(',').filter(|name| name != usual) {
            let (feature, alone) = (
                format!("workload={workload}"),
                self.light().with("workload", workload).with("time-limit", "2s"),
            );
            let is_known = |state: &State| {
                state.measured.refused.contains_key(&feature) || state.tried_alone.contains(&feature)
            };
            if !is_known(&self.state()) && !self.is_over() && self.space.plan(&alone).is_ok() {
                let made = self.make(&alone, Purpose::Trial)?;
                if made.has_misread() {
                    self.refuse(&feature, &made)?;
                }
                self.state().tried_alone.insert(feature.clone());
                self.end_trial(made)?;
            }
            refused.extend(self.state().measured.refused.contains_key(&feature).then_some(workload));
        }
        Ok((!refused.is_empty()).then(|| {
            format!(
                "the answers do not fit the workload `{}`, so the night leaves that out",
                refused.join("`, `")
            )
        }))
    }

    /// The other faults of a run may be the cause of a refusal, so a healthy cluster decides.
    fn lacks_fault(&self, kind: &str) -> Result<bool, Error> {
        // Some systems refuse a membership change in their first seconds.
        let alone = self.light().with("faults", kind).with("interval", "2s").with("time-limit", "10s");
        let has_worked = self.state().tally.working.contains(kind);
        if !has_worked
            && !self.is_over()
            && self.space.plan(&alone).is_ok()
            && self.state().tried_alone.insert(kind.to_owned())
        {
            let made = self.make(&alone, Purpose::Trial)?;
            if made.refused_fault() == Some(kind) {
                self.refuse(kind, &made)?;
            }
            self.end_trial(made)?;
        }
        Ok(self.state().measured.refused.contains_key(kind))
    }

    /// Tries each setting alone that has never worked.
    fn find_refused_settings(&self, settings: &Settings) -> Result<Option<String>, Error> {
        let options = self.space.changed_options(settings).into_iter().map(|(option, _)| option);
        let mut all = Vec::from_iter(options.chain(settings.nodes.map(|nodes| format!("nodes={nodes}"))));
        workers::for_each(all.iter(), self.night.runner.jobs.min(2 * workers::processors()), |feature| {
            if self.is_refused(feature)? {
                // The other values of an unknown option fail too, and each would spoil a drawn run.
                let name = features::name(feature);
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
        self.space.plain().with_rate(20.0).with("time-limit", "100ms").with("recovery-time", "0s")
    }

    fn start_with(&self, feature: &str) -> Settings {
        match Feature::from(feature) {
            Feature::Nodes(count) => self.bare_start().with("nodes", count),
            _ => self.bare_start().with("option", feature),
        }
    }

    fn is_refused(&self, feature: &str) -> Result<bool, Error> {
        let (alone, is_known) =
            (self.start_with(feature), self.state().measured.refused.contains_key(feature));
        if is_known || self.state().tally.working.contains(feature) || self.space.plan(&alone).is_err() {
            return Ok(is_known);
        }
        if self.night.folder.record.setup.started.has(feature) {
            let state = &mut *self.state();
            state
                .agenda
                .starts
                .extend(state.unstarted.insert(feature.to_owned()).then(|| feature.to_owned()));
            return Ok(false);
        }
        let Some(made) = self.failed_start(feature)? else { return Ok(false) };
        self.refuse(feature, &made)?;
        self.end_trial(made).map(|()| true)
    }

    /// Starts a setting that has worked in an earlier night, without other runs that could delay it. Returns the line for the user.
    pub(super) fn try_start(&self, feature: &str) -> Result<String, Error> {
        let Some(mut made) = self.failed_start(feature)? else {
            return Ok(format!("tried the start with `{feature}` again"));
        };
        self.refuse(feature, &made)?;
        made.blame_start(feature);
        self.count(made).map(|()| format!("a cluster with `{feature}` did not start again"))
    }

    /// The second of two starts with a setting that have both failed. Some systems fail to start now and then.
    fn failed_start(&self, feature: &str) -> Result<Option<Made>, Error> {
        for is_last in [false, true].into_iter().take_while(|_| !self.is_over()) {
            let made = self.make(&self.start_with(feature), Purpose::Trial)?;
            if !made.has_not_started() {
                self.state().tally.working.insert(feature.to_owned());
                return self.end_trial(made).map(|()| None);
            } else if is_last {
                return Ok(Some(made));
            }
            self.end_trial(made)?;
        }
        Ok(None)
    }

    fn refuse(&self, feature: &str, evidence: &Made) -> Result<(), Error> {
        let measured = &mut self.state().measured;
        measured.refused.insert(feature.to_owned(), evidence.stored.sentence.clone());
        write_json(&self.night.folder.path.join(MEASURED_FILE), measured)
    }
}
