//! `report.html` of a tuning: one self-contained file. First the recommendation, then the data behind it, then what was run.
//!
//! The templates escape all texts, and `document` makes invisible characters visible.

mod election;
mod recommendation;
mod settings;

use maud::{Markup, html};

use super::{NetworkFacts, Tuning, labels};
use crate::page::Column::{Number, Text};
use crate::page::{SCRIPT, STYLE, command, document, facts, folded, picture, table};
use crate::plot::Plot;
use crate::wording::number;

/// The page must stay below 2 MB, so plots beyond this size are only linked.
const PICTURES_BYTES_MAX: usize = 1_400_000;
/// A larger matrix is only in `tune.json`.
const MATRIX_MAX: usize = 15;

pub(super) fn html(tuning: &Tuning, plots: &[Plot], has_simulated: bool) -> String {
    let title = match &tuning.recommendation {
        Some(one) => format!("{} · election timeouts of {}", labels::timeout(&one.timing), tuning.system),
        None => format!("election timeouts of {}", tuning.system),
    };
    let pictures = Pictures::of(plots);
    let (diagnosis, sections) = super::section::split(&tuning.sections);
    let main = html! {
        (recommendation::section(tuning, diagnosis, &pictures))
        (settings::section(tuning))
        @for section in sections { (section.html()) }
        (election::section(tuning, &pictures))
        (settings::steady(tuning))
        (what_was_run(tuning, has_simulated))
    };
    document(&title, &[STYLE, include_str!("tune.css")], &main, &html! {}, &[SCRIPT])
}

struct Pictures<'a> {
    plots: &'a [Plot],
    /// The number of plots that are part of the page.
    shown: usize,
}

impl<'a> Pictures<'a> {
    fn of(plots: &'a [Plot]) -> Pictures<'a> {
        let sizes = plots.iter().scan(0, |sum, plot| {
            *sum += plot.svg.len();
            Some(*sum)
        });
        Pictures { plots, shown: sizes.take_while(|sum| *sum <= PICTURES_BYTES_MAX).count() }
    }

    /// A plot with its caption; nothing if there is no such plot.
    fn show(&self, name: &str) -> Markup {
        let place = self.plots.iter().position(|plot| plot.name == name);
        html! {
            @if let Some(place) = place {
                @let plot = &self.plots[place];
                @if place < self.shown {
                    (picture(&plot.caption, &plot.svg))
                    p.note.caption aria-hidden="true" { (plot.caption) }
                } @else {
                    p { a href=(format!("plots/{}.svg", plot.name)) { "plots/" (plot.name) ".svg" } }
                    p.note { (plot.caption) }
                }
            }
        }
    }
}

/// What was run, how to repeat it, and the files with all data.
fn what_was_run(tuning: &Tuning, has_simulated: bool) -> Markup {
    let run = [
        ("system", tuning.system.clone()),
        ("nodes", tuning.nodes.to_string()),
        ("network", tuning.network.description.clone()),
        ("seed", tuning.seed.to_string()),
        ("started", tuning.started.clone()),
        ("duration", format!("{:.0} s", tuning.seconds)),
    ];
    html! {
        section {
            h2 { "What was run" }
            (facts(run))
            (command("command", &tuning.command))
            p.note { "With the same seed, simulated results are the same. Real processes behave slightly differently each time." }
            (matrix(&tuning.network))
            h3 { "Data" }
            ul {
                li { a href="tune.json" { "tune.json" } ": all results" }
                li { a href="trials.csv" { "trials.csv" } ", " a href="trials.jsonl" { "trials.jsonl" } ": every trial with real processes" }
                @if has_simulated { li { a href="simulated.csv.gz" { "simulated.csv.gz" } ": every simulated trial" } }
                li { code { "plots/" } ": all plots as SVG and PNG" }
            }
        }
    }
}

/// Round trips between nodes, if they differ.
fn matrix(network: &NetworkFacts) -> Markup {
    let rows = &network.round_trip_ms;
    let others = |(node, row): (usize, &Vec<f64>)| -> Vec<u64> {
        let others = row.iter().enumerate().filter(|(other, _)| *other != node);
        others.map(|(_, ms)| ms.to_bits()).collect()
    };
    let distances: std::collections::BTreeSet<u64> = rows.iter().enumerate().flat_map(others).collect();
    if distances.len() < 2 || rows.len() > MATRIX_MAX {
        return html! {};
    }
    let names: Vec<String> = (1..=rows.len()).map(|node| format!("n{node}")).collect();
    let columns: Vec<_> = std::iter::once(Text("ms")).chain(names.iter().map(|name| Number(name))).collect();
    let rows = html! {
        @for (name, row) in names.iter().zip(rows) {
            tr { th scope="row" { (name) } @for ms in row { td.number { (number(*ms)) } } }
        }
    };
    html! { h3 { "Round trips" } (table("Round trips between nodes, in milliseconds", &columns, &rows)) }
}

#[cfg(test)]
mod tests {
    use super::super::{Source, Target, Trial, plot, sample};
    use super::*;

