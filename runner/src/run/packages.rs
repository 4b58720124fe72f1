//! The versions that `--system` and `--upgrade-to` name. A plan keeps the names, so it can be repeated on another machine.

use std::path::PathBuf;

use rafture_workloads::systems::package::{self, Package};
use rafture_workloads::systems::{self, described};

use super::Arguments;
use crate::error::{Error, require};

/// Installs the version in the name of a system, if it has one.
///
/// Call it before the process enters namespaces, where the tools have no network and take the user for root. Call it before the system is
/// made, too: a description looks which programs its package has.
pub fn install_system(name: &str) -> Result<(), Error> {
    Package::all_named(name).map_err(Error::Argument)?.iter().try_for_each(install)
}

/// Installs a package unless the cache has it, and reports the progress.
pub fn install(package: &Package) -> Result<(), Error> {
    package.install(&|line| tracing::info!("{line}")).map_err(Error::MissingRequirement)
}

impl Arguments {
    /// As [`install_system`], for all versions of a run.
    pub fn install(&self) -> Result<(), Error> {
        self.packages()?.iter().try_for_each(install)
    }

    /// The packages of the run, if they fit its other flags.
    pub fn packages(&self) -> Result<Vec<Package>, Error> {
        let first = Package::all_named(&self.system).map_err(Error::Argument)?;
        require(
            first.is_empty() || self.program.as_deref().is_none_or(super::program::is_library),
            "`--program` and a version in `--system` exclude each other (hint: leave one of them out)",
        )?;
        let packages: Vec<Package> = first.into_iter().chain(self.upgrade_package()?).collect();
        require(
            packages.is_empty() || self.hosts.is_none(),
            "a version cannot be installed on `--hosts` (hint: install it there, and use --program PATH)",
        )?;
        Ok(packages)
    }

    /// The program for the fault `upgrade`.
    pub(super) fn upgrade_program(&self) -> Result<Option<PathBuf>, Error> {
        Ok(self.upgrade_package()?.map(|package| package.program()).or_else(|| self.upgrade_to.clone()))
    }

    /// `None` if `--upgrade-to` is a path.
    pub fn upgrade_package(&self) -> Result<Option<Package>, Error> {
        let text = self.upgrade_to.as_ref().and_then(|path| path.to_str()).unwrap_or_default();
        let ((name, version), own) = (package::split(text), self.system.without_version());
        if version.is_none() || systems::named(name).is_err() {
            return Ok(None);
        }
        // The file of a user may describe any system.
        let is_file = self.system.is_description() && described::Shipped::named(own).is_none();
        require(
            name == own || is_file,
            &format!("`{own}` cannot be upgraded to a version of `{name}` (hint: --system {name})"),
        )?;
        Package::named(text).map_err(Error::Argument)
    }
}
