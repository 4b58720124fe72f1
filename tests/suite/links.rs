//! Each link of a stored night leads somewhere: in a folder that was moved, through `serve`, and after `prune`.
//! Each page on the way is readable in dark mode, in a narrow and in a wide window.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Stdio};

use crate::command::{Folder, has_python, need};
use crate::webdriver::{Browser, in_each};

const NIGHT: &str = "name = 'n'\ncanary = false\n[matrix]\nseeds = 2\n\
                     [run]\nsystem = 'store.toml'\nfaults = 'none'\ntime-limit = '2s'\nnodes = 1\nrate = 100\n";

struct Serving(Child);

impl Drop for Serving {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

fn exists(address: &str) -> bool {
    if let Some(path) = address.strip_prefix("file://") {
        return Path::new(path).exists();
    }
    let (host, path) = address.strip_prefix("http://").and_then(|rest| rest.split_once('/')).expect(address);
    let mut stream = TcpStream::connect(host).expect("the server");
    write!(stream, "GET /{path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n").expect("a request");
    let status = BufReader::new(stream).lines().map_while(Result::ok).next().expect("an answer");
    status.contains(" 200 ") || status.contains(" 303 ")
}

/// Opens each page that links lead to, from `first` on. Returns the names of all files that they name.
fn follow_links(browser: &Browser, first: &str) -> BTreeSet<String> {
    let (mut seen, mut open) = (BTreeSet::from([first.to_owned()]), vec![first.to_owned()]);
    while let Some(page) = open.pop() {
        browser.open(&page);
        browser.assert_readable();
        let links = browser.value("[...document.links].map((link) => link.href.split(/[#?]/)[0])");
        for link in links.as_array().expect("links").iter().filter_map(|link| link.as_str()) {
            if seen.insert(link.into()) {
                assert!(exists(link), "{page} has a link to {link}");
                let name = link.rsplit('/').next().unwrap_or_default();
                open.extend((name.ends_with(".html") || !name.contains('.')).then(|| link.to_owned()));
            }
        }
    }
    seen.iter().filter_map(|address| Some(address.rsplit_once('/')?.1.to_owned())).collect()
}

#[test]
#[ignore = "second tier: a browser"]
fn no_link_of_a_night_is_dead() {
    need!(has_python());
    let folder = Folder::copy_of(&["server"]);
    folder.write("switches", "stale\nharmless");
    folder.write("night.toml", NIGHT);
    folder.end("campaign night.toml --night first").with_code(1);
    fs::rename(folder.join("runs"), folder.join("moved")).expect("a new name");
    let mut command = folder.command("serve --store moved --listen 127.0.0.1:0");
    let mut server = Serving(command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().expect("a server"));
    let output = BufReader::new(server.0.stdout.as_mut().expect("a pipe"));
    let served = output.lines().map_while(Result::ok).next().expect("its address");
    let stored = format!("file://{}", folder.join("moved/n/nights/first/night.html").display());
    in_each(|browser| {
        browser.resize(500);
        for first in [&stored, &served] {
            let files = follow_links(browser, first);
            let needed =
                ["night.html", "report.html", "counterexample.html", "description.toml", "stderr.log"];
            assert!(needed.iter().all(|file| files.contains(*file)), "{first}: {files:?}");
        }
    });
    folder.end("prune --store moved --keep-last 1").with_code(0);
    in_each(|browser| {
        for first in [&stored, &format!("{served}night/n/first/")] {
            follow_links(browser, first);
            browser.open(first);
            assert!(browser.elements().contains("Some reports are deleted"), "{first}");
        }
    });
}