    const EVIL: &str = "</script></svg><img src=x onerror=alert(1)>\0\u{1b}[31m\u{202e}../../etc";

    fn page(tuning: &Tuning) -> String {
        let trials: Vec<Trial> = Source::ALL.map(|source| sample::trials(tuning, source)).concat();
        html(tuning, &plot::draw(tuning, &trials).expect("plots"), true)
    }

    #[test]
    fn the_recommendation_comes_first_then_the_data_then_what_was_run() {
        let page = page(&sample::tuning(3));
        let positions: Vec<usize> = [
            "<h1>Election timeout 150–300 ms",
            "Outages and false elections of each setting",
            "It has the fewest false elections",
            ">2 per hour</td>",
            "1 of 1 check with other seeds met the target",
            r#"<span class="whole">--election-timeout=150</span>"#,
            "All settings",
            "Time until a write succeeds",
            "Without failures",
            "What was run",
            "rafture tune --seed 7",
            "trials.csv",
        ]
        .into_iter()
        .map(|text| page.find(text).unwrap_or_else(|| panic!("`{text}` is missing")))
        .collect();
        assert!(positions.is_sorted(), "{positions:?}");
    }

    /// Copying takes the text of the element, without its markup.
    #[test]
    fn lines_are_copied_exactly() {
        let mut tuning = sample::tuning(1);
        let recommendation = tuning.recommendation.as_mut().expect("a recommendation");
        recommendation.configuration[0].lines =
            vec!["--heartbeat 50ms  --x=\"a b\"".into(), "  indented = 1".into()];
        let page = page(&tuning);
        let block = page.split(r#"id="lines-0">"#).nth(1).and_then(|rest| rest.split("</code>").next());
        let text = block.expect("a block").replace(r#"<span class="whole">"#, "").replace("</span>", "");
        assert_eq!(text, "--heartbeat 50ms  --x=&quot;a b&quot;\n  indented = 1");
    }

    /// `raft-min-election-timeout-ticks` of TiKV is longer than a line on a phone. What does not fit into the box is cut off.
    #[test]
    fn a_long_name_in_the_configuration_can_be_broken() {
        let page = page(&sample::tuning(1));
        let rules = page.lines().filter(|line| line.starts_with(".whole {"));
        let rules: Vec<&str> = rules.collect();
        assert_eq!(rules.len(), 1, "{rules:?}");
        assert!(rules[0].contains("max-width: 100%") && rules[0].contains("overflow-wrap: anywhere"));
        assert!(!rules[0].contains("nowrap"), "{rules:?}");
    }

    #[test]
    fn the_default_stands_beside_the_recommendation() {
        let page = page(&sample::tuning(2));
        let top = page.split("Configuration").next().expect("a beginning");
        for text in ["150–300 ms, recommended", "200–400 ms, default", "target: 500 ms", "406 ms", "604 ms"]
        {
            assert!(top.contains(text), "`{text}` is missing");
        }
    }

    #[test]
    fn the_page_loads_nothing_from_outside_its_folder() {
        let page = page(&sample::tuning(2)).replace(r#"xmlns="http://www.w3.org/2000/svg""#, "");
        for outside in ["http://", "https://", "src=", "url(", "@import", "<link"] {
            assert!(!page.contains(outside), "the page contains `{outside}`");
        }
        let links = page.split("href=\"").skip(1).map(|rest| rest.split('"').next().unwrap_or_default());
        for link in links {
            assert!(
                ["trials.csv", "trials.jsonl", "simulated.csv.gz", "tune.json"].contains(&link),
                "{link}"
            );
        }
    }

    #[test]
    fn texts_cannot_become_markup_or_hide() {
        let mut tuning = sample::tuning(2);
        let evil = || EVIL.to_owned();
        (tuning.command, tuning.started, tuning.system) = (evil(), evil(), evil());
        (tuning.network.description, tuning.unmet, tuning.warnings) = (evil(), Some(evil()), vec![evil()]);
        let setting = &mut tuning.settings[0];
        (setting.warnings, setting.steady[0].condition) = (vec![evil()], evil());
        let recommendation = tuning.recommendation.as_mut().expect("a recommendation");
        (recommendation.reason, recommendation.what_if[0].condition) = (evil(), evil());
        let configuration = &mut recommendation.configuration[0];
        (configuration.system, configuration.lines, configuration.note) =
            (evil(), vec![evil()], Some(evil()));
        let unmet = Tuning { recommendation: None, ..tuning.clone() };
        for page in [page(&tuning), page(&unmet)] {
            assert!(!page.contains("<img"), "a text became an element");
            assert_eq!(page.matches("</script>").count(), 1, "a text ended a script");
            assert_eq!(page.matches("<svg").count(), page.matches("</svg>").count(), "a text ended a plot");
            let is_hidden = |letter: char| (letter.is_control() && letter != '\n') || letter == '\u{202e}';
            assert!(!page.contains(is_hidden), "{:?}", page.chars().find(|letter| is_hidden(*letter)));
        }
    }

    /// Screen readers use headings, captions and the scopes of header cells.
    #[test]
    fn headings_are_in_order_and_every_table_has_a_caption_and_scopes() {
        let page = page(&sample::tuning(5));
        assert_eq!(crate::page::document::check_structure(&page), 6);
        let ids: Vec<&str> = page.split(" id=\"").skip(1).filter_map(|rest| rest.split('"').next()).collect();
        let unique: std::collections::BTreeSet<&&str> = ids.iter().collect();
        assert_eq!(unique.len(), ids.len(), "{ids:?}");
    }

    #[test]
    fn with_forty_settings_the_page_stays_below_two_megabytes() {
        let page = page(&sample::tuning(40));
        assert!((100_000..2_000_000).contains(&page.len()), "{} bytes", page.len());
    }

    #[test]
    fn plots_that_make_the_page_too_large_are_linked() {
        let plot = |number: usize| Plot {
            name: ["plot-1", "plot-2", "plot-3"][number - 1],
            caption: "what it shows".into(),
            svg: format!("<svg>{}</svg>", "x".repeat(600_000)),
            png: Vec::new(),
        };
        let plots: Vec<Plot> = (1..=3).map(plot).collect();
        let pictures = Pictures::of(&plots);
        let shown: Vec<String> = plots.iter().map(|plot| pictures.show(plot.name).into_string()).collect();
        assert!(shown[1].contains("<svg>") && !shown[2].contains("<svg>"));
        assert!(shown[2].contains(r#"href="plots/plot-3.svg""#), "{}", shown[2]);
    }

    #[test]
    fn without_a_recommendation_the_page_says_why() {
        let unmet = "no setting has a p99 outage below 50 ms; the nearest is 410 ms";
        let target = Target::OutageMs(50.0);
        let tuning = Tuning { target, unmet: Some(unmet.into()), recommendation: None, ..sample::tuning(1) };
        let without = page(&tuning);
        assert!(without.contains("<h1>No recommendation") && without.contains(unmet), "{}", &without[..3000]);
        let bare = page(&sample::bare());
        assert!(bare.contains("rafture tune --seed 7") && !bare.contains("<figure"), "{bare}");
        assert!(!bare.contains("All settings"));
    }
}
