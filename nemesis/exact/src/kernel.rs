//! Finds a Linux kernel and its modules: installed ones, or those in a package of the distribution, which is not installed.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use walkdir::{DirEntry, WalkDir};

use crate::error::{MachineError, at};
use crate::work_folder::WorkFolder;

/// The package with a kernel for virtual machines, in Debian.
const PACKAGE: &str = "linux-image-cloud-amd64";
/// The folder of the unpacked package in the cache.
const UNPACKED: &str = "kernel";
/// What hosts, disks and packet filters of a cluster need. The kernel may have some of them built in.
const MODULES: [&str; 7] = ["fuse", "tun", "veth", "bridge", "nfnetlink", "nf_tables", "nft_meta_bridge"];

/// A kernel and the folder of its modules.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Kernel {
    /// The compressed kernel, `vmlinuz-VERSION`.
    pub image: PathBuf,
    /// `lib/modules/VERSION`.
    pub modules: PathBuf,
}

/// A module of the kernel.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Module {
    pub(crate) name: String,
    pub(crate) content: Vec<u8>,
}

/// Finds a kernel: `chosen`, an installed one, or that of a package, which is unpacked into `cache`.
///
/// # Errors
/// When there is none, with a hint how to get one.
pub fn find(chosen: Option<&Path>, cache: &Path) -> Result<Kernel, MachineError> {
    if let Some(image) = chosen {
        return with_modules(image).ok_or_else(|| MachineError::Missing {
            what: format!("the modules of the kernel `{}`", image.display()),
            hint: "they must be in `lib/modules/VERSION` or `usr/lib/modules/VERSION`, below `/` or beside the folder of the kernel"
                .into(),
        });
    }
    if installed(cache).is_none() {
        unpack_package(cache)?;
    }
    installed(cache).ok_or_else(no_kernel)
}

/// A kernel that this user can read, of the machine or in `cache`.
pub(crate) fn installed(cache: &Path) -> Option<Kernel> {
    in_folder(Path::new("/boot")).or_else(|| in_folder(&cache.join(UNPACKED).join("boot")))
}

/// The package that [`find`] would unpack. It is an error if the distribution does not have it.
pub(crate) fn package() -> Result<String, MachineError> {
    // `PACKAGE` itself is empty, and names the package of the current version.
    let named = run("apt-cache", &["depends", "--important", PACKAGE], Path::new("/"))?;
    let package = named.lines().find_map(|line| line.trim().strip_prefix("Depends: "));
    package.map(str::to_owned).ok_or_else(no_kernel)
}

