//! `--coverage` for `run`, `campaign` and `doctor`: its flags, the packages that it needs, and the counts of a finished run.
//!
//! `trial` makes the short runs that come before any other. The crate `rafture-coverage` does all the rest.

mod trial;

use std::path::{Path, PathBuf};

use clap::Args;
use rafture_checker::verdict::Verdict;
use rafture_coverage::{Changes, Circumstances, Problem, RunCounts, Setup, Sum};
use rafture_reports::line_coverage::LineCoverage;
use rafture_reports::text_drawing::plain;
use rafture_reports::{RunFolder, counted};
use rafture_workloads::systems::package::Package;

use crate::error::{Error, require};
use crate::run::flags::Flag;
use crate::run::{Arguments, RunPlan, features, packages, warn};
use trial::Trial;
pub(crate) use trial::{flag_for_children, read_setup};

#[derive(Debug, Default, Args)]
pub(crate) struct CoverageFlags {
    /// Report which lines of the server ran; `rafture doctor --coverage` says how to build it
    #[arg(long)]
    coverage: bool,
    /// Folder with the server's source, for --coverage; repeatable [default: the current folder]
    #[arg(long, value_name = "FOLDER")]
    sources: Vec<PathBuf>,
    /// Also report the lines that have changed since this git revision and never ran
    #[arg(long, value_name = "REVISION")]
    changed_since: Option<String>,
}

/// What the runs need, after the trial.
pub(crate) struct Prepared {
    pub(crate) setup: Setup,
    trials: Vec<RunCounts>,
    changes: Option<Changes>,
}

impl CoverageFlags {
    /// The other two flags make sense only with `--coverage`, so each stands for it.
    pub(crate) fn is_on(&self) -> bool {
        self.coverage || !self.sources.is_empty() || self.changed_since.is_some()
    }

    /// Installs what runs with these flags need, and makes the trials, also for further `workloads`. It starts no thread.
    pub(crate) fn prepare(&self, run: &[Flag], workloads: &[&str], store: &Path) -> Result<Prepared, Error> {
        let (setup, changes, Trial { counts, failure }) = self.attempt(run, store)?;
        let has_upgrade = run.iter().any(|flag| flag.name == "upgrade-to");
        let mut trials = Vec::new();
        match (failure, counts.obstacle()) {
            // The runs must report that themselves, as they would without coverage.
            (Some(failure), _) => warn([format!("the trial for --coverage has failed: {failure}")]),
            // In an upgrade, it is enough that the new program has instruments and sources.
            (None, Some(obstacle)) if !has_upgrade => {
                return Err(Error::MissingRequirement(format!("--coverage: {}", plain(&obstacle))));
            }
            (None, _) => {
                warn(counts.warnings().iter().map(|warning| format!("--coverage: {}", plain(warning))));
                trials = trial::for_workloads(run, workloads, &setup)?;
            }
        }
        trials.push(counts);
        Ok(Prepared { setup, trials, changes })
    }

    /// The same up to the first trial.
    fn attempt(&self, run: &[Flag], store: &Path) -> Result<(Setup, Option<Changes>, Trial), Error> {
        let arguments = trial::arguments(run)?;
        require(
            !arguments.exact && arguments.hosts.is_none(),
            "--coverage works neither with --exact nor with --hosts (hint: leave one out)",
        )?;
        let (mut setup, is_java) = self.setup(&arguments, store)?;
        let folder = self.sources.first().map_or(Path::new("."), PathBuf::as_path);
        let changes = self
            .changed_since
            .as_ref()
            .map(|revision| Changes::since(revision, folder))
            .transpose()
            .map_err(Error::Argument)?;
        if is_java {
            add_agent(&mut setup)?;
        }
        let mut tried = trial::make(run, &setup)?;
        // Only its processes show that a script starts a JVM.
        if !is_java && tried.counts.problems.contains(&Problem::NoAgent) {
            add_agent(&mut setup)?;
            tried = trial::make(run, &setup)?;
        }
        Ok((setup, changes, tried))
    }

    /// Also returns whether the server is known to run in a JVM.
    fn setup(&self, arguments: &Arguments, store: &Path) -> Result<(Setup, bool), Error> {
        arguments.install()?;
        let (mut roots, mut replacements, mut is_java) = (self.sources.clone(), Vec::new(), false);
        let is_own = arguments.system.version().is_none()
            || arguments.program.is_some()
            || self.changed_since.is_some();
        if roots.is_empty()
            && (is_own || arguments.upgrade_to.is_some() && arguments.upgrade_package()?.is_none())
        {
            roots.push(".".into());
        }
        for plain in arguments.packages()? {
            let Some(package) = plain.for_coverage() else { continue };
            packages::install(&package)?;
            is_java |= package.sources().is_some();
            match package.sources() {
                Some(sources) => roots.extend(Some(sources).filter(|sources| sources.is_dir())),
                None => replacements.push((plain.program(), package.program())),
            }
        }
        let mut setup = Setup::new(&roots, store).map_err(Error::Argument)?;
        setup.replacements.extend(replacements);
        Ok((setup, is_java))
    }

