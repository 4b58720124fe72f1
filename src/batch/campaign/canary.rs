//! A canary is a run that must fail. If it passes, the night would miss real bugs too.

use rafture_checker::verdict::Verdict;
use rafture_reports::campaign::{Canary, PlannedCanary};

use super::campaign_file::{Cell, Kind, mix_bits};
use super::night_folder::{self, CANARY};
use super::summary::untested;
use super::{CampaignRun, explore};
use crate::batch::journal::unwritable;
use crate::error::Error;

impl CampaignRun<'_> {
    /// Writes down which canaries the night must find. It is not `valid` until each has given an answer, whatever ends it.
    pub(super) fn plan_canaries(&mut self) {
        let (campaign, setup) = (self.campaign, &mut self.folder.record.setup);
        let planted = campaign.has_canary.then(|| PlannedCanary::new(&[&campaign.canary.defect]));
        let own = (campaign.is_exploring && !campaign.is_canary_off).then(explore::own_canary);
        setup.planned_canaries = planted.into_iter().chain(own).collect();
        setup.untested = Vec::from_iter(
            campaign.is_canary_off.then(|| untested::without_canary("the campaign file turns it off")),
        );
    }

    /// Takes tries until one finds its canary, but at most `most`. Stores the result, and returns the line for the user.
    pub(super) fn try_canary(
        &self,
        most: usize,
        tries: impl Iterator<Item = Result<Canary, Error>>,
    ) -> Result<String, Error> {
        let mut last = None;
        for (tries, canary) in (1..=most).zip(tries) {
            if last.insert(Canary { tries, ..canary? }).is_found {
                break;
            }
        }
        // The night gets all its tries again when it continues.
        let Some(canary) = last.filter(|canary| canary.is_found || !self.runner.is_interrupted()) else {
            return Ok("no canary; the summary says why".into());
        };
        let path = &self.folder.path;
        let found = if canary.is_found { "found" } else { "not found" };
        let line = match untested::confusion(&canary, &night_folder::journal(path)?.all()?) {
            Some(untested) => untested.sentence,
            None => format!("canary {}: {found} in run {}", canary.defect, canary.tries),
        };
        night_folder::put_canaries(path, &[night_folder::canaries(path), vec![canary]].concat())
            .map(|()| line)
    }

    /// Whether this canary has given an answer, perhaps before an interruption.
    pub(super) fn has_answer(&self, canary: &PlannedCanary) -> bool {
        canary.is_answered(&night_folder::canaries(&self.folder.path))
    }

    /// Looks for the planted bug of the campaign file, if it has one.
    pub(super) fn find_canary(&self) -> Result<(), Error> {
        let wanted = &self.campaign.canary;
        if self.campaign.has_canary && !self.has_answer(&PlannedCanary::new(&[&wanted.defect])) {
            let numbers = (1..).take_while(|_| !self.runner.is_interrupted());
            let line = self.try_canary(wanted.tries, numbers.map(|number| self.run_planted_bug(number)))?;
            self.progress.note(&line);
        }
        Ok(())
    }

    fn run_planted_bug(&self, number: u64) -> Result<Canary, Error> {
        let (wanted, kind) = (&self.campaign.canary, self.campaign.kind);
        let seed = 1 + mix_bits(self.folder.seed(self.campaign) ^ number) % 999_999_999;
        let arguments = kind.words(&wanted.flags(kind, seed));
        let entry = self.run(&Cell { seed, arguments, ..Cell::default() }, CANARY)?;
        let is_found = entry.verdict == Verdict::Invalid;
        // Keep only runs that did not find the bug, because someone has to look into them. The command of a search needs its case.
        if let Some(run) = entry.run.filter(|_| is_found && kind == Kind::Runs) {
            let path = self.folder.store.join(run);
            std::fs::remove_dir_all(&path).map_err(unwritable(&path))?;
        }
        let (sentence, command) = (entry.sentence, entry.command);
        Ok(Canary {
            defect: wanted.defect.clone(),
            is_found,
            tries: 1,
            sentence,
            command,
            signatures: Vec::new(),
        })
    }
}
