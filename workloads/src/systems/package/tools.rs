//! How Go, Maven, conda and pip install a package. Each keeps its own settings, such as a mirror, and its own cache of downloads.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use super::Package;
use super::recipe::{Recipe, Tool};
use crate::systems::{find_program, quoted};

/// With a version, because Maven's own choice depends on the version of Maven.
const MAVEN_PLUGIN: &str = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1";
/// It builds a module for which the installed Go is too old. The Go adaptors use the same version, so one download serves both.
const TESTED_GO: &str = "go1.27.3";
/// This many characters of a tool's error are shown.
const ERROR_LETTERS: usize = 300;

/// Runs a command of a tool to its end.
type Run<'a> = dyn Fn(&mut Command) -> io::Result<()> + 'a;

impl Tool {
    /// Its program on this machine.
    pub(super) fn find(self) -> Result<PathBuf, String> {
        let (names, hint): (&[&str], _) = match self {
            Tool::Go => (&["go"], "install Go, and put it into PATH"),
            Tool::Maven => (&["mvn"], "apt-get install maven"),
            Tool::Conda => (&["micromamba", "mamba", "conda"], "install it, or mamba or conda"),
            Tool::Pip => (&["python3"], "apt-get install python3-pip"),
        };
        // The tool runs in another folder, and `PATH` can have relative entries.
        let found = names.iter().find_map(|name| std::path::absolute(find_program(Path::new(name))?).ok());
        found.ok_or_else(|| format!("there is no program `{}` (hint: {hint})", names[0]))
    }

    /// The error of a command that has failed with this output. Its kind is `Unsupported` if the tool is too old.
    pub(super) fn failure(self, output: &str) -> io::Error {
        let reason = self.reason(output);
        if self == Tool::Go && needs_newer_go(&reason) {
            let hint = "install a newer Go; from 1.21 on, GOTOOLCHAIN=auto lets Go download one";
            return io::Error::new(io::ErrorKind::Unsupported, format!("{reason} (hint: {hint})"));
        }
        io::Error::other(format!("{reason} (hint: check the version and the network)"))
    }

    /// The line of its output that says best why it has failed.
    fn reason(self, output: &str) -> String {
        let mut lines = output.lines().map(str::trim).filter(|line| !line.is_empty());
        let last = lines.clone().next_back();
        let best = match self {
            // The first error is the cause, and advice follows it.
            Tool::Maven => lines.find_map(|line| line.split_once("ERROR] ")).map(|(_, error)| {
                error
                    .split_once(":pom:1: ")
                    .map_or(error, |(_, cause)| cause)
                    .trim_end_matches(" -> [Help 1]")
            }),
            Tool::Go => lines.find(|line| line.contains(": reading ") || needs_newer_go(line)),
            Tool::Conda => lines.find(|line| line.contains("does not exist") || line.contains("Error: ")),
            Tool::Pip => None,
        };
        let line = best.or(last).unwrap_or("no message").trim_start_matches(['└', '├', '─', ' ']);
        line.chars().filter(|letter| !letter.is_control()).take(ERROR_LETTERS).collect()
    }
}

