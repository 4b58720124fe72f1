//! The client kits. Each is one file in `kits/`: first the user's part, which talks to the built-in node, and then the protocol.

/// The name of the description beside a kit.
pub const DESCRIPTION: &str = "store.toml";
/// That of a second one, which defines its own workload.
pub const OWN_WORKLOAD: &str = "tickets.toml";

/// A client process in one language.
#[derive(Debug)]
pub struct Kit {
    pub language: &'static str,
    /// The name and the text of its file.
    pub source: (&'static str, &'static str),
    /// The same for what its build needs.
    manifest: Option<(&'static str, &'static str)>,
    /// The command that builds it. A run cannot do that, because it has no network.
    pub build: Option<&'static str>,
    exec: &'static [&'static str],
}

pub const KITS: [Kit; 4] = [
    Kit {
        language: "python",
        source: ("client.py", include_str!("kits/client.py")),
        manifest: None,
        build: None,
        exec: &["python3", "client.py"],
    },
    Kit {
        language: "go",
        source: ("client.go", include_str!("kits/client.go")),
        manifest: Some(("go.mod", "module client\n\ngo 1.22\n")),
        build: Some("go build -o client client.go"),
        exec: &["./client"],
    },
    // The description of Ratis has the second part too.
    Kit {
        language: "java",
        source: ("Client.java", concat!(include_str!("kits/Client.java"), include_str!("kits/Kit.java"))),
        manifest: None,
        build: None,
        exec: &["java", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "Client.java"],
    },
    Kit {
        language: "rust",
        source: ("client.rs", include_str!("kits/client.rs")),
        manifest: Some(("Cargo.toml", CARGO)),
        build: Some("cargo build --release --target-dir target"),
        exec: &["target/release/client"],
    },
];

const CARGO: &str = r#"[package]
name = "client"
edition = "2024"

[[bin]]
name = "client"
path = "client.rs"

[dependencies]
serde_json = "1"

[workspace]
"#;

impl Kit {
    /// The name and the text of each file of its folder.
    pub fn files(&self) -> Vec<(String, String)> {
        let hint = self
            .build
            .map(|build| format!("\ninstall = \"build the server; for the client: {build}\""))
            .unwrap_or_default();
        let [store, tickets] = [include_str!("kits/store.toml"), include_str!("kits/tickets.toml")]
            .map(|text| text.replace("exec = []", &format!("exec = {:?}{hint}", self.exec)));
        [self.source, (DESCRIPTION, &store), (OWN_WORKLOAD, &tickets)]
            .into_iter()
            .chain(self.manifest)
            .map(|(name, text)| (name.into(), text.into()))
            .collect()
    }
}