/// Runs a tool of the distribution in `folder`, and returns what it prints.
fn run(program: &str, arguments: &[&str], folder: &Path) -> Result<String, MachineError> {
    let output = Command::new(program).args(arguments).current_dir(folder).env("LC_ALL", "C").output();
    let output = output.ok().filter(|output| output.status.success()).ok_or_else(no_kernel)?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// The kernel with the last name that has modules.
fn in_folder(folder: &Path) -> Option<Kernel> {
    let mut images: Vec<PathBuf> = fs::read_dir(folder).ok()?.flatten().map(|entry| entry.path()).collect();
    images.sort();
    images.iter().rev().find_map(|image| with_modules(image).filter(|_| fs::File::open(image).is_ok()))
}

fn with_modules(image: &Path) -> Option<Kernel> {
    let version = image.file_name()?.to_str()?.strip_prefix("vmlinuz-")?;
    // Since Debian 13, a package has no link from `lib` to `usr/lib`.
    let roots = image.parent()?.parent().into_iter().chain([Path::new("/")]);
    let folders = roots.flat_map(|root| ["lib/modules", "usr/lib/modules"].map(|below| root.join(below)));
    let modules = folders.map(|folder| folder.join(version)).find(|folder| folder.join("kernel").is_dir())?;
    Some(Kernel { image: image.to_owned(), modules })
}

fn no_kernel() -> MachineError {
    MachineError::Missing {
        what: "a Linux kernel with its modules".into(),
        hint: format!("apt-get install {PACKAGE}, or --kernel PATH/boot/vmlinuz-VERSION"),
    }
}

/// Downloads the package of the distribution, and unpacks it into `cache`.
fn unpack_package(cache: &Path) -> Result<(), MachineError> {
    let work = WorkFolder::new(cache)?;
    let parts = work.0.join(UNPACKED);
    fs::create_dir(&parts).map_err(at(&parts))?;
    run("apt-get", &["download", &package()?], &parts)?;
    let archives = fs::read_dir(&parts).map_err(at(&parts))?.flatten().map(|entry| entry.path());
    let archive = archives.into_iter().find(|path| path.extension().is_some_and(|kind| kind == "deb"));
    let archive = archive.ok_or_else(no_kernel)?;
    let name = archive.file_name().unwrap_or_default().to_string_lossy();
    run("dpkg-deb", &["-x", &name, "."], &parts)?;
    fs::remove_file(&archive).map_err(at(&archive))?;
    work.publish(UNPACKED, &cache.join(UNPACKED))
}

impl Kernel {
    /// The modules that a cluster needs, each after those that it depends on.
    pub(crate) fn needed_modules(&self) -> Result<Vec<Module>, MachineError> {
        let entries = WalkDir::new(self.modules.join("kernel")).follow_links(true).into_iter().flatten();
        let files =
            Vec::from_iter(entries.filter(|entry| entry.file_type().is_file()).map(DirEntry::into_path));
        let (mut loaded, mut modules) = (BTreeSet::new(), Vec::new());
        MODULES.iter().try_for_each(|name| add_module(name, &files, &mut loaded, &mut modules))?;
        Ok(modules)
    }
}

/// Adds a module after its dependencies. One that has no file is built into the kernel.
fn add_module(
    name: &str,
    files: &[PathBuf],
    loaded: &mut BTreeSet<String>,
    modules: &mut Vec<Module>,
) -> Result<(), MachineError> {
    let name = name.replace('-', "_");
    let stem = |path: &Path| {
        let file = path.file_name()?.to_str()?;
        Some(file.split_once(".ko")?.0.replace('-', "_"))
    };
    let Some(file) = files.iter().find(|file| stem(file).as_ref() == Some(&name)) else {
        return Ok(());
    };
    if !loaded.insert(name.clone()) {
        return Ok(());
    }
    let content = read_module(file)?;
    for needed in dependencies(&content) {
        add_module(&needed, files, loaded, modules)?;
    }
    modules.push(Module { name, content });
    Ok(())
}

/// Reads a module, which may be compressed.
fn read_module(file: &Path) -> Result<Vec<u8>, MachineError> {
    let program = match file.extension().and_then(|kind| kind.to_str()) {
        Some("xz") => "xz",
        Some("zst") => "zstd",
        Some("gz") => "gzip",
        _ => return fs::read(file).map_err(at(file)),
    };
    let output = Command::new(program).arg("-dc").arg(file).output().map_err(|_| MachineError::Missing {
        what: format!("`{program}`, to unpack the modules of the kernel"),
        hint: format!("apt-get install {}", if program == "xz" { "xz-utils" } else { program }),
    })?;
    if !output.status.success() {
        return Err(at(file)(std::io::Error::other(format!("`{program}` cannot unpack it"))));
    }
    Ok(output.stdout)
}

/// The names after `depends=` in a module.
fn dependencies(module: &[u8]) -> Vec<String> {
    const KEY: &[u8] = b"\0depends=";
    let Some(start) = module.windows(KEY.len()).position(|bytes| bytes == KEY) else {
        return Vec::new();
    };
    let names = module[start + KEY.len()..].split(|&byte| byte == 0).next().unwrap_or_default();
    let names = String::from_utf8_lossy(names);
    names.split(',').filter(|name| !name.is_empty()).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modules_are_found_in_the_packages_of_debian_12_and_13() {
        for below in ["lib/modules/0.1", "usr/lib/modules/0.1"] {
            let package = tempfile::tempdir().expect("a folder");
            let (image, modules) = (package.path().join("boot/vmlinuz-0.1"), package.path().join(below));
            fs::create_dir_all(modules.join("kernel")).expect("a folder");
            assert_eq!(with_modules(&image), Some(Kernel { image, modules }));
        }
    }

    #[test]
    fn a_module_comes_after_its_dependencies() {
        let folder = tempfile::tempdir().expect("a folder");
        let kernel = folder.path().join("kernel/net");
        fs::create_dir_all(&kernel).expect("a folder");
        let module = |name: &str, depends: &str| {
            fs::write(kernel.join(name), format!("ELF\0license=GPL\0depends={depends}\0")).expect("a file");
        };
        module("bridge.ko", "stp,llc");
        module("stp.ko", "llc");
        module("llc.ko", "");
        module("unused.ko", "");
        let kernel = Kernel { image: "vmlinuz-1".into(), modules: folder.path().into() };
        let names = kernel.needed_modules().expect("modules").into_iter().map(|module| module.name);
        assert_eq!(names.collect::<Vec<_>>(), ["llc", "stp", "bridge"]);
    }
}
