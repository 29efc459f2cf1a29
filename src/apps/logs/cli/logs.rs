//! `app logs`. Shell.

use std::collections::BTreeSet;
use std::io::IsTerminal as _;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use bko_apps_core::api::ReleaseSpec;
use bko_apps_core::validate;
use bko_apps_drains::store::wire::{Around, MAX_CONTEXT_LINES, MAX_LINES};
use bko_base::printable::printable;
use bko_engine::cli::report;
use bko_engine::cli::screen::TerminalArgs;
use bko_runtime::lock;
use clap::Args;
use clap::builder::{NonEmptyStringValueParser, RangedI64ValueParser};
use k8s_openapi::jiff::Timestamp;
use serde_json::json;

use crate::api::stream::{Item, Line};
use crate::api::{Backend, Follower};
use crate::cli::session::Cli;
use crate::logs::api::stored::{SEARCH_STORED_LOGS, StoredLogSearch, parse_time};
use crate::logs::colour;
use crate::logs::ops::logs::{Entry, Excerpt, LogsQuery};
use crate::ops::{Outcome, usage};

/// With `--follow`, lines newer than this come from the instances, since the store may not have them yet.
const STORE_DELAY: &str = "15s";
/// The names by which `--process` selects the platform's own lines.
const PLATFORM_SOURCES: [&str; 2] = ["release", "router"];

#[derive(Args)]
pub(crate) struct LogsArgs {
    /// Only this process type or add-on; in a search also router or release
    #[arg(long, short, value_name = "TYPE", conflicts_with = "build")]
    process: Option<String>,
    /// The log of this build
    #[arg(long, value_name = "N")]
    build: Option<u32>,
    /// Keep streaming new lines, including from new instances
    #[arg(long, short, visible_short_alias = 't')]
    follow: bool,
    /// Begin with the last N lines of each instance
    #[arg(long, value_name = "N")]
    tail: Option<u32>,
    /// Begin with the last N lines of all instances together
    #[arg(long, short, value_name = "N", conflicts_with = "tail")]
    num: Option<u32>,
    /// Search the stored logs from this time on, such as 2h, 3d or 2026-03-02T14:00Z. They include past instances, crashes, releases and failed requests
    #[arg(long, value_name = "TIME", conflicts_with_all = ["build", "tail"])]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    since: Option<String>,
    /// Search the stored logs up to this time
    #[arg(long, value_name = "TIME", conflicts_with_all = ["build", "tail", "follow"])]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    until: Option<String>,
    /// Search the stored logs for lines that contain this literal text, ignoring case
    #[arg(long, value_name = "TEXT", conflicts_with_all = ["build", "tail"], allow_hyphen_values = true)]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    grep: Option<String>,
    /// Also show N lines of the same instance before and after each match, up to 100
    #[arg(long, short = 'C', value_name = "N", requires = "grep", value_parser = line_count())]
    context_lines: Option<u32>,
    /// Also show N lines of the same instance before each match
    #[arg(long, short = 'B', value_name = "N", requires = "grep", value_parser = line_count())]
    before_context: Option<u32>,
    /// Also show N lines of the same instance after each match
    #[arg(long, short = 'A', value_name = "N", requires = "grep", value_parser = line_count())]
    after_context: Option<u32>,
    #[command(flatten)]
    terminal: TerminalArgs,
}

fn line_count() -> RangedI64ValueParser<u32> {
    RangedI64ValueParser::new().range(0..=i64::from(MAX_CONTEXT_LINES))
}

