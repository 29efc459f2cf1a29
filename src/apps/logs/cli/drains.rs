//! `app drains`. Shell.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use bko_apps_core::validate::RELEASE;
use bko_apps_drains::target::{Format, format_advice};
use bko_base::table;
use clap::{Args, Subcommand};

use crate::api::Wait;
use crate::cli::session::{Cli, age};
use crate::deploy::cli::file;
use crate::logs::api::drains::{ADD_DRAIN, LIST_DRAINS, REMOVE_DRAIN};
use crate::logs::ops::drains::{Drain, NewDrain, SWITCH_ON, check_name};
use crate::ops::{Event, Outcome, usage};

/// No sender can tell that a receiver of syslog misreads it.
const FRAMING: &str = "Note: each message is prefixed with its length. A receiver that splits at line breaks drops such messages \
     silently, and needs --format syslog-lines. Check that the first lines arrive.";

#[derive(Subcommand)]
pub(crate) enum DrainVerb {
    /// List drains, with their delivery statistics
    List,
    /// Send the app's logs to a receiver from now on
    Add(AddArgs),
    /// Stop sending to a receiver
    Remove {
        /// The drain's name
        name: String,
    },
}

#[derive(Args)]
pub(crate) struct AddArgs {
    /// https://HOST/PATH, syslog://HOST:PORT, syslog+tls://HOST:PORT, or http:// in an allowed network; - reads it from standard input
    url: String,
    /// The drain's name [default: the host, with hyphens]
    #[arg(long)]
    name: Option<String>,
    /// The format of the messages [default: json for HTTP, else syslog]
    #[arg(long, value_parser = Format::ALL.map(Format::name))]
    format: Option<String>,
    /// An HTTP header, or Structured-Data for syslog; may be repeated
    #[arg(long = "header", value_name = "NAME: VALUE")]
    headers: Vec<String>,
    /// A file with one header per line, for secret headers; - is standard input
    #[arg(long, value_name = "FILE")]
    headers_file: Option<PathBuf>,
    /// Send only the logs of these process types, separated by commas [default: all]
    #[arg(long, value_name = "TYPES", value_delimiter = ',')]
    processes: Vec<String>,
    /// Do not wait for the forwarder
    #[arg(long)]
    no_wait: bool,
}

pub(crate) async fn run(cli: &Cli, verb: DrainVerb) -> Outcome {
    match verb {
        DrainVerb::List => {
            let all = cli.open().await?.call(LIST_DRAINS, &[]).send().await?;
            if all.enabled == Some(false) && all.drains.is_empty() {
                cli.say(&format!("Note: {SWITCH_ON}"));
            }
            cli.print(&all, &rows(&all.drains))
        }
        DrainVerb::Add(args) => {
            let (wait, new) = (!args.no_wait, args.drain()?);
            let (app, is_chosen, url) = (cli.open().await?, new.format.is_some(), new.url.clone());
            let drain = app.call(ADD_DRAIN, &[]).query(&Wait { wait }).json(&new).send().await?;
            if !is_chosen && drain.format == Format::Syslog.name() {
                cli.say(FRAMING);
            }
            if let Some(warning) = other_format(&url, &drain) {
                cli.say(&warning.to_string());
            }
            // The drain is there, so a failure to read the app is none of this verb.
            if !drain.processes.is_empty()
                && let Some(live) = app.info().await.ok().and_then(|info| info.live)
                && let Some(warning) = unknown_types(&drain.processes, live.spec.processes.keys())
            {
                cli.say(&warning.to_string());
            }
            cli.print(&drain, &rows(std::slice::from_ref(&drain)))
        }
        DrainVerb::Remove { name } => {
            let app = cli.open().await?;
            // A path is logged, and a URL that was typed for the name may hold a password.
            check_name(&name).map_err(usage)?;
            let drain = app.call(REMOVE_DRAIN, &[&name]).send().await?;
            cli.print(&drain, &format!("Removed drain {name}."))
        }
    }
}

impl AddArgs {
    fn drain(self) -> Outcome<NewDrain> {
        let Self { url, name, format, headers, headers_file, processes, .. } = self;
        if url == "-" && headers_file.as_deref() == Some(Path::new("-")) {
            return Err(usage("standard input can provide the URL or the headers, but not both"));
        }
        let url = if url == "-" { read(Path::new("-"))?.trim().into() } else { url };
        let text = headers_file.as_deref().map(read).transpose()?.unwrap_or_default();
        if headers_file.is_some() && text.trim().is_empty() {
            return Err(usage("--headers-file contains no headers").hint("write one header per line, as NAME: VALUE"));
        }
        let lines = headers.iter().map(String::as_str).chain(text.lines().filter(|line| !line.trim().is_empty()));
        Ok(NewDrain { url, name, format, headers: pairs(lines).map_err(usage)?, processes })
    }
}

fn read(path: &Path) -> Outcome<String> {
    let text = if path == Path::new("-") { file::text(std::io::stdin()) } else { file::text_at(path) };
    text.map_err(|error| usage(format!("cannot read {}: {error}", path.display())))
}

