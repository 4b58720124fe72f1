//! Real browsers, through the WebDriver protocol. The tests of the program use this file too.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use skipped_tests::skip;

/// How long a browser may need for one step on a busy machine.
const PATIENCE: Duration = Duration::from_secs(120);
/// Each driver with the words before its port, in the line that says that it listens.
const DRIVERS: [(&str, &str); 2] =
    [("chromedriver", "successfully on port "), ("geckodriver", "Listening on 127.0.0.1:")];

/// Lists what a reader cannot read in dark mode. A shade goes from 0 for black to 255 for white.
const FLAWS: &str = r#"(() => {
const shade = (colour) => colour.match(/[\d.]+/g).slice(0, 3).reduce((sum, part) => sum + part / 3, 0);
const ground = (element) => {
  const colour = element ? getComputedStyle(element).backgroundColor : "rgb(255, 255, 255)";
  return colour.startsWith("rgb(") ? shade(colour) : ground(element.parentElement);
};
const isInverted = (element) =>
  element && (getComputedStyle(element).filter.includes("invert") || isInverted(element.parentElement));
const flaws = document.documentElement.scrollWidth > innerWidth ? ["the page is wider than its window"] : [];
for (const element of document.querySelectorAll("body, body :not(svg *)")) {
  const area = element.offsetWidth * element.offsetHeight, name = element.outerHTML.slice(0, 80);
  const hasText = [...element.childNodes].some((node) => node.nodeType === Node.TEXT_NODE && node.data.trim());
  if (area > 10000 && ground(element) > 128 && !isInverted(element)) flaws.push(`bright: ${name}`);
  if (area && hasText && Math.abs(shade(getComputedStyle(element).color) - ground(element)) < 60) flaws.push(`faint: ${name}`);
}
return flaws;
})()"#;

pub(crate) struct Browser {
    driver: Child,
    port: u16,
    session: String,
    /// It has the profile and the temporary files of the browser.
    home: tempfile::TempDir,
}

/// Runs a test in Chromium, and then in Firefox. A browser whose driver is missing counts as a skipped test.
pub(crate) fn in_each(test: impl Fn(&Browser)) {
    for (driver, before_port) in DRIVERS {
        println!("in the browser of {driver}");
        match Browser::start(driver, before_port) {
            Some(browser) => test(&browser),
            None => skip(&format!("no {driver} is in the search path")),
        }
    }
}

impl Browser {
    fn start(driver: &str, before_port: &str) -> Option<Browser> {
        let home = tempfile::tempdir().expect("a folder");
        let mut command = Command::new(driver);
        command.arg("--port=0").envs(["HOME", "TMPDIR"].map(|name| (name, home.path())));
        let mut driver = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().ok()?;
        let mut lines = BufReader::new(driver.stdout.take().expect("a pipe")).lines().map_while(Result::ok);
        let port = lines.find_map(|line| line.split_once(before_port)?.1.trim_end_matches('.').parse().ok());
        // The driver would block on a full pipe.
        std::thread::spawn(move || lines.count());
        let mut browser = Browser { driver, port: port.expect("a port"), session: String::new(), home };
        // Both drivers turn off telemetry, updates and other requests in the background. The colour scheme 0 is dark mode.
        let options = json!({
            "goog:chromeOptions": {"args": [
                "--headless", "--no-sandbox", "--disable-gpu", "--disable-component-update",
                "--blink-settings=preferredColorScheme=0",
            ]},
            "moz:firefoxOptions": {"args": ["--headless"], "prefs": {"layout.css.prefers-color-scheme.content-override": 0}},
        });
        let session = browser.ask("POST", "", &json!({"capabilities": {"alwaysMatch": options}}));
        browser.session = format!("/{}", session["sessionId"].as_str().expect("a session"));
        browser.resize(1200);
        Some(browser)
    }

    pub(crate) fn resize(&self, width: u32) {
        self.ask("POST", "/window/rect", &json!({"width": width, "height": 1000}));
    }

    /// Returns when the page has loaded.
    pub(crate) fn open(&self, address: &str) {
        self.ask("POST", "/url", &json!({"url": address}));
    }

    /// The same for a page that is no file yet.
    pub(crate) fn show(&self, page: &str) {
        let file = self.home.path().join("page.html");
        std::fs::write(&file, page).expect("room for a page");
        self.open(&format!("file://{}", file.display()));
    }

    /// The value of an expression in JavaScript.
    pub(crate) fn value(&self, expression: &str) -> Value {
        self.ask("POST", "/execute/sync", &json!({"script": format!("return {expression}"), "args": []}))
    }

    /// The elements of the page, as its scripts have left them.
    pub(crate) fn elements(&self) -> String {
        self.ask("GET", "/source", &Value::Null).as_str().expect("a text").into()
    }

    /// Fails if the page is wider than the window, or has a bright area or a faint text in dark mode.
    pub(crate) fn assert_readable(&self) {
        assert_eq!(self.value(FLAWS), json!([]), "{}", self.value("location.href"));
    }

    pub(crate) fn wait_for(&self, condition: &str) {
        let deadline = Instant::now() + PATIENCE;
        while self.value(condition) != true {
            assert!(Instant::now() < deadline, "never true: {condition}\n{}", self.elements());
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Clicks on the first element that fits a selector of CSS.
    pub(crate) fn click(&self, selector: &str) {
        let found = self.ask("POST", "/element", &json!({"using": "css selector", "value": selector}));
        let id = found.as_object().and_then(|found| found.values().next()?.as_str()).expect("an element");
        self.ask("POST", &format!("/element/{id}/click"), &json!({}));
    }

    /// Clicks with the mouse on the point of the window that an expression gives as `[x, y]`.
    pub(crate) fn click_at(&self, point: &str) {
        let point = self.value(&format!("({point}).map(Math.round)"));
        let steps = json!([
            {"type": "pointerMove", "x": point[0], "y": point[1]},
            {"type": "pointerDown", "button": 0},
            {"type": "pointerUp", "button": 0},
        ]);
        self.ask(
            "POST",
            "/actions",
            &json!({"actions": [{"type": "pointer", "id": "mouse", "actions": steps}]}),
        );
    }

    pub(crate) fn back(&self) {
        self.ask("POST", "/back", &json!({}));
    }

    fn ask(&self, method: &str, path: &str, body: &Value) -> Value {
        let answer = self.exchange(method, path, body).expect("an answer of the driver");
        assert!(answer["value"].get("error").is_none(), "{path} {body}: {answer}");
        answer["value"].clone()
    }

    fn exchange(&self, method: &str, path: &str, body: &Value) -> std::io::Result<Value> {
        let (mut stream, Browser { port, session, .. }) =
            (TcpStream::connect(("127.0.0.1", self.port))?, self);
        stream.set_read_timeout(Some(PATIENCE))?;
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let head = format!(
            "Host: 127.0.0.1:{port}\r\nContent-Type: application/json\r\nContent-Length: {}",
            body.len()
        );
        stream.write_all(
            format!("{method} /session{session}{path} HTTP/1.1\r\n{head}\r\n\r\n{body}").as_bytes(),
        )?;
        let mut reader = BufReader::new(stream);
        reader.by_ref().lines().map_while(Result::ok).find(String::is_empty);
        // The driver keeps the connection open, so only the end of the value ends the answer.
        let value = serde_json::Deserializer::from_reader(reader).into_iter().next();
        Ok(value.ok_or(std::io::ErrorKind::UnexpectedEof)??)
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        let _ = self.exchange("DELETE", "", &Value::Null);
        let _ = self.driver.kill().and_then(|()| self.driver.wait());
    }
}