    /// `rafture doctor --coverage`: says how servers get their instruments. With the flags of a `run`, it makes the trial.
    pub(crate) fn examine(&self, run: &[Flag]) -> Result<Verdict, Error> {
        if run.is_empty() {
            print_toolchains();
            println!("\nnext: rafture doctor FILE.toml --coverage");
            return Ok(Verdict::Valid);
        }
        let (.., Trial { counts: trial, failure }) = self.attempt(run, Path::new("runs"))?;
        if let Some(problem) = failure.or_else(|| trial.obstacle()) {
            println!("no  {:<20} {}\n", "coverage", plain(&problem));
            print_toolchains();
            return Ok(Verdict::Harness);
        }
        let [files, lines, ran] = trial.size().map(|count| count as u64);
        println!(
            "yes {:<20} counts arrive for {} in {}; {} ran without faults",
            "coverage",
            counted(lines, "line"),
            counted(files, "file"),
            counted(ran, "line")
        );
        trial.warnings().iter().for_each(|warning| println!("    {:<20} {}", "", plain(warning)));
        Ok(Verdict::Valid)
    }
}

fn print_toolchains() {
    let maven = || {
        rafture_workloads::systems::find_program(Path::new("mvn"))
            .map(|maven| format!("JaCoCo, which {} installs", maven.display()))
    };
    let maven = maven().ok_or_else(|| "there is no program `mvn` (hint: apt-get install maven)".to_owned());
    for (language, build, reader) in
        rafture_coverage::toolchains().into_iter().chain([("JVM", "as usual; rafture adds the agent", maven)])
    {
        let (mark, text) =
            reader.map_or_else(|problem| ("no ", problem), |reader| ("yes", format!("read with {reader}")));
        println!("{mark} {language:<20} {text}\n    {:<20} build: {build}", "");
    }
}

fn add_agent(setup: &mut Setup) -> Result<(), Error> {
    let (jacoco, agent) = Package::jacoco().map_err(Error::MissingRequirement)?;
    setup
        .add_agent(jacoco.program(), agent)
        .map_err(|problem| Error::MissingRequirement(format!("--coverage: {problem}")))?;
    packages::install(&jacoco)
}

impl Prepared {
    /// Begins or continues the sum of a shard, in the folder of a night or a run.
    pub(crate) fn open(self, owner: &Path, shard: &str) -> Result<Sum, String> {
        Sum::open(owner, shard, self.trials, self.changes)
    }

    /// Writes the reports of one run, and adds their summary to its `summary.md`.
    pub(crate) fn report(self, run: &RunFolder) -> Option<LineCoverage> {
        let (counts, circumstances) = take(run)?;
        let summary = only_warning(self.open(run.path(), "1/1").and_then(|mut sum| {
            sum.add(counts, &circumstances)?;
            let summary = rafture_coverage::write_reports(run.path(), &run.name());
            sum.remove();
            summary
        }))??;
        add_to_summary(run, &summary);
        Some(summary)
    }
}

/// Appends the coverage to the `summary.md` of a run, if it has one.
pub(crate) fn add_to_summary(run: &RunFolder, summary: &LineCoverage) {
    if let Ok(text) = run.read("summary.md") {
        let written = run.write_atomic("summary.md", (text + &summary.markdown()).as_bytes());
        only_warning(written.map_err(|error| error.to_string()));
    }
}

/// Takes the counts out of the folder of a run.
pub(crate) fn take(run: &RunFolder) -> Option<(RunCounts, Circumstances)> {
    let counts = RunCounts::take(run.path())?;
    let (plan, faults) = (RunPlan::read(run).ok()?, run.faults().ok()?);
    // A command that the cluster has declined has run code too.
    let faults = || features::injected(&faults, Verdict::Invalid);
    let settings = features::of_run(&plan.arguments, std::iter::empty()).words().into_iter().collect();
    Some((counts, Circumstances { faults: faults().flat_map(features::of_fault).collect(), settings }))
}

/// Coverage never changes a verdict or an exit code.
pub(crate) fn only_warning<T>(result: Result<T, String>) -> Option<T> {
    result.map_err(|error| warn([format!("--coverage: {error}")])).ok()
}
