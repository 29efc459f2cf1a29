//! `bko-install cluster status`.

use std::fmt::Write as _;
use std::time::Duration;

use bko_base::error::not_ready;
use bko_base::object::ObjectId;
use bko_base::printable;
use bko_core::plan::{Action, Change, Progress};
use bko_core::upgrade::{self, Event, Journal, State};
use clap::Args;
use serde::Serialize;
use serde_json::json;

use super::{LimitArgs, WhereArgs, bundle};
use crate::cli::exit::{Code, Failure};
use crate::cli::{Global, Output, OutputArgs, report, session};
use crate::cluster::Cluster;
use crate::cluster::exported::Exported;
use crate::install::{self, ComponentStatus, Installation, Status};

const TIMEOUT: Duration = Duration::from_secs(60);
const DRILL: &str = "this installation is a restore drill: it makes no backups, and runs no workers or schedules";

/// Print components, levels, readiness and drift.
#[derive(Debug, Args)]
pub struct StatusArgs {
    /// Which installation.
    #[command(flatten)]
    pub place: WhereArgs,
    /// How to print the status.
    #[command(flatten)]
    pub output: OutputArgs,
    /// Limits.
    #[command(flatten)]
    pub limits: LimitArgs,
}

pub(super) async fn run(args: StatusArgs, global: &Global) -> Result<(), Failure> {
    let cluster = session::open(global, args.limits.concurrency, TIMEOUT, report::warnings(global)).await?;
    let place = args.place.bundle();
    let source = bundle::Source::new(&cluster, global, &place)?;
    let Some((wanted, exported)) = installed(&source).await? else {
        return unrecorded(args.output.output, source.exported().await?.is_some());
    };
    let Some(record) = wanted.record else { return Err(Failure::silent(Code::NotReady)) };
    let drill = wanted.values.get("drill") == Some(&json!(true));
    let mut notices = global.platform.notices(&wanted.values);
    for extension in global.platform.of(&wanted.rendered).filter(|_| !drill) {
        notices.extend((extension.trouble)(&cluster, &wanted.rendered).await);
    }
    let installation = Installation::of(wanted.rendered, wanted.settings);
    let mut status = install::status(&cluster, &installation, &record).await.map_err(session::failure)?;
    if exported {
        status.drift.retain_mut(departs_from_export);
    }
    let mut text = text(&status, exported);
    let upgrade = Upgrade::read(&cluster, &status.namespace).await;
    text.extend(upgrade.iter().flat_map(Upgrade::lines));
    text.extend(notices.iter().map(|notice| format!("note: {notice}\n")));
    match args.output.output {
        Output::Json => report::print_json(&Told { status: &status, exported, drill, notices, upgrade })?,
        Output::Text if drill => report::print(&format!("{DRILL}\n{text}"))?,
        Output::Text => report::print(&text)?,
    }
    if status.is_ready() { Ok(()) } else { Err(Failure::silent(Code::NotReady)) }
}

/// What is installed, and whether an export has installed it.
pub(super) async fn installed(source: &bundle::Source<'_>) -> Result<Option<(bundle::Wanted, bool)>, Failure> {
    if let Some(recipe) = source.newer_recipe().await? {
        return Ok(Some((source.of_recipe(recipe)?, true)));
    }
    if let Some(wanted) = source.installed().await? {
        return Ok(Some((wanted, false)));
    }
    match source.exported().await? {
        Some(Exported::From(recipe)) => Ok(Some((source.of_recipe(recipe)?, true))),
        _ => Ok(None),
    }
}

#[derive(Serialize)]
struct Told<'a> {
    #[serde(flatten)]
    status: &'a Status,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    exported: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    drill: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    notices: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    upgrade: Option<Upgrade>,
}

/// What `cluster upgrade` has recorded.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Upgrade {
    running: Option<Journal>,
    last_result: Option<Event>,
}

impl Upgrade {
    /// `None` also for an account that may not read it, which still gets the rest of the status.
    async fn read(cluster: &Cluster, namespace: &str) -> Option<Self> {
        let map = cluster.get(&ObjectId::core("ConfigMap", Some(namespace), upgrade::CONFIG_MAP)).await.ok()??;
        let state = State::parse(map["data"][upgrade::KEY].as_str()?).ok()?;
        Some(Self { last_result: state.last_result().cloned(), running: state.running })
    }

    fn lines(&self) -> Vec<String> {
        let advice = "if it was interrupted, run `bko-install cluster upgrade`";
        let running = self.running.iter().map(|Journal { from, to, step, .. }| {
            format!("from {from} to {to} has not finished, and is {step}; {advice}")
        });
        let last = self.last_result.iter().map(|it| format!("{} ({})", it.message, it.time.strftime("%F %R UTC")));
        running.chain(last).map(|line| format!("upgrade: {}\n", printable::line(&line, usize::MAX))).collect()
    }
}

