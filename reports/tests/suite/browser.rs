//! Tests the scripts of `counterexample.html` and `report.html` in Chromium and in Firefox. An additional script does what a reader may do, and
//! records the state after each action. Without a browser, the tests are skipped, or fail if `RAFTURE_REQUIRE_ALL` is set.

use rafture_checker::check::{Limits, Question, check};
use rafture_checker::consistency::Consistency;
use rafture_checker::history::{Event, EventKind, History, Process};
use rafture_checker::models::ModelKind;
use rafture_reports::measure::RunHistory;
use rafture_reports::{
    CounterexamplePage, FaultSpan, LeaderChange, RunFolder, RunView, counterexample_html, write_reports,
};
use serde_json::{Value, json};

use crate::webdriver::{Browser, in_each};

const OPERATIONS: u64 = 1000;
const KEYS: u64 = 4;

/// Does what a reader may do, and records the number of visible bars or the shown text after each action.
const READER: &str = r#"<script>
const seen = {}, field = (id) => document.getElementById(id), box = canvas.getBoundingClientRect();
const at = { clientX: box.left + 300, clientY: box.top + 20, bubbles: true, cancelable: true };
const bars = (name) => { draw(); seen[name] = inView; };
const press = (key) => canvas.dispatchEvent(new KeyboardEvent("keydown", { key, bubbles: true }));
const enter = (id, words) => { field(id).value = words; field(id).dispatchEvent(new Event("input")); };
bars("violation");
enter("key", ""); field("all").click(); bars("all");
const under = timeAt(300);
canvas.dispatchEvent(new WheelEvent("wheel", { ...at, deltaY: -300 })); bars("wheel");
seen.moved = Math.abs(timeAt(300) - under) / length;
const left = view[0];
press("ArrowRight"); seen.later = view[0] - left;
press("0"); bars("zero");
press("+"); bars("plus");
press("0"); enter("key", "k1"); bars("key");
enter("key", "none of them"); seen.wrong = field("key").getAttribute("aria-invalid");
enter("key", ""); enter("find", "write 500");
field("find").dispatchEvent(new KeyboardEvent("keydown", { key: "Enter" }));
draw(); seen.found = tip.hidden ? "" : tip.textContent;
press("Escape"); draw(); seen.hidden = tip.hidden;
const bar = data.culprit;
violation(); draw();
canvas.dispatchEvent(new PointerEvent("pointermove", { ...at,
  clientX: box.left + place((begin[bar] + drawn[bar]) / 2), clientY: box.top + lane[bar] * laneHeight + 12 }));
seen.pointed = tip.hidden ? "" : tip.textContent;
choose(bar);
field("find").dispatchEvent(new KeyboardEvent("keydown", { key: "Enter" }));
seen.wrapped = label(chosen);
seen.tally = tally.textContent;
const answer = document.createElement("pre");
answer.id = "seen"; answer.textContent = JSON.stringify(seen).replace(/</g, "");
document.body.append(answer);
</script></body>"#;