impl Package {
    /// Fills its folder. The commands are `run` in the empty folder `work`, which gets the build files.
    pub(super) fn fill(&self, tool: Tool, work: &Path, run: &Run<'_>) -> io::Result<()> {
        let Package { recipe: recipe @ Recipe { name, .. }, version, folder, .. } = self;
        let mut command = Command::new(tool.find().map_err(io::Error::other)?);
        command.current_dir(work).env("TMPDIR", work);
        let all = |separator| [vec![format!("{name}{separator}{version}")], recipe.others(version)].concat();
        match tool {
            Tool::Go => return self.fill_with_go(command.get_program(), work, run),
            Tool::Maven => {
                fs::write(work.join("pom.xml"), project(&all(":")))?;
                // Without `--update-snapshots`, Maven remembers a failed download for a day.
                command.args([
                    "--batch-mode",
                    "--quiet",
                    "--strict-checksums",
                    "--update-snapshots",
                    "-DincludeScope=runtime",
                ]);
                if self.is_for_coverage {
                    command.arg(format!("{MAVEN_PLUGIN}:unpack-dependencies")).args(self.flags_for_sources());
                } else {
                    // Two groups can have an artifact of the same name.
                    command.arg(format!("{MAVEN_PLUGIN}:copy-dependencies")).arg("-Dmdep.prependGroupId");
                    command.arg(format!("-DoutputDirectory={}/lib", folder.display()));
                }
            }
            // With `--quiet`, micromamba does not say why it has failed.
            Tool::Conda => {
                let flags = "create --yes --override-channels --channel conda-forge --prefix";
                command.args(flags.split(' ')).arg(folder).args(all("=="));
            }
            // Without wheels, pip would run code of the package.
            Tool::Pip => {
                let flags = "-m pip install --quiet --no-input --disable-pip-version-check --only-binary :all: --target";
                command.args(flags.split(' ')).arg(folder.join("lib")).args(&recipe.python);
                if recipe.tool == Tool::Pip {
                    command.args(all("==")).args(recipe.is_only_listed.then_some("--no-deps"));
                }
            }
        }
        run(&mut command)
    }

    /// `go build` never switches to a newer Go for a dependency. So we do that, if the user's settings allow downloads of Go.
    fn fill_with_go(&self, program: &OsStr, work: &Path, run: &Run<'_>) -> io::Result<()> {
        let may_switch = || {
            let setting = Command::new(program).args(["env", "GOTOOLCHAIN"]).current_dir("/").output();
            setting.is_ok_and(|setting| setting.stdout.ends_with(b"auto\n"))
        };
        match self.build_go(program, None, work, run) {
            Err(error) if error.kind() == io::ErrorKind::Unsupported && may_switch() => {
                self.build_go(program, Some(&format!("{TESTED_GO}+auto")), work, run)
            }
            built => built,
        }
    }

    /// `go install` refuses a module with `replace` lines. In a dependency of our own module they are ignored.
    fn build_go(
        &self,
        program: &OsStr,
        toolchain: Option<&str>,
        work: &Path,
        run: &Run<'_>,
    ) -> io::Result<()> {
        let Package { recipe: Recipe { name, main, .. }, version, .. } = self;
        let main = main.as_ref().map_or_else(|| name.clone(), |main| format!("{name}/{main}"));
        fs::write(work.join("go.mod"), format!("module server\n\nrequire {name} v{version}\n"))?;
        // Go ignores a `go.mod` that is directly in the temporary folder.
        fs::create_dir_all(work.join("tmp"))?;
        let go = |words: &str| {
            let mut command = Command::new(program);
            command
                .current_dir(work)
                .env("TMPDIR", work.join("tmp"))
                .env("CGO_ENABLED", "0")
                .env("GOWORK", "off");
            command.env_remove("GOOS").env_remove("GOARCH").args(words.split(' '));
            command.envs(toolchain.map(|toolchain| ("GOTOOLCHAIN", toolchain)));
            command
        };
        if toolchain.is_some() {
            // It switches once more if the module is newer than the tested Go.
            run(go("get").arg(format!("{name}@v{version}")))?;
        }
        let mut build = go("build -mod=mod");
        if !self.edits.is_empty() {
            // `go mod vendor` copies only what our module imports. `-e` skips what only other platforms need.
            fs::write(
                work.join("tools.go"),
                format!("//go:build tools\n\npackage server\n\nimport _ {main:?}\n"),
            )?;
            run(go("list -mod=mod -deps").arg(&main))?;
            run(&mut go("mod vendor -e"))?;
            self.apply_edits(&work.join("vendor"))?;
            build = go("build -mod=vendor -trimpath");
        }
        if self.is_for_coverage {
            build.args(self.flags_for_instruments());
        }
        run(build.args(["-buildvcs=false", "-ldflags=-s -w", "-o"]).arg(self.program()).arg(main))?;
        self.link_switches()
    }

