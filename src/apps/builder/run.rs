//! A build from its order to its report: fetch, choose, build, push. IO: all of the Job's.
#![expect(clippy::disallowed_methods, reason = "writes the report")]

use std::ffi::OsString;
use std::io::BufReader;
use std::path::Path;

use anyhow::Context as _;
use bko_apps_core::api::{Blob, BuildFailure, BuildPhase, Step};
use bko_apps_core::job::{Order, Report};
use bko_apps_core::validate;
use bko_engine::cli::exit::{Code, Failure};

use crate::choose::{Choice, choose};
use crate::download::{Download, Missed};
use crate::farm::{Farm, Outage, option, read};
use crate::log::Log;
use crate::report::{self, broken, failure};
use crate::tree::{self, Tree};
use crate::{BuildArgs, buildpacks, git, procfile, unpack, verdict};

/// Builds, and writes the report whatever came of it.
pub(crate) async fn run(args: &BuildArgs) -> Result<(), Failure> {
    let (mut log, mut report) = (Log::new(), Report::default());
    report.failure = build(args, &mut log, &mut report).await.err();
    if let Some(BuildFailure { reason, cause, step, line }) = &report.failure {
        let step = step.as_ref().map(|step| format!(" in {step}")).unwrap_or_default();
        let line = line.map(|line| format!(" (line {line})")).unwrap_or_default();
        log.say(&format!("{reason}{step}{line}: {cause}"));
    }
    let failed = report.failure.is_some();
    std::fs::write(&args.report_file, report::message(report, |text| log.clean(text)))
        .with_context(|| format!("cannot write the report to \"{}\"", args.report_file.display()))?;
    if failed { Err(Failure::silent(Code::Failed)) } else { Ok(()) }
}

async fn build(args: &BuildArgs, log: &mut Log, report: &mut Report) -> Result<(), BuildFailure> {
    let order: Order = serde_json::from_str(&args.order)
        .map_err(|error| failure("JobFailed", format!("cannot read what to build: {error}")))?;
    let mut farm = Farm::open(args, &order, log)?;
    let mut words = secrets(&mut farm)?;
    let tree = fetch(&mut farm).await?;
    report.procfile = procfile::parse(&tree.text("Procfile")?.unwrap_or_default())?;
    let choice = choose(&order, &tree)?;
    report.strategy = Some(choice.strategy());
    farm.log.phase = BuildPhase::Building;
    let settings = &order.settings;
    let own = |file| {
        let variables = settings.env.iter().map(|it| option("--build-arg", format!("{}={}", it.name, it.value)));
        let stage = settings.target.iter().map(|target| option("--stage", target));
        variables.chain(stage).chain([option("--file", file), tree.context().into()])
    };
    match choice {
        Choice::Dockerfile(file) => words.extend(own(file)),
        Choice::Frontend { image, file } => {
            farm.log.say(&format!("with the frontend {image}"));
            // The frontend for Dockerfiles hands the whole build over, without parsing the file.
            words.extend(own(file).chain([option("--build-arg=BUILDKIT_SYNTAX", image)]));
        }
        Choice::Buildpacks { builder } => {
            let words = buildpacks::prepare(&mut farm, &builder, &tree, &words, report).await?;
            return push(&mut farm, &words, report).await.map_err(buildpacks::explain);
        }
    }
    push(&mut farm, &words, report).await
}

/// The flags that offer the config vars of `build.secrets` as secrets.
fn secrets(farm: &mut Farm<'_>) -> Result<Vec<OsString>, BuildFailure> {
    let mut words = Vec::new();
    for name in farm.order.settings.secrets.iter().collect::<std::collections::BTreeSet<_>>() {
        validate::variable(name).map_err(|fault| failure("InvalidVariable", format!("build.secrets: {fault}")))?;
        let path = farm.args.secrets_dir.join(name);
        if !path.exists() {
            let cause = format!("build.secrets names \"{name}\", which is no config var; set it with `app config set`");
            return Err(failure("SecretMissing", cause));
        }
        farm.secret(&path)?;
        words.push(option(&format!("--secret=id={name},src"), path));
    }
    Ok(words)
}