/// The same for the time axis of a report.
const AXIS_READER: &str = r##"<script>{
const seen = {}, whole = view[1], box = () => canvas.getBoundingClientRect();
const at = (x, y) => ({ clientX: box().left + x, clientY: box().top + y, bubbles: true, cancelable: true, pointerType: "mouse", pointerId: 1 });
const press = (key) => canvas.dispatchEvent(new KeyboardEvent("keydown", { key, bubbles: true }));
const span = (name) => { seen[name] = (view[1] - view[0]) / whole; };
draw(); span("all");
canvas.setPointerCapture = () => {};
const [from, until] = [timeAt(300), timeAt(500)];
canvas.dispatchEvent(new PointerEvent("pointerdown", at(300, 200)));
canvas.dispatchEvent(new PointerEvent("pointermove", at(500, 200)));
canvas.dispatchEvent(new PointerEvent("pointerup", at(500, 200)));
seen.dragged = Math.abs(view[0] - from) + Math.abs(view[1] - until) < whole / 1e3;
press("0"); span("zero");
canvas.dispatchEvent(new WheelEvent("wheel", { ...at(300, 200), deltaY: -300 })); span("unfocused");
canvas.focus();
canvas.dispatchEvent(new WheelEvent("wheel", { ...at(300, 200), deltaY: -300 })); span("focused");
press("0"); press("+"); span("plus");
const left = view[0];
press("ArrowRight"); seen.later = view[0] - left;
document.querySelector(".tools .strong").click();
location.hash = document.querySelector(".tools .strong").getAttribute("href"); follow();
seen.violation = [view[0] / 1e6, view[1] / 1e6];
location.hash = ""; dispatchEvent(new Event("hashchange")); span("back");
press("+"); document.getElementById("all").click(); span("button"); draw();
const worst = points.lasted.indexOf(slowestUs), panel = panels.find((panel) => panel.draw === drawLatency);
canvas.dispatchEvent(new PointerEvent("pointermove", at(place(points.at[worst]), latencyY(slowestUs, panel.top, panel.bottom))));
seen.worst = tip.hidden ? "" : tip.textContent;
press("Escape"); seen.hidden = tip.hidden;
press("."); seen.read = announcement.textContent;
seen.range = range.textContent;
seen.wide = document.documentElement.scrollWidth - innerWidth;
seen.board = document.querySelector(".board").getBoundingClientRect().bottom + scrollY;
const plots = [...document.querySelectorAll("figure")];
seen.cut = plots.filter((plot) => !plot.offsetWidth || plot.scrollWidth > plot.clientWidth + 1).length;
seen.fallback = document.querySelector("noscript svg") !== null;
const answer = document.createElement("pre");
answer.id = "seen"; answer.textContent = JSON.stringify(seen).replace(/</g, "");
document.body.append(answer);
}</script></body>"##;

/// Sequential writes on four keys, and finally a stale read of the first key.
fn page() -> String {
    let mut events = Vec::new();
    for number in 0..OPERATIONS {
        let is_read = number == OPERATIONS - 1;
        let (f, value) = if is_read { ("read", json!(0)) } else { ("write", json!(number)) };
        let key = if is_read { 0 } else { number % KEYS };
        for (kind, time) in [(EventKind::Invoke, number * 10), (EventKind::Ok, number * 10 + 8)] {
            let is_asked = is_read && kind == EventKind::Invoke;
            events.push(Event {
                index: 0,
                time: time * 1_000_000,
                process: Process::Client(number % 5),
                kind,
                f: f.into(),
                key: Some(json!(format!("k{key}"))),
                value: if is_asked { Value::Null } else { value.clone() },
                node: None,
                error: None,
                is_final: false,
            });
        }
    }
    let history = History::of(&events).expect("one after another");
    let outcome =
        check(&history, &Question::strongest(ModelKind::Register), &Limits::NONE).expect("registers");
    assert!(outcome.failure.is_some(), "the read is stale");
    counterexample_html(&CounterexamplePage {
        title: "a stale read",
        verdict: outcome.verdict,
        facts: &[],
        reason: None,
        consistency: Consistency::Linearizable,
        failure: outcome.failure.as_ref(),
        answer: None,
        history: &history,
        faults: &[],
        command: None,
        has_report: false,
    })
}

/// Shows a page that ends with an additional script, and returns the record of that script.
fn answer(browser: &Browser, page: &str) -> Value {
    browser.show(page);
    let seen = browser.value("document.getElementById('seen')?.textContent");
    serde_json::from_str(seen.as_str().expect("a script of the page failed")).expect("JSON")
}

