//! A build from its order to its report: fetch, choose, build, push. IO: all of the Job's.
#![expect(clippy::disallowed_methods, reason = "writes the report")]

use std::io::BufReader;
use std::path::Path;

use anyhow::Context as _;
use bko_apps_core::api::{Blob, BuildFailure, BuildPhase, Commit};
use bko_apps_core::job::IMAGE_PUSHED;
use bko_apps_core::job::{FileUse, Order, Report};
use bko_apps_core::static_site::runs_commands;
use bko_engine::cli::exit::{Code, Failure};

use crate::download::{Download, Missed};
use crate::farm::{Farm, Outage, read};
use crate::log::Log;
use crate::recipe::Recipe;
use crate::report::{self, broken, failure};
use crate::tree::{self, Tree};
use crate::{BuildArgs, declared, git, images, lfs, pushed, source_file, unpack};

/// Builds, and writes the report whatever came of it.
pub(crate) async fn run(args: &BuildArgs) -> Result<(), Failure> {
    let (mut log, mut report) = (Log::new(), Report::default());
    report.failure = build(args, &mut log, &mut report).await.err();
    if let Some(BuildFailure { reason, cause, step, line }) = &report.failure {
        let step = step.as_ref().map(|step| format!(" in {step}")).unwrap_or_default();
        let line = line.map(|line| format!(" (line {line})")).unwrap_or_default();
        // The rest is the step's output, which the log has already.
        log.say(&format!("{reason}{step}{line}: {}", cause.lines().next().unwrap_or_default()));
    }
    let failed = report.failure.is_some();
    let (file, images) = (report.file.take().filter(|_| !failed), std::mem::take(&mut report.images));
    let message = report::message(Report { has_file: file.is_some(), ..report }, |text| log.clean(text));
    std::fs::write(&args.report_file, &message)
        .with_context(|| format!("cannot write the report to \"{}\"", args.report_file.display()))?;
    if failed {
        return Err(Failure::silent(Code::Failed));
    }
    Log::report(&report::json(&Report { file, images, ..serde_json::from_str(&message)? }));
    Ok(())
}

async fn build(args: &BuildArgs, log: &mut Log, report: &mut Report) -> Result<(), BuildFailure> {
    let order: Order = serde_json::from_str(&args.order)
        .map_err(|error| failure("JobFailed", format!("cannot read what to build: {error}")))?;
    let without_site = Order { prefers_buildpacks: true, ..order.clone() };
    let mut farm = Farm::open(args, &order, log)?;
    let (whole, commit) = fetch(&mut farm).await?;
    report.commit = commit;
    if let Some(folder) = &order.settings_folder {
        report.file = source_file::read(&whole, folder, |line| farm.log.say(line))?;
    }
    if let Some(file) =
        report.file.as_ref().filter(|file| !file.is_built_by(&order.source, &order.settings, &order.processes))
    {
        // Secrets and the time limit are part of the Job, so only a new one can have the file's.
        farm.log.say(&source_file::why_not_built(file, &order.source)?);
        return Ok(());
    }
    // The App gets the processes of the file only after this build.
    if report.file.as_ref().is_some_and(|file| runs_commands(&file.settings)) {
        farm.order = &without_site;
    }
    let tree = open(&farm, whole.root())?;
    let file_use = if report.file.is_some() { FileUse::Applied } else { order.file_use };
    report.declared = declared::read(&Order { file_use, ..order.clone() }, &tree, |warning| farm.log.say(warning))?;
    if order.processes.images.is_empty() {
        report.digest = Some(Recipe::new(&mut farm, tree)?.make(&mut farm, report).await?);
    } else {
        farm.log.phase = BuildPhase::Building;
        images::build(&farm, &tree, report).await?;
    }
    farm.log.say(&format!(
        "{IMAGE_PUSHED}{}{}",
        cache_summary(report, order.no_cache),
        images::unchanged(&order, report)
    ));
    Ok(())
}

