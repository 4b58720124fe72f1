//! Four flags that releases keep among the options of the system, as in `observer=off`.
//!
//! `RunArguments`, `plan.json` and the features of a night have that form, and `--option` accepts it.

use rafture_workloads::systems::maelstrom::OPTIONS;

use crate::error::{Error, require};
use crate::run::arguments::{Arguments, pairs};
use crate::run::flags::{KEEP_GOING, OBSERVER, SELF_CHECKS};

const MODEL: &str = "model";
const SWITCHES: [&str; 3] = [OBSERVER, SELF_CHECKS, KEEP_GOING];

/// Whether the flag with this name is one of them.
pub(in crate::run) fn has(flag: &str) -> bool {
    flag == MODEL || SWITCHES.contains(&flag)
}

impl Arguments {
    /// The options of the system, and these flags.
    pub(crate) fn stored_options(&self) -> Vec<String> {
        let switches = SWITCHES.into_iter().zip([&self.observer, &self.self_checks, &self.keep_going]);
        let switches = switches.filter_map(|(name, switch)| Some(format!("{name}={}", switch.as_ref()?)));
        let model = self.model.iter().map(|program| format!("{MODEL}={program}"));
        // `compare` stores its rates under the words of a command, so their order must stay.
        let is_short =
            |option: &String| option.split_once('=').is_some_and(|(name, _)| OPTIONS.contains(&name));
        let (short, plain): (Vec<_>, Vec<_>) = self.options.iter().cloned().partition(is_short);
        plain.into_iter().chain(model).chain(switches).chain(short).collect()
    }

    /// The opposite. A flag that is wrong or given twice stays an option, so that its plan is refused.
    pub(in crate::run) fn with_stored_options(mut self, mut options: Vec<String>) -> Arguments {
        options.retain(|option| {
            let (switch, value) = match option.split_once('=') {
                Some((MODEL, program)) if self.model.is_none() => {
                    return self.model.replace(program.into()).is_some();
                }
                Some((OBSERVER, value)) => (&mut self.observer, value),
                Some((SELF_CHECKS, value)) => (&mut self.self_checks, value),
                Some((KEEP_GOING, value)) => (&mut self.keep_going, value),
                _ => return true,
            };
            let taken = value.parse().ok().filter(|_| switch.is_none());
            taken.map(|taken| *switch = Some(taken)).is_none()
        });
        Arguments { options, ..self }
    }

    /// Refuses what [`Arguments::with_stored_options`] has left.
    pub(in crate::run) fn check_stored_options(&self) -> Result<(), Error> {
        pairs("option", &self.stored_options())?;
        let options = pairs("option", &self.options)?;
        SWITCHES.into_iter().try_for_each(|name| {
            require(!options.contains_key(name), &format!("`--{name}` is `on` or `off` (hint: leave it out)"))
        })
    }
}