pub(crate) async fn run(cli: &Cli, mut args: LogsArgs) -> Outcome {
    if let Some(name) = args.process.as_deref().and_then(respelled) {
        let failure = usage("--process: expected the name of a process type, which has only a-z, 0-9 and -");
        return Err(failure.hint(format!("try --process {name}")));
    }
    let app = &cli.open().await?;
    if let Some(number) = args.build {
        let show = |line: String| cli.show(&json!({"build": number, "line": line}), &line);
        return app.build_log(number, args.follow, args.tail.or(args.num), show).await;
    }
    if let Some(name) = &args.process
        && let Some(process) = resolve_host_name(app, name).await
    {
        cli.say(&format!("{name} runs as the process type {process}."));
        args.process = Some(process);
    }
    let has_colour = std::io::stdout().is_terminal() && args.terminal.colour(&cli.global);
    let is_search = args.since.is_some() || args.until.is_some() || args.grep.is_some();
    let show = |Entry { time, instance: name, pod, message: line }, is_context: bool| {
        if cli.json {
            let mut json = json!({"instance": name, "pod": pod, "line": line, "time": time.to_string()});
            if is_context {
                json["context"] = true.into();
            }
            return cli.show(&json, "");
        }
        let line = if has_colour { colour::coloured(&line) } else { colour::plain(&line) };
        let name = if is_search { stable_instance_name(&name, &pod) } else { name };
        let mark = if is_context { '-' } else { '|' };
        report::print(&format!("{time:.3} {} {mark} {line}", printable(&name)))
    };
    if is_search {
        return search(cli, app, &args, show).await;
    }
    if std::io::stdout().is_terminal() && !cli.json {
        cli.say("Showing the current instances. To search past ones, add --since 2h.");
    }
    let query = LogsQuery {
        process: args.process,
        follow: args.follow,
        tail: args.tail,
        total: args.num,
        ..LogsQuery::default()
    };
    app.logs(&query, |entry| show(entry, false)).await
}

/// The process type that a name with underscores or capitals, such as that of a Compose service, probably means.
fn respelled(process: &str) -> Option<String> {
    let name = process.to_ascii_lowercase().replace('_', "-");
    (name != process && validate::process_type(&name).is_ok()).then_some(name)
}

/// Finds the process type that has `name` as an additional host name, as `web` has the name of its Compose service. A
/// failed lookup returns `None`, so that the logs are still shown.
async fn resolve_host_name(app: &Backend, name: &str) -> Option<String> {
    let status = app.info().await.ok()?.status;
    if status.processes.contains_key(name) {
        return None;
    }
    // A first deploy that has failed leaves no live release, and its logs are needed most.
    let (release, _) = app.release(status.target_release.or(status.latest_release)?).await.ok()?;
    process_with_host_name(&release.spec, name)
}

/// The process type whose `hostNames` have `name`, unless that already names a source of logs.
fn process_with_host_name(release: &ReleaseSpec, name: &str) -> Option<String> {
    if release.processes.contains_key(name) || PLATFORM_SOURCES.contains(&name) {
        return None;
    }
    let found = release.processes.iter().find(|(_, process)| process.host_names.iter().any(|host| host == name));
    found.map(|(process, _)| process.clone())
}

/// The process type and the end of the pod's name, as in the dashboard. The number in a stored name such as `web.2` is
/// the one that was free when the pod started, while `app ps` numbers the pods that exist now.
fn stable_instance_name(instance: &str, pod: &str) -> String {
    match (instance.split_once('.'), pod.rsplit_once('-')) {
        (Some((process, _)), Some((_, end))) => format!("{process}-{end}"),
        _ => instance.to_owned(),
    }
}

/// Prints the stored lines that match, and with `--follow` the live ones after them.
async fn search(cli: &Cli, app: &Backend, args: &LogsArgs, show: impl Fn(Entry, bool) -> Outcome) -> Outcome {
    let mut search = StoredLogSearch {
        of: args.process.clone(),
        text: args.grep.clone(),
        since: args.since.clone(),
        until: args.until.clone(),
        limit: Some(args.num.unwrap_or(MAX_LINES)),
        context: args.context_lines,
        before_context: args.before_context,
        after_context: args.after_context,
        ..StoredLogSearch::default()
    };
    let live_from = args.follow.then(|| end_before_live_lines(&mut search)).transpose()?;
    let is_empty = AtomicBool::new(true);
    let show_stored = |entry, is_context| {
        is_empty.store(false, Ordering::Relaxed);
        show(entry, is_context)
    };
    stored_lines(app, &search, show_stored).await?;
    if live_from.is_none() {
        if is_empty.into_inner() {
            cli.say("No stored log line matches. Check the time range, and any --process or --grep. New lines are searchable after a few seconds.");
            if let Some(process) = &args.process
                && let Ok(names) = source_names(app).await
                && let Some(note) = unknown_source(process, &names)
            {
                cli.say(&note);
            }
        }
        return Ok(());
    }
    let wanted = args.grep.as_deref().unwrap_or_default().to_lowercase();
    let excerpt = Mutex::new(Excerpt::new(Around::new(args.context_lines, args.before_context, args.after_context)));
    let show_live = |entry: Entry| {
        let is_match = colour::plain(&entry.message).to_lowercase().contains(&wanted);
        let lines = lock(&excerpt).take(entry, is_match);
        lines.into_iter().try_for_each(|(entry, is_context)| show(entry, is_context))
    };
    let query = LogsQuery { process: args.process.clone(), follow: true, since: live_from, ..LogsQuery::default() };
    app.logs(&query, show_live).await
}