async fn fetch(farm: &mut Farm<'_>) -> Result<Tree, BuildFailure> {
    let (source, root) = (&farm.order.source, farm.path("source"));
    tree::make_folder(&root).map_err(|error| broken("make the folder of the source", &error))?;
    match (&source.blob, &source.git) {
        (Some(blob), None) => archive(farm, blob, &root).await?,
        (None, Some(git)) => git::fetch(farm, git, &root).await?,
        _ => return Err(tree::invalid("want one of source.git and source.blob".into())),
    }
    Tree::open(&root, source.sub_path.as_deref().unwrap_or_default())
}

async fn archive(farm: &mut Farm<'_>, blob: &Blob, root: &Path) -> Result<(), BuildFailure> {
    farm.log.say(&format!("fetching the archive {}", blob.sha256));
    let token = farm.secret(&farm.args.credentials_dir.join("token"))?;
    let (url, authorities) = (blob.url.as_deref().unwrap_or_default(), read(&farm.path("trust/ca.pem"))?);
    let download = Download::new(url, &farm.args.store_url, token.trim(), authorities.as_bytes())?;
    let (path, root, mut outage) = (farm.path("source.tar.gz"), root.to_owned(), Outage::default());
    while let Err(missed) = farm.unless_stopped(download.to(&path, &blob.sha256)).await? {
        match missed {
            Missed::ForGood(failure) => return Err(failure),
            Missed::ForNow(failure) => {
                farm.log.say(&failure.cause);
                farm.wait_out(&mut outage, failure).await?;
            }
        }
    }
    let unread = |error| broken("read the archive", &error);
    let file = BufReader::new(std::fs::File::open(&path).map_err(unread)?);
    let unpacking = tokio::task::spawn_blocking(move || unpack::unpack(file, &root, unpack::LARGEST));
    let unpacked = farm.unless_stopped(unpacking).await?.map_err(|error| unread(error.into()))?;
    let size = unpacked.map_err(|error| tree::invalid(error.to_string()))?;
    farm.log.say(&format!("unpacked {} entries, {} bytes", size.entries, size.bytes));
    std::fs::remove_file(path).map_err(unread)
}

/// Builds and pushes. A push that may pass is repeated; its steps then come from the cache and are not counted.
async fn push(farm: &mut Farm<'_>, words: &[OsString], report: &mut Report) -> Result<(), BuildFailure> {
    let digest = farm.path("digest");
    let own = ["--push".into(), option("--tag", &farm.order.image), option("--digest-file", &digest)];
    let words = [&own, words].concat();
    let (mut outage, mut reasons) = (Outage::default(), Vec::new());
    loop {
        let ended = farm.build(&words).await?;
        if outage.failures == 0 {
            count(report, ended.progress.steps());
        }
        let Err(failure) = ended.result() else { break };
        if reasons.last() != Some(&failure.reason) {
            reasons.clear();
        }
        reasons.push(failure.reason.clone());
        if !verdict::may_pass(&failure, reasons.len()) {
            return Err(failure);
        }
        farm.wait_out(&mut outage, failure).await?;
    }
    let digest = read(&digest)?.trim().to_owned();
    let (cached, total) = (report.cached_steps, report.total_steps);
    farm.log.say(&format!("pushed {}@{digest}; {cached} of {total} steps came from the cache", farm.order.image));
    report.digest = Some(digest);
    Ok(())
}

/// Adds the steps that an earlier build has not had.
pub(crate) fn count(report: &mut Report, mut steps: Vec<Step>) {
    steps.retain(|step| report.steps.iter().all(|earlier| earlier.name != step.name));
    for step in steps {
        report.total_steps += 1;
        report.cached_steps += u32::from(step.cached);
        report.steps.push(step);
    }
}
