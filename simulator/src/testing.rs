//! Searches and saved cases in the tests of a library. A finding is a panic that has the smallest case.

use rafture_adaptor::Adaptor;
use rafture_adaptor::host::{Host, Nodes};

use crate::search::{Finding, Search, Totals};
use crate::{Case, Known, ProtocolError, Subject, play, shrink};

/// The most runs that shrink a case. A known finding gets a tenth of them.
const SHRINK_RUNS: u32 = 3000;

/// A search with more choices than [`test()`] has.
pub struct Test<A: Adaptor> {
    host: Host<A>,
    seed: u64,
    known: Known,
    is_strict: bool,
}

/// Makes this many runs.
///
/// # Panics
/// At the first violation, or if no request was ever done.
pub fn test(adaptor: impl Adaptor, runs: u64) -> Totals {
    Test::new(adaptor).run(runs)
}

/// Runs the text of a saved case, such as `include_str!("case.json")`.
///
/// # Panics
/// If the run has a violation, or the case does not fit the adaptor.
pub fn replay(adaptor: impl Adaptor, case: &str) {
    let mut host = Host::new(adaptor);
    let subject = expect(Subject::of(&mut host));
    let mut case = expect(Case::parse(case));
    expect(case.fit(&subject));
    let outcome = expect(play(&mut host, &subject, &case, false));
    if let Some(finding) = Finding::of(case, &outcome) {
        panic!("{}", expect(explain(&mut host, &subject, &finding)));
    }
}

impl<A: Adaptor> Test<A> {
    /// A search with the seed 1.
    pub fn new(adaptor: A) -> Test<A> {
        Test { host: Host::new(adaptor), seed: 1, known: Known::default(), is_strict: false }
    }

    /// The same with another seed.
    #[must_use]
    pub fn seed(self, seed: u64) -> Test<A> {
        Test { seed, ..self }
    }

    /// The same, but it accepts these findings. They are the text of a file for `rafture sim --known`.
    #[must_use]
    pub fn known(self, signatures: &str) -> Test<A> {
        Test { known: expect(Known::parse(signatures)), ..self }
    }

    /// The same, but a rule that is stricter than safety gives an error. Otherwise it gives a warning on standard error.
    #[must_use]
    pub fn strict(self) -> Test<A> {
        Test { is_strict: true, ..self }
    }

    /// Makes this many runs.
    ///
    /// # Panics
    /// At the first violation that is not known, or if no request was ever done.
    pub fn run(mut self, runs: u64) -> Totals {
        let subject = expect(Subject::of(&mut self.host));
        let subject = if self.is_strict { subject.strict() } else { subject };
        let mut search = Search::new(&subject, self.seed).accepting(&self.known);
        for _ in 0..runs {
            let case = search.next_case();
            let outcome = expect(play(&mut self.host, &subject, &case, false));
            let Some(found) = search.add(case, &outcome) else { continue };
            let signature = found.violation.signature().to_owned();
            if search.accepts(&found) {
                let mut left = 0..SHRINK_RUNS / 10;
                search
                    .improve(expect(shrink(&mut self.host, &subject, found, &mut || left.next().is_some())));
            }
            // The smaller case may lack what the accepted bug needs.
            let is_new =
                |found: &&Finding| found.violation.signature() == signature && !search.accepts(found);
            if let Some(found) = search.findings().find(is_new) {
                let mut left = 0..SHRINK_RUNS;
                let small =
                    expect(shrink(&mut self.host, &subject, found.clone(), &mut || left.next().is_some()));
                let shown = if search.accepts(&small) { found } else { &small };
                panic!("{}", expect(explain(&mut self.host, &subject, shown)));
            }
        }
        for Finding { violation, case, .. } in search.findings() {
            if let Some(warning) = self.known.warning_of_breadth(violation, subject.name(), case) {
                eprintln!("warning: {warning}");
            }
        }
        for warning in search.warnings().filter(|warning| !search.accepts(warning)) {
            eprintln!("warning: {}", expect(explain(&mut self.host, &subject, warning)));
        }
        assert!(search.totals().acknowledged > 0, "{runs} runs prove nothing: no request was ever done");
        search.totals()
    }
}

fn explain(
    nodes: &mut dyn Nodes,
    subject: &Subject,
    Finding { violation, case, .. }: &Finding,
) -> Result<String, ProtocolError> {
    let schedule = play(nodes, subject, case, true)?.schedule().join("\n  ");
    let cluster = case.cluster(subject);
    Ok(format!(
        "{violation}\nwith {cluster}:\n  {schedule}\nsave this case in a file, and give its text to `replay`:\n{case}"
    ))
}

#[track_caller]
fn expect<T>(result: Result<T, impl std::fmt::Display>) -> T {
    match result {
        Ok(value) => value,
        Err(error) => panic!("{error}"),
    }
}