/// Ends a search where the live lines take over, and returns that time. Both bounds are fixed by this machine's clock,
/// so that the range is never reversed.
fn end_before_live_lines(search: &mut StoredLogSearch) -> Outcome<Timestamp> {
    let since = search.since.as_deref().map(|text| parse_time("since", text)).transpose()?;
    let stored_until = parse_time("until", STORE_DELAY)?;
    let live_from = since.map_or(stored_until, |since| since.max(stored_until));
    (search.since, search.until) = (since.map(|time| time.to_string()), Some(live_from.to_string()));
    Ok(live_from)
}

/// The lines of the log store that match a search, oldest first. `emit` also gets whether a line is only context.
async fn stored_lines(app: &Backend, search: &StoredLogSearch, emit: impl Fn(Entry, bool) -> Outcome) -> Outcome {
    let mut follower = Follower::new(app, false);
    // An answer that was cut off is requested again, and repeats the lines up to `shown`.
    let (mut latest, mut shown) = (None, None);
    while let Some(item) = follower.next(|| app.call(SEARCH_STORED_LOGS, &[]).query(search)).await? {
        match item {
            Item::Began(_) => shown = latest,
            Item::Line(Line { time: Some(time), instance, pod, text, context, .. }) if Some(time) > shown => {
                latest = Some(time);
                let (instance, pod) = (instance.unwrap_or_default(), pod.unwrap_or_default());
                emit(Entry { time, instance, pod, message: text }, context)?;
            }
            _ => {}
        }
    }
    Ok(())
}

/// What `--process` can name today: the app's process types and add-ons, and the platform's own sources.
async fn source_names(app: &Backend) -> Outcome<BTreeSet<String>> {
    let mut names = BTreeSet::from(PLATFORM_SOURCES.map(String::from));
    names.extend(app.info().await?.status.processes.into_keys());
    let addons = app.addons().await?.into_iter();
    names.extend(addons.filter(|addon| addon.kind.has_server()).map(|addon| addon.name));
    Ok(names)
}

/// The warning for an unknown `--process`. It is not an error, since an earlier release may have had that process type.
fn unknown_source(process: &str, names: &BTreeSet<String>) -> Option<String> {
    let known = Vec::from_iter(names.iter().map(String::as_str)).join(", ");
    let note = format!("The app currently has no process type or add-on \"{process}\". --process can be: {known}.");
    (!names.contains(process)).then(|| printable(&note))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_names_an_instance_after_its_pod() {
        assert_eq!(stable_instance_name("web.2", "shop-web-74cc9c5c4d-lfqpw"), "web-lfqpw");
        assert_eq!(
            [stable_instance_name("router", "router"), stable_instance_name("platform", "bko-drains")],
            ["router", "platform"]
        );
    }

    #[test]
    fn the_name_of_a_compose_service_is_respelled_as_a_process_type() {
        assert_eq!(respelled("php_app").as_deref(), Some("php-app"));
        assert_eq!(respelled("Web").as_deref(), Some("web"));
        assert!(["php-app", "a/b", "_", ""].into_iter().all(|name| respelled(name).is_none()));
    }

    #[test]
    fn the_name_of_a_compose_service_selects_the_process_that_runs_it() {
        let processes = json!({"php": {}, "web": {"hostNames": ["nginx", "router", "web"]}});
        let processes = bko_base::json::from_value(&processes).unwrap();
        let release = ReleaseSpec { processes, ..ReleaseSpec::default() };
        assert_eq!(process_with_host_name(&release, "nginx").as_deref(), Some("web"));
        for name in ["web", "php", "router", "db"] {
            assert_eq!(process_with_host_name(&release, name), None, "{name}");
        }
    }

    #[test]
    fn a_mistyped_process_is_answered_with_the_names_that_exist() {
        let names = BTreeSet::from(["web", "db", "router"].map(String::from));
        let note = unknown_source("wbe", &names).unwrap();
        assert!(note.contains("\"wbe\"") && note.ends_with("db, router, web."), "{note}");
        assert_eq!(unknown_source("web", &names), None);
    }
}
