//! `bko-install cluster support-bundle`.
//!
//! In: the command's options. Out: one archive for a bug report. IO: the API server, and that file.
//!
//! Three layers keep secrets out of it. The collectors copy only what is allowed, `redact` masks every text that they
//! return, and `archive` searches the result once more before it writes anything.

mod archive;
mod collection;
mod fields;
mod logs;
mod objects;
mod quotes;
mod redact;
mod reports;
mod secrets;
mod shapes;
mod workloads;

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bko_base::error::{failed, refused};
use bko_base::printable::printable;
use bko_base::quantity;
use clap::Args;
use jiff::Timestamp;
use serde_json::{Value, json};

use self::archive::Archive;
use self::collection::{Collection, Schedule};
use self::redact::Redactor;
use super::bundle::Source;
use super::{LimitArgs, WhereArgs};
use crate::cli::duration::at_most_an_hour;
use crate::cli::exit::{Code, Failure};
use crate::cli::files::Replacement;
use crate::cli::{Global, Output, OutputArgs, report, session};
use crate::cluster::{Cluster, RequestError};

/// Write one file for a bug report.
#[derive(Debug, Args)]
pub struct SupportBundleArgs {
    #[command(flatten)]
    place: WhereArgs,
    /// File to write [default: bko-support-DATE-TIME.tar.gz]
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Replace the file if it exists
    #[arg(long)]
    force: bool,
    /// List what the bundle would contain; read no log, run no check and write no file
    #[arg(long)]
    dry_run: bool,
    /// Include logs and events up to this age
    #[arg(long, value_name = "DURATION", default_value = "24h", value_parser = humantime::parse_duration)]
    since: Duration,
    /// How long collecting may take; what is missing by then is listed as a gap; at most 1h
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = at_most_an_hour)]
    timeout: Duration,
    /// How long each step may take, such as the logs or the checks; one list or log gets a quarter of it; at most 1h
    #[arg(long, value_name = "DURATION", default_value = "1m", value_parser = at_most_an_hour)]
    step_timeout: Duration,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    limits: LimitArgs,
}

pub(super) async fn run(args: SupportBundleArgs, global: &Global) -> Result<(), Failure> {
    let now = now();
    let default_name = || format!("bko-support-{}.tar.gz", now.strftime("%Y%m%d-%H%M%S")).into();
    let path: PathBuf = args.file.clone().unwrap_or_else(default_name);
    // The file is opened first, so that a wrong path costs no wait.
    let target = if args.dry_run { None } else { Some(open(&path, args.force)?) };
    let cluster = session::open(global, args.limits.concurrency, args.timeout, report::warnings(global)).await?;
    let (collection, redactor) = Box::pin(collect(&cluster, &args, global, now)).await?;
    if cluster.is_interrupted() {
        return Err(Failure::new(Code::Interrupted, RequestError::Interrupted));
    }
    let archive = Archive::new(collection, &redactor, now, args.since);
    let Some(mut target) = target else { return print(&archive.manifest, None, args.output.output) };
    let packed = archive.pack(&redactor)?;
    target.writer().write_all(&packed).map_err(|error| unwritable(&path, &error))?;
    // Another run may have written the file meanwhile.
    refuse_existing(&path, args.force)?;
    target.commit().map_err(|error| unwritable(&path, &error))?;
    print(&archive.manifest, Some((&path, packed.len())), args.output.output)
}

/// Runs the steps. The checks come last, because they take longest when the cluster is broken.
async fn collect(
    cluster: &Cluster,
    args: &SupportBundleArgs,
    global: &Global,
    now: Timestamp,
) -> Result<(Collection, Redactor), Failure> {
    let schedule = Schedule::new(cluster, args.timeout, args.step_timeout);
    let (bundle, place) = (global.platform.bundle()?, args.place.bundle());
    let mut collection = Collection::default();
    let source = Source::new(cluster, global, &place)?;
    let installed = reports::installation(&schedule.step(), &source, bundle, &mut collection).await;

    let step = schedule.step();
    let rendered = installed.as_ref().map(|(wanted, _)| &wanted.rendered);
    let namespaces =
        objects::namespaces(&step, bundle, rendered, args.place.namespace.as_deref(), &mut collection).await;
    let oldest = now.checked_sub(args.since).unwrap_or(Timestamp::MIN);
    let (secrets, workloads) = objects::collect(&step, &namespaces, oldest, &mut collection).await;

    let image = installed.as_ref().map(|(wanted, _)| wanted.settings.image.as_str());
    let logs = logs::choose(&workloads, &secrets, bundle, image, &mut collection);
    if args.dry_run {
        let reports = [reports::STATUS, reports::CHECK].map(str::to_owned);
        logs.iter().map(logs::Log::path).chain(reports).for_each(|path| collection.add_text(path, String::new()));
    } else {
        logs::collect(&schedule.step(), &logs, args.since, &mut collection).await;
        if let Some((wanted, is_exported)) = &installed {
            reports::status(&schedule.step(), wanted, *is_exported, &mut collection).await;
        }
        reports::check(&schedule.step(), global, &place, &mut collection).await;
    }
    Ok((collection, Redactor::new(secrets.values())))
}

fn open(path: &Path, force: bool) -> Result<Replacement, Failure> {
    refuse_existing(path, force)?;
    Replacement::new(path, 0o600).map_err(|error| unwritable(path, &error))
}

fn refuse_existing(path: &Path, force: bool) -> Result<(), Failure> {
    if force || path.symlink_metadata().is_err() {
        return Ok(());
    }
    Err(refused(format!("\"{}\" already exists", path.display()))
        .hint("choose another name with --file, or replace the file with --force"))
}

fn unwritable(path: &Path, error: &std::io::Error) -> Failure {
    failed(format!("cannot write \"{}\": {error}", path.display())).hint("name a file in a writable folder with --file")
}

/// Prints the result. `written` is the file and its size, and is absent in a dry run.
fn print(manifest: &Value, written: Option<(&Path, usize)>, output: Output) -> Result<(), Failure> {
    if output == Output::Json {
        let (file, bytes) = written.map(|(path, bytes)| (path.display().to_string(), bytes)).unzip();
        return report::print_json(&json!({"file": file, "bytes": bytes, "manifest": manifest}));
    }
    let list = |name: &str| manifest[name].as_array().cloned().unwrap_or_default();
    let mut text = String::new();
    for gap in list("gaps") {
        let [what, cause] = ["what", "cause"].map(|field| gap[field].as_str().unwrap_or_default());
        let _ = writeln!(text, "missing: {what}: {}", cause.lines().next().unwrap_or_default());
    }
    let files = list("files");
    if let Some((path, bytes)) = written {
        let size = quantity::size(bytes as u64);
        let _ = writeln!(text, "wrote {} ({} files, {size})", path.display(), files.len() + 1);
        text.push_str(
            "Nothing was uploaded. The file names hosts, projects and users, so read it before you share it.",
        );
    } else {
        let _ = writeln!(text, "would write these files:\n  {}", archive::MANIFEST);
        for file in &files {
            let _ = writeln!(text, "  {}", file.as_str().unwrap_or_default());
        }
    }
    report::print(&printable(&text))
}

#[expect(clippy::disallowed_methods, reason = "the bundle says when it was made")]
fn now() -> Timestamp {
    Timestamp::now()
}