/// The answer where nothing says what shall be there.
fn unrecorded(output: Output, exported: bool) -> Result<(), Failure> {
    let (told, error, hint) = if exported {
        let hint = "export the installation again with this version, and apply the export";
        (json!({"installed": true, "exported": true}), bundle::UNKNOWN_EXPORT, hint)
    } else {
        (
            json!({"installed": false}),
            "nothing is installed in this cluster",
            "install the platform with `bko-install cluster init`",
        )
    };
    if output == Output::Json {
        report::print_json(&told)?;
    }
    Err(not_ready(error).hint(hint))
}

/// Leaves out the marks, labels and ownership that an export and whatever applies it add.
pub(super) fn departs_from_export(change: &mut Change) -> bool {
    let Action::Configure { changes } = &mut change.action else { return true };
    changes.retain(|field| !field.path.starts_with(".metadata."));
    !changes.is_empty()
}

fn text(status: &Status, exported: bool) -> String {
    let mut out = format!("profile {}, version {}, image {}\n", status.profile, status.version, status.image);
    let state = match status.state {
        Progress::Installed if exported => "installed from an export".to_owned(),
        Progress::Installed => "installed".to_owned(),
        Progress::Applying => "the last run was interrupted, or is still running".to_owned(),
        Progress::Uninstalling => "an uninstall is running, or was interrupted".to_owned(),
        Progress::Failed => {
            let why = status.message.as_deref().unwrap_or("unknown reason");
            format!("the last run failed: {}", why.lines().next().unwrap_or_default())
        }
    };
    let _ = writeln!(out, "{state}, namespace {}", status.namespace);
    for level in &status.levels {
        for component in &level.components {
            let _ = writeln!(out, "{}  {:<20} {}", level.runlevel, component.name, readiness(component));
            for object in &component.pending {
                let _ = writeln!(out, "       {}: {}", object.object, object.why);
            }
        }
    }
    if !status.missing.is_empty() {
        let _ = writeln!(out, "missing: {}", objects(status.missing.len(), "does not exist", "do not exist"));
        for object in &status.missing {
            let _ = writeln!(out, "  {object}");
        }
    }
    if !status.drift.is_empty() {
        let are =
            objects(status.drift.len(), "was changed since the installation", "were changed since the installation");
        let _ = writeln!(out, "drift: {are}");
        status.drift.iter().for_each(|change| out.push_str(&change.to_string()));
    }
    out
}

fn readiness(component: &ComponentStatus) -> String {
    let waiting = component.pending.iter().filter(|object| !object.optional).count();
    match (waiting, component.objects) {
        (0, 1) => "ready (1 object)".to_owned(),
        (0, all) => format!("ready ({all} objects)"),
        (waiting, all) => format!("not ready ({} of {all} objects ready)", all.saturating_sub(waiting)),
    }
}

fn objects(count: usize, one: &str, many: &str) -> String {
    if count == 1 { format!("1 object {one}") } else { format!("{count} objects {many}") }
}

#[cfg(test)]
mod tests {
    use bko_base::object::{ObjectId, Runlevel};

    use super::*;
    use crate::install::{LevelStatus, ObjectStatus};

    fn object(name: &str) -> ObjectId {
        let (group, version, kind) = (String::new(), "v1".into(), "Secret".into());
        ObjectId { group, version, kind, namespace: Some("farm".into()), name: name.into() }
    }

    #[test]
    fn what_does_not_exist_is_missing_and_no_drift() {
        let pending = |name| ObjectStatus { object: object(name), why: "does not exist".into(), optional: false };
        let component = ComponentStatus { name: "farm".into(), objects: 3, pending: vec![pending("a"), pending("b")] };
        let status = Status {
            installed: true,
            state: Progress::Failed,
            message: Some("broke".into()),
            profile: "default".into(),
            version: "1".into(),
            namespace: "farm".into(),
            image: "i".into(),
            levels: vec![LevelStatus { runlevel: Runlevel::Rc0, components: vec![component] }],
            missing: vec![object("a"), object("b")],
            drift: Vec::new(),
        };
        let text = text(&status, false);
        assert!(text.contains("not ready (1 of 3 objects ready)\n"), "{text}");
        assert!(text.contains("missing: 2 objects do not exist\n  Secret farm/a\n  Secret farm/b\n"), "{text}");
        assert!(!text.contains("drift"), "{text}");
    }
}
