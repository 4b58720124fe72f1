//! The packages that line coverage needs: a Go server with instruments, the sources of a Maven artifact, and JaCoCo.

use std::path::{Path, PathBuf};

use super::Package;
use super::recipe::{Recipe, Tool};

const JACOCO_VERSION: &str = "0.8.16";

impl Package {
    /// A second package of the same version. That of a Go module has a program with instruments, and that of a Maven artifact has
    /// [sources](Package::sources). `None` for a package that comes ready-made.
    pub fn for_coverage(&self) -> Option<Package> {
        let mut package = Package { is_for_coverage: true, ..self.clone() };
        package.folder.as_mut_os_string().push("-coverage");
        matches!(self.recipe.tool, Tool::Go | Tool::Maven).then_some(package)
    }

    /// The folder of its sources, if it has these and no server.
    pub fn sources(&self) -> Option<PathBuf> {
        (self.is_for_coverage && self.recipe.tool == Tool::Maven).then(|| self.folder.join("src"))
    }

    /// JaCoCo, and the path of its agent. Its program is a `java` that finds JaCoCo's command line.
    ///
    /// # Errors
    /// If the user has no cache.
    pub fn jacoco() -> Result<(Package, PathBuf), String> {
        let recipe = Recipe {
            tool: Tool::Maven,
            name: "org.jacoco:org.jacoco.cli".into(),
            program: "java".into(),
            main: None,
            with: vec!["org.jacoco:org.jacoco.agent:{version}:runtime".into()],
            python: Vec::new(),
            is_only_listed: false,
        };
        let package = Package::new(recipe, JACOCO_VERSION)?;
        let agent =
            package.folder.join(format!("lib/org.jacoco.org.jacoco.agent-{JACOCO_VERSION}-runtime.jar"));
        Ok((package, agent))
    }

    /// Go instruments only the main module by itself. The consensus library is often another module of the same owner.
    pub(super) fn flags_for_instruments(&self) -> [String; 2] {
        let name = &self.recipe.name;
        let is_shared_host =
            ["github.com/", "gitlab.com/", "codeberg.org/"].iter().any(|host| name.starts_with(host));
        let owner = PathBuf::from_iter(Path::new(name).iter().take(1 + usize::from(is_shared_host)));
        ["-cover".into(), format!("-coverpkg={}/...,...raft...", owner.display())]
    }

    /// Maven unpacks the sources of all artifacts in the same group, without the libraries that they have copied.
    pub(super) fn flags_for_sources(&self) -> [String; 5] {
        let group = self.recipe.name.split(':').next().unwrap_or_default();
        [
            "-Dclassifier=sources".into(),
            "-DfailOnMissingClassifierArtifact=false".into(),
            "-Dmdep.unpack.excludes=**/thirdparty/**,**/shaded/**".into(),
            format!("-DincludeGroupIds={group}"),
            format!("-DoutputDirectory={}/src", self.folder.display()),
        ]
    }
}