    /// Does what the tool has left to do, so that each program in `bin` runs by itself.
    pub(super) fn finish(&self, tool: Tool, work: &Path) -> io::Result<()> {
        let bin = self.folder.join("bin");
        fs::create_dir_all(&bin)?;
        match tool {
            Tool::Go => {
                let wanted = format!("{} v{}", self.recipe.name, self.version);
                if !fs::read_to_string(work.join("go.mod"))?.contains(&wanted) {
                    return Err(io::Error::other("its dependencies make Go choose another version"));
                }
            }
            Tool::Maven => write_script(&self.program(), "CLASSPATH", "$lib/*", "java")?,
            Tool::Conda => {}
            Tool::Pip => {
                // Wheels are made for one version of Python, so this is the one that has installed them.
                let python = quoted(&interpreter(work)?);
                write_script(&bin.join("python3"), "PYTHONPATH", "$lib", &python)?;
                for entry in fs::read_dir(self.folder.join("lib/bin")).into_iter().flatten().flatten() {
                    let (name, mut start) = (entry.file_name(), [0; 2]);
                    let has_start = File::open(entry.path())?.read_exact(&mut start).is_ok();
                    if has_start && &start == b"#!" {
                        write_script(&bin.join(name), "PYTHONPATH", "$lib", "\"$lib/bin/${0##*/}\"")?;
                    } else {
                        symlink(Path::new("../lib/bin").join(&name), bin.join(&name))?;
                    }
                }
            }
        }
        Ok(())
    }
}

/// Whether a line of Go's output says so. Before 1.21, Go only misses packages of the standard library, or adds a note.
fn needs_newer_go(line: &str) -> bool {
    ["requires go", "requires Go", "is not in GOROOT"].iter().any(|words| line.contains(words))
}

/// The Python that runs in the folder `work`. `python3` may be a slow script that chooses one by the folder, as that of pyenv does.
fn interpreter(work: &Path) -> io::Result<String> {
    let mut python = Command::new(Tool::Pip.find().map_err(io::Error::other)?);
    let output = python.args(["-c", "import sys; print(sys.executable)"]).current_dir(work).output()?;
    let path = String::from_utf8_lossy(&output.stdout).trim_end().to_owned();
    Ok(if path.is_empty() { python.get_program().to_string_lossy().into_owned() } else { path })
}

/// A Maven project that depends on these artifacts, each `GROUP:ARTIFACT:VERSION` and perhaps `:CLASSIFIER`.
fn project(artifacts: &[String]) -> String {
    let coordinates = |artifact: &str| {
        let parts = ["groupId", "artifactId", "version", "classifier"].into_iter().zip(artifact.split(':'));
        parts.map(|(tag, part)| format!("<{tag}>{part}</{tag}>")).collect::<String>()
    };
    let dependency = |artifact: &String| format!("<dependency>{}</dependency>", coordinates(artifact));
    format!(
        "<project><modelVersion>4.0.0</modelVersion>{}<packaging>pom</packaging><dependencies>{}</dependencies></project>",
        coordinates("rafture:server:1"),
        artifacts.iter().map(dependency).collect::<String>()
    )
}

/// Writes a script that becomes `program`, with `first` at the start of the search path in `variable`.
fn write_script(file: &Path, variable: &str, first: &str, program: &str) -> io::Result<()> {
    let search_path = format!("{first}${{{variable}:+:${variable}}}");
    let text = format!(
        "#!/bin/sh\nlib=${{0%/*}}/../lib\nexport {variable}=\"{search_path}\"\nexec {program} \"$@\"\n"
    );
    // A file of conda can be a link to one that other environments share.
    let _ = fs::remove_file(file);
    fs::write(file, text)?;
    fs::set_permissions(file, fs::Permissions::from_mode(0o755))
}
