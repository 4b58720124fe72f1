//! The certificates of `[tls]`. Each cluster has its own certificate authority, whose key is never stored.
//!
//! The files are beside the folders of the nodes, where no fault reaches them. The certificates are valid from 1975 to 4096, so a wrong
//! clock does not matter.

use std::collections::BTreeSet;
use std::error::Error;
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::KeyUsagePurpose::{DigitalSignature, KeyCertSign};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

use crate::systems::described::file::Tls;
use crate::systems::{Layout, NodeLayout};

/// The placeholders for [`files`].
pub(super) const PLACEHOLDERS: [&str; 5] =
    ["tls-ca", "tls-cert", "tls-key", "tls-client-cert", "tls-client-key"];

pub(super) fn files(node: &NodeLayout) -> [PathBuf; PLACEHOLDERS.len()] {
    let names = ["ca", &node.name, &format!("{}-key", node.name), "client", "client-key"];
    names.map(|name| node.folder.with_file_name(format!("tls-{name}.pem")))
}

/// Writes all files, and returns what our clients need.
pub(super) fn make(tls: &Tls, layout: &Layout) -> Result<ClientConfig, Box<dyn Error>> {
    let [ca_file, _, _, client_file, client_key_file] = files(&layout.nodes[0]);
    let (mut ca, ca_key) = (CertificateParams::default(), KeyPair::generate()?);
    ca.distinguished_name.push(DnType::CommonName, "rafture test CA");
    (ca.is_ca, ca.key_usages) = (IsCa::Ca(BasicConstraints::Unconstrained), vec![KeyCertSign]);
    let root = ca.self_signed(&ca_key)?;
    write(&ca_file, &pem("CERTIFICATE", root.der()))?;
    let issuer = Issuer::new(ca, ca_key);
    let issue = |name: &str, hosts: Vec<String>, file: &Path, key_file: &Path| {
        let (mut subject, key) = (CertificateParams::new(hosts)?, KeyPair::generate()?);
        subject.distinguished_name.push(DnType::CommonName, name);
        // Nodes are clients of each other.
        (subject.key_usages, subject.extended_key_usages) =
            (vec![DigitalSignature], vec![ServerAuth, ClientAuth]);
        // Python requires both extensions since 3.13.
        (subject.is_ca, subject.use_authority_key_identifier_extension) = (IsCa::ExplicitNoCa, true);
        let text = pem("CERTIFICATE", subject.signed_by(&key, &issuer)?.der());
        write(file, &text)?;
        // MongoDB and Kafka want both in one file. Other programs skip the certificate.
        write(key_file, &(pem("PRIVATE KEY", &key.serialize_der()) + &text))?;
        Ok::<_, Box<dyn Error>>(())
    };
    // A node may be reached through a proxy, and a fault may give it the address of another one.
    let addresses = layout.nodes.iter().flat_map(|node| node.peers.iter().chain([&node.client, &node.peer]));
    let mut hosts: BTreeSet<String> = addresses.map(|address| address.ip().to_string()).collect();
    hosts.extend(["localhost".into(), "127.0.0.1".into()].into_iter().chain(tls.names.clone()));
    for node in &layout.nodes {
        let [_, file, key_file, ..] = files(node);
        issue(&node.name, hosts.iter().chain([&node.name]).cloned().collect(), &file, &key_file)?;
    }
    issue(&tls.client_name, Vec::new(), &client_file, &client_key_file)?;
    read(layout)
}

/// What our clients need, from the files of a cluster.
pub(super) fn read(layout: &Layout) -> Result<ClientConfig, Box<dyn Error>> {
    let [ca_file, _, _, client_file, client_key_file] = files(&layout.nodes[0]);
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(ca_file)?)?;
    let (certificate, key) =
        (CertificateDer::from_pem_file(client_file)?, PrivateKeyDer::from_pem_file(client_key_file)?);
    #[expect(deprecated, reason = "ring has no post-quantum algorithms, which a test cluster does not need")]
    let config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()));
    let config = config.with_safe_default_protocol_versions()?.with_root_certificates(roots);
    Ok(config.with_client_auth_cert(vec![certificate], key)?)
}

fn pem(label: &str, bytes: &[u8]) -> String {
    // A line has 64 characters (RFC 7468).
    let lines: String = bytes.chunks(48).map(|chunk| BASE64_STANDARD.encode(chunk) + "\n").collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}

/// Some servers refuse a key that other users can read.
fn write(path: &Path, text: &str) -> Result<(), String> {
    let file = File::options().write(true).create(true).truncate(true).mode(0o600).open(path);
    file.and_then(|mut file| file.write_all(text.as_bytes()))
        .map_err(|error| format!("`{}`: {error}", path.display()))
}