/// Ten seconds of writes, one of which takes 2.5 s; a fault, two leaders, and a stale read at 4.0 to 4.1 s.
fn report() -> String {
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::write(folder.path().join("plan.json"), "{}").expect("a plan");
    let folder = RunFolder::open(folder.path()).expect("a plan makes a run");
    let of = |number: u64, time_ms: u64, kind| Event {
        index: 0,
        time: time_ms * 1_000_000,
        process: Process::Client(number),
        kind,
        f: "write".into(),
        key: Some(json!("<k>")),
        value: json!(number),
        node: Some("n2".into()),
        error: None,
        is_final: false,
    };
    let mut history: Vec<Event> = (0..OPERATIONS)
        .flat_map(|number| {
            let (from, lasts) = (number * 10, if number == 300 { 2_500 } else { 4 + number % 7 });
            [of(number, from, EventKind::Invoke), of(number, from + lasts, EventKind::Ok)]
        })
        .collect();
    history.sort_by_key(|event| event.time);
    let operation = |process, label: &str, invoked_ms: u64, completed_ms: u64, culprit| {
        let (invoked_ns, completed_ns) = (invoked_ms * 1_000_000, completed_ms * 1_000_000);
        json!({"process": process, "f": "f", "label": label, "invoked_ns": invoked_ns, "completed_ns": completed_ns, "culprit": culprit})
    };
    let failure = json!({
        "key": "k2", "anomaly": "stale read",
        "sentence": "client 3 read k2 = 26002 at 4.100 s, but the value had already been replaced: client 9 read k2 = 26004 at 4.048 s",
        "operations": [
            operation(2, "write 26002", 4_000, 4_010, false),
            operation(4, "write 26004", 4_005, 4_020, false),
            operation(9, "read → 26004", 4_030, 4_048, false),
            operation(3, "read → 26002", 4_050, 4_100, true),
        ],
    });
    let results = json!({
        "verdict": "invalid", "name": "register", "run": "1-1", "system": "rafture", "workload": "register", "nodes": 3,
        "network": "proxy", "seed": 1, "command": "rafture run --seed 1", "started_at": "2026-07-24T09:15:02Z",
        "time_limit_s": 10.0, "seconds": 12.0, "throughput": 100.0, "faults": {}, "latency": {}, "operations": {},
        "checkers": {"linearizability": {"verdict": "invalid", "failure": failure}},
        "answer": "n2 answered; it had been partitioned for 250 ms, and n5 was leader of term 2",
        "recovery": {"count": 0, "p50_ms": null, "p99_ms": null, "max_ms": null, "by_fault": {}, "each": []},
    });
    let results = serde_json::from_value(results).expect("results");
    let fault = FaultSpan {
        kind: "kill".into(),
        label: "kill@leader".into(),
        nodes: vec!["n1".into()],
        applied_ns: Some(3_000_000_000),
        undone_ns: Some(5_000_000_000),
        ..FaultSpan::default()
    };
    let leader = |time_ns, node: &str, term| LeaderChange { time_ns, node: node.into(), term };
    let leaders = [leader(-5, "n1", 2), leader(3_400_000_000, "n2", 3)];
    let run = RunView {
        results: &results,
        history: &RunHistory::of(&history),
        checked: Some(&History::of(&history).expect("one after another")),
        faults: &[fault],
        leaders: &leaders,
    };
    write_reports(&folder, &run).expect("reports");
    folder.read("report.html").expect("a report")
}

#[test]
#[ignore = "second tier: a browser"]
fn the_time_axis_zooms_describes_the_pointed_time_and_follows_links() {
    in_each(|browser| {
        let seen = answer(browser, &report().replace("</body>", AXIS_READER));
        let part = |name: &str| seen[name].as_f64().unwrap_or_else(|| panic!("{name}: {seen:#}"));
        for name in ["all", "zero", "unfocused", "back", "button"] {
            assert_eq!(part(name), 1.0, "{name}: {seen:#}");
        }
        assert_eq!(seen["dragged"], true, "the selected part fills the axis: {seen:#}");
        assert!(part("focused") < 0.8 && (part("plus") - 0.5).abs() < 0.01, "{seen:#}");
        assert!(part("later") > 0.0, "{seen:#}");
        // The violation of 0.1 s with 0.4 s on both sides.
        let [from, until] = [0, 1].map(|at| seen["violation"][at].as_f64().unwrap_or_default());
        assert!((from - 3.6).abs() < 0.01 && (until - 4.5).abs() < 0.01, "{seen:#}");
        let worst = seen["worst"].as_str().unwrap_or_default();
        assert!(worst.starts_with("write k> 300duration"), "{worst}");
        for words in [
            "duration2.50 s",
            "outcomeok",
            "client300",
            "noden2",
            "faultkill@leader",
            "leadernone known since n1 stopped",
        ] {
            assert!(worst.contains(words), "`{words}` is not in `{worst}`");
        }
        assert_eq!(seen["hidden"], true);
        let read = seen["read"].as_str().unwrap_or_default();
        assert!(read.contains("leader n1") && read.contains("successes of n2"), "{read}");
        assert_eq!(seen["range"], "whole run");
        assert_eq!(seen["fallback"], false, "the static plots are only for readers without JavaScript");
    });
}