/// A line that is wrong may be a token, so the error counts it.
fn pairs<'a>(lines: impl Iterator<Item = &'a str>) -> Result<BTreeMap<String, String>, String> {
    let mut all = BTreeMap::new();
    for (line, at) in lines.zip(1..) {
        let wrong = || format!("header {at}: expected NAME: VALUE, with each name used only once");
        let (name, value) = line.split_once(':').filter(|(_, value)| !value.trim().is_empty()).ok_or_else(wrong)?;
        if all.insert(name.trim().into(), value.trim().into()).is_some() {
            return Err(wrong());
        }
    }
    Ok(all)
}

/// `url` is the whole one, which a [`Drain`] does not have.
fn other_format(url: &str, Drain { name, format, .. }: &Drain) -> Option<Event> {
    let advice = format_advice(url, format)?;
    Some(Event::Warning(format!("{advice}; remove drain {name}, and add it with --format loki")))
}

/// It is no error, since a later release may bring them. Release commands and `app run` have a type each.
fn unknown_types<'a>(wanted: &[String], live: impl Iterator<Item = &'a String>) -> Option<Event> {
    let known = BTreeSet::from_iter(live.map(String::as_str).chain([RELEASE, "run"]));
    let unknown = Vec::from_iter(wanted.iter().map(String::as_str).filter(|name| !known.contains(name))).join(", ");
    let known = Vec::from_iter(known).join(", ");
    let why = format!("the app has no process type {unknown}, so no logs are sent for it; the app has {known}");
    (!unknown.is_empty()).then_some(Event::Warning(why))
}

fn rows(drains: &[Drain]) -> String {
    let row = |drain: &Drain| {
        let [name, url, format, phase] = [&drain.name, &drain.url, &drain.format, &drain.phase].map(String::clone);
        let [sent, errors, gaps] = [drain.sent, drain.errors, drain.gaps].map(|count| count.to_string());
        let processes = if drain.processes.is_empty() { "all".into() } else { drain.processes.join(",") };
        [name, url, format, processes, phase, sent, errors, gaps, age(drain.last_delivery_at.as_ref())]
    };
    let head = ["NAME", "URL", "FORMAT", "PROCESSES", "PHASE", "SENT", "ERRORS", "GAPS", "LAST DELIVERY"];
    let mut lines = vec![table::plain(head, drains.iter().map(row)).trim_end().to_owned()];
    for Drain { name, phase, reason, message, last_gap, .. } in drains {
        let reason = if phase == "Failing" { format!(" ({reason})") } else { String::new() };
        lines.extend((phase != "Active").then(|| format!("{name}: {message}{reason}")));
        lines.extend(last_gap.iter().map(|gap| format!("{name}: the last gap: {gap}")));
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn drain(format: &str, phase: &str, reason: &str) -> Drain {
        let drain = json!({
            "name": "a", "url": "https://a/…", "format": format, "processes": [], "phase": phase, "reason": reason,
            "message": "why", "sent": 0, "errors": 0, "gaps": 0, "version": "1",
        });
        bko_base::json::from_value(&drain).unwrap()
    }

    #[test]
    fn a_failing_drain_is_listed_with_its_reason() {
        assert!(rows(&[drain("json", "Failing", "LinesRefused")]).ends_with("\na: why (LinesRefused)"));
        assert!(rows(&[drain("json", "Pending", "Waiting")]).ends_with("\na: why"));
    }

    #[test]
    fn a_url_of_loki_with_another_format_gets_a_warning() {
        let said = |url: &str, format: &str| other_format(url, &drain(format, "Pending", "")).map(|it| it.to_string());
        let push = "https://u:canary@a/loki/api/v1/push?canary";
        let warning = said(push, "json").unwrap();
        assert!(warning.ends_with("remove drain a, and add it with --format loki") && !warning.contains("canary"));
        assert_eq!((said(push, "loki"), said("https://a/in", "json")), (None, None));
    }

    #[test]
    fn a_process_type_that_the_app_lacks_is_named_with_those_that_it_has() {
        let live = ["web", "worker"].map(String::from);
        let said = |wanted: [&str; 3]| unknown_types(&wanted.map(String::from), live.iter()).map(|it| it.to_string());
        assert_eq!(said(["web", "release", "run"]), None);
        let warning = said(["web", "wroker", "run"]).unwrap();
        assert!(warning.contains("no process type wroker,") && warning.ends_with("has release, run, web, worker"));
    }

    #[test]
    fn a_header_that_is_wrong_is_counted_and_not_repeated() {
        assert_eq!(pairs(["A: b:c ", "D:e"].into_iter()).unwrap().into_values().collect::<Vec<_>>(), ["b:c", "e"]);
        for second in ["canary", "canary: ", "A: canary"] {
            assert_eq!(
                pairs(["A: b", second].into_iter()).unwrap_err(),
                "header 2: expected NAME: VALUE, with each name used only once"
            );
        }
    }
}
