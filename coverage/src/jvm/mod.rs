//! The JVM: `agent` gets the counters from JaCoCo's agent, and this file reads them with JaCoCo's command line.

pub(crate) mod agent;

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use quick_xml::Reader;
use quick_xml::events::{BytesStart, Event};
use serde::{Deserialize, Serialize};

use crate::profile::FileProfile;
use crate::setup::Setup;
use crate::tool::{entries, output};
use agent::Probes;

/// The agent copies each class that it instruments into this folder. JaCoCo needs them for its report.
const CLASSES: &str = "classes";
const HINT: &str = "JaCoCo must know the version of the classes; compile them for an older Java";

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Jacoco {
    /// A `java` that finds the command line.
    pub(crate) java: PathBuf,
    pub(crate) agent: PathBuf,
    /// Patterns of the classes that get counters, and of those that do not.
    pub(crate) includes: Vec<String>,
    pub(crate) excludes: Vec<String>,
}

impl Jacoco {
    /// The flag of a JVM whose agent connects to `address`, and leaves its classes in `folder`.
    pub(crate) fn flag(&self, address: std::net::SocketAddr, folder: &Path) -> String {
        format!(
            "'-javaagent:{}=output=tcpclient,address={},port={},classdumpdir={},includes={},excludes={}'",
            self.agent.display(),
            address.ip(),
            address.port(),
            folder.join(CLASSES).display(),
            self.includes.join(":"),
            self.excludes.join(":")
        )
    }

    /// Reads these `probes` of the nodes that had these `folders` of `place`. Also returns the checksum of each class.
    pub(crate) fn read(
        &self,
        place: &Path,
        folders: &[&str],
        probes: &Probes,
        setup: &Setup,
    ) -> Result<(Vec<FileProfile>, BTreeMap<String, String>), String> {
        let mut classes = BTreeMap::new();
        let gathered = fs::create_dir_all(place.join(CLASSES)).and_then(|()| {
            for folder in folders {
                gather(&place.join(folder).join(CLASSES), "", &place.join(CLASSES), &mut classes)?;
            }
            fs::write(place.join("jvm.exec"), probes.file())
        });
        gathered.map_err(|error| format!("cannot write into `{}`: {error}", place.display()))?;
        let mut java = Command::new(&self.java);
        java.current_dir(place).args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData"]);
        java.args(["org.jacoco.cli.internal.Main", "report", "jvm.exec", "--quiet"]);
        output(java.args(["--classfiles", CLASSES, "--xml", "jvm.xml"]), HINT)?;
        let text = fs::read_to_string(place.join("jvm.xml")).map_err(|error| error.to_string())?;
        let mut files = parse(&text).map_err(|error| format!("cannot read JaCoCo's report: {error}"))?;
        for file in &mut files {
            file.path = setup.jvm_files.get(&file.name).cloned().unwrap_or_default();
        }
        Ok((files, classes))
    }
}

/// Moves one whole copy of each class from `folder` into `to`. The name of a copy is `NAME.CHECKSUM.class`.
fn gather(folder: &Path, package: &str, to: &Path, classes: &mut BTreeMap<String, String>) -> io::Result<()> {
    for (name, path) in entries(folder) {
        let Some((class, id)) = name.strip_suffix(".class").and_then(|stem| stem.rsplit_once('.')) else {
            gather(&path, &format!("{package}{name}."), to, classes)?;
            continue;
        };
        let class = format!("{package}{class}");
        // A kill can cut a copy short.
        if !classes.contains_key(&class) && format!("{:016x}", class_id(fs::read(&path)?)) == id {
            fs::rename(path, to.join(format!("{id}.class")))?;
            classes.insert(class, id.to_owned());
        }
    }
    Ok(())
}

/// JaCoCo's checksum: a CRC-64, for which a class of Java 9 counts as one of Java 8.
fn class_id(mut class: Vec<u8>) -> u64 {
    if class.get(6..8) == Some(&[0, 53]) {
        class[7] = 52;
    }
    let step = |sum: u64, _| (sum >> 1) ^ ((sum & 1) * 0xd800_0000_0000_0000);
    class.into_iter().fold(0, |sum, byte| (0..8).fold(sum ^ u64::from(byte), step))
}

/// A package lists its classes with their methods, and then its source files with their lines.
fn parse(xml: &str) -> Result<Vec<FileProfile>, quick_xml::Error> {
    let mut files = BTreeMap::<String, FileProfile>::new();
    let (mut reader, mut package, mut class, mut name) =
        (Reader::from_str(xml), String::new(), String::new(), String::new());
    loop {
        let tag = match reader.read_event()? {
            Event::Start(tag) | Event::Empty(tag) => tag,
            Event::Eof => return Ok(files.into_values().filter(|file| !file.lines.is_empty()).collect()),
            _ => continue,
        };
        let (text, number) =
            (|key| attribute(&tag, key), |key| attribute(&tag, key).parse::<u32>().unwrap_or(0));
        let in_package = |file: String| Path::new(&package).join(file).display().to_string();
        let new = || FileProfile::new(name.clone(), PathBuf::new());
        match tag.name().as_ref() {
            b"package" => package = text("name"),
            b"class" => (class, name) = (text("name"), in_package(text("sourcefilename"))),
            b"sourcefile" => name = in_package(text("name")),
            // A lambda belongs to the method around it.
            b"method" if !text("name").starts_with("lambda$") => {
                let (class, method) = (class.rsplit('/').next().unwrap_or_default(), text("name"));
                let function =
                    if method.contains("init&gt;") { class.into() } else { format!("{class}.{method}") };
                files.entry(name.clone()).or_insert_with(new).functions.insert(number("line"), function);
            }
            b"line" => {
                let file = files.entry(name.clone()).or_insert_with(new);
                file.lines.insert(number("nr"), number("ci") > 0);
                // Kotlin gives the code of inlined functions numbers beyond the end of the file.
                file.anchors.extend(name.ends_with(".java").then_some((number("nr"), 1)));
            }
            _ => {}
        }
    }
}

/// As it stands in the file, with its entities.
fn attribute(tag: &BytesStart<'_>, key: &str) -> String {
    let found = tag.try_get_attribute(key).ok().flatten();
    found.map(|found| String::from_utf8_lossy(&found.value).into_owned()).unwrap_or_default()
}