/// Phones are at least 360 px wide. The window of the browser cannot be that narrow, so a style limits the page.
#[test]
#[ignore = "second tier: a browser"]
fn the_page_fits_the_width_of_a_phone() {
    in_each(|browser| {
        let narrow = "<style>html{width:360px;overflow-x:auto}body{width:360px}</style></head>";
        let page = report().replace("</head>", narrow).replace("</body>", AXIS_READER);
        let page = page.replace(
            "seen.wide = document.documentElement.scrollWidth - innerWidth",
            "seen.wide = document.body.scrollWidth - 360",
        );
        browser.resize(600);
        let seen = answer(browser, &page);
        assert_eq!([&seen["wide"], &seen["cut"]], [0, 0], "{seen:#}");
        // Of a phone with 844 pixels, the browser uses about 100.
        assert!(seen["board"].as_f64() < Some(744.0), "the violation is on the first screen: {seen:#}");
    });
}

#[test]
#[ignore = "second tier: a browser"]
fn zoom_keys_filter_and_hover_change_what_is_drawn() {
    in_each(|browser| {
        let seen = answer(browser, &page().replace("</body>", READER));
        let count = |name: &str| seen[name].as_u64().unwrap_or_else(|| panic!("{name}: {seen:#}"));
        assert_eq!(count("all"), OPERATIONS);
        assert!(count("violation") < OPERATIONS / 2, "the violation is in the midst of everything: {seen:#}");
        assert!((OPERATIONS / 4..OPERATIONS * 3 / 4).contains(&count("wheel")), "{seen:#}");
        assert!(seen["moved"].as_f64() < Some(0.001), "what is under the pointer stays there: {seen:#}");
        assert!(seen["later"].as_f64() > Some(0.0), "{seen:#}");
        assert_eq!(count("zero"), OPERATIONS);
        assert!((OPERATIONS / 2..OPERATIONS).contains(&count("plus")), "{seen:#}");
        // The operations of this key, and those of the violation.
        assert_eq!(count("key"), OPERATIONS / KEYS + 3, "{seen:#}");
        assert_eq!(seen["wrong"], "true");
        let found = seen["found"].as_str().unwrap_or_default();
        assert!(found.starts_with("write 500client0operationwritekeyk0"), "{found}");
        assert_eq!(seen["hidden"], true);
        let pointed = seen["pointed"].as_str().unwrap_or_default();
        assert!(pointed.starts_with("read → 0client4operationreadkeyk0result0"), "{pointed}");
        assert_eq!(seen["wrapped"], "write 500", "the search goes on at the start");
        assert!(seen["tally"].as_str().is_some_and(|tally| tally.ends_with(" of 1,000 visible")), "{seen:#}");
    });
}

#[test]
#[ignore = "second tier: a browser"]
fn the_mouse_selects_a_bar_in_the_history_and_in_the_drawing() {
    // WebDriver sees only the properties of the window.
    let script = "<script>window.isCulprit = () => chosen === data.culprit; window.reset = () => choose(0);
window.culpritBar = () => {
  canvas.scrollIntoView(); violation(); draw();
  const bar = data.culprit, box = canvas.getBoundingClientRect();
  return [box.left + place((begin[bar] + drawn[bar]) / 2), box.top + lane[bar] * laneHeight + 12];
};
window.drawnBar = () => {
  const bar = document.querySelector(`.board [data-at='${data.culprit}']`);
  bar.scrollIntoView({ block: 'center' });
  const box = bar.getBoundingClientRect();
  return [box.left + box.width / 2, box.top + box.height / 2];
};</script></body>";
    in_each(|browser| {
        browser.show(&page().replace("</body>", script));
        for point in ["window.culpritBar()", "window.drawnBar()"] {
            assert_eq!(browser.value("(window.reset(), window.isCulprit())"), false);
            browser.click_at(point);
            assert_eq!(browser.value("window.isCulprit()"), true, "{point}");
        }
    });
}