fn cache_summary(report: &Report, no_cache: bool) -> String {
    if no_cache {
        return "built without the cache".into();
    }
    format!("{} of {} steps came from the cache", report.cached_steps, report.total_steps)
}

async fn fetch(farm: &mut Farm<'_>) -> Result<(Tree, Option<Commit>), BuildFailure> {
    let (source, root) = (&farm.order.source, farm.path("source"));
    tree::make_folder(&root).map_err(|error| broken("create the source folder", &error))?;
    let commit = match (&source.blob, &source.git) {
        (Some(blob), None) => archive(farm, blob, &root).await?,
        (None, Some(git)) => git::fetch(farm, git, &root).await?,
        _ => return Err(tree::invalid("expected one of source.git and source.blob".into())),
    };
    // The revision of an annotated tag may be the tag's own hash, and a release finds its commit by the revision.
    let commit = commit.map(|commit| Commit { id: farm.order.revision.clone().unwrap_or(commit.id), ..commit });
    Ok((Tree::open(&root, "")?, commit))
}

/// The part of the source that is built.
fn open(farm: &Farm<'_>, root: &Path) -> Result<Tree, BuildFailure> {
    let source = &farm.order.source;
    let tree = Tree::open(root, source.sub_path.as_deref().unwrap_or_default())?;
    // Of an archive, the client has said so.
    if source.git.is_some() {
        lfs::warning(&tree.context()).inspect(|warning| farm.log.say(warning));
    }
    tree.with_app(source.app_path.as_deref().unwrap_or_default())
}

async fn archive(farm: &mut Farm<'_>, blob: &Blob, root: &Path) -> Result<Option<Commit>, BuildFailure> {
    farm.log.say(&format!("fetching the archive {}", blob.sha256));
    let token = read(&farm.args.credentials_dir.join("token"))?;
    farm.log.hide_password(&token);
    let (url, authorities) = (blob.url.as_deref().unwrap_or_default(), read(&farm.path("trust/ca.pem"))?);
    let download = Download::new(url, &farm.args.store_url, token.trim(), authorities.as_bytes())?;
    let (path, root, mut outage) = (farm.path("source.tar.gz"), root.to_owned(), Outage::default());
    while let Err(missed) = farm.unless_stopped(download.to(&path, &blob.sha256)).await? {
        match missed {
            Missed::ForGood(failure) => return Err(failure),
            Missed::ForNow(failure) => farm.wait_out(&mut outage, failure).await?,
        }
    }
    let unread = |error| broken("read the archive", &error);
    let mut file = BufReader::new(std::fs::File::open(&path).map_err(unread)?);
    let packs = pushed::packs(&mut file).map_err(unread)?;
    let (repository, commit) = (pushed::Repository(farm.path("pushed.git")), blob.r#ref.clone().unwrap_or_default());
    let unpacking = tokio::task::spawn_blocking(move || match packs {
        Some(packs) => repository.unpack(file, &packs, &commit, &root, unpack::LARGEST),
        None => match unpack::unpack(file, &root, unpack::LARGEST) {
            Ok(size) => Ok(pushed::Unpacked { size, notes: Vec::new(), commit: None }),
            Err(error) => Err(tree::invalid(error.to_string())),
        },
    });
    let unpacked = farm.unless_stopped(unpacking).await?.map_err(|error| unread(error.into()))?;
    let pushed::Unpacked { size, notes, commit } = unpacked?;
    notes.iter().for_each(|note| farm.log.say(note));
    farm.log.say(&format!("unpacked {} entries, {} bytes", size.entries, size.bytes));
    std::fs::remove_file(path).map_err(unread)?;
    Ok(commit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_without_the_cache_says_so() {
        let report = Report { cached_steps: 1, total_steps: 2, ..Report::default() };
        assert_eq!(cache_summary(&report, true), "built without the cache");
        assert_eq!(cache_summary(&report, false), "1 of 2 steps came from the cache");
    }
}
