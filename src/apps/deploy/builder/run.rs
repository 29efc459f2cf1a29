//! A build from its order to its report: fetch, choose, build, push. IO: all of the Job's.
#![expect(clippy::disallowed_methods, reason = "writes the report")]

use std::ffi::OsString;
use std::io::BufReader;
use std::path::Path;

use anyhow::Context as _;
use bko_apps_core::api::{Blob, BuildFailure, BuildPhase, Commit};
use bko_apps_core::job::IMAGE_PUSHED;
use bko_apps_core::job::{FileUse, Order, Report};
use bko_apps_core::validate;
use bko_engine::cli::exit::{Code, Failure};

use crate::choose::{Choice, choose};
use crate::download::{Download, Missed};
use crate::farm::{Farm, Outage, option, read};
use crate::log::Log;
use crate::recipe::Recipe;
use crate::report::{self, broken, failure};
use crate::tree::{self, Tree};
use crate::{BuildArgs, declared, git, index, lfs, pushed, source_file, unpack};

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
    let file = report.file.take().filter(|_| !failed);
    let message = report::message(Report { has_file: file.is_some(), ..report }, |text| log.clean(text));
    std::fs::write(&args.report_file, &message)
        .with_context(|| format!("cannot write the report to \"{}\"", args.report_file.display()))?;
    if failed {
        return Err(Failure::silent(Code::Failed));
    }
    Log::report(&report::json(&Report { file, ..serde_json::from_str(&message)? }));
    Ok(())
}

async fn build(args: &BuildArgs, log: &mut Log, report: &mut Report) -> Result<(), BuildFailure> {
    let order: Order = serde_json::from_str(&args.order)
        .map_err(|error| failure("JobFailed", format!("cannot read what to build: {error}")))?;
    let mut farm = Farm::open(args, &order, log)?;
    let (whole, commit) = fetch(&mut farm).await?;
    report.commit = commit;
    if let Some(folder) = &order.settings_folder {
        report.file = source_file::read(&whole, folder, |line| farm.log.say(line))?;
    }
    if let Some(file) = report.file.as_ref().filter(|file| !file.is_built_by(&order.source, &order.settings)) {
        // Secrets and the time limit are part of the Job, so only a new one can have the file's.
        farm.log.say(&source_file::why_not_built(file, &order.source)?);
        return Ok(());
    }
    let (secrets, tree) = (secrets(&mut farm)?, open(&farm, whole.root())?);
    let file_use = if report.file.is_some() { FileUse::Applied } else { order.file_use };
    report.declared = declared::read(&Order { file_use, ..order.clone() }, &tree, |warning| farm.log.say(warning))?;
    let choice = choose(&order, &tree)?;
    report.strategy = Some(choice.strategy());
    if !order.settings.buildpacks.is_empty() && !matches!(choice, Choice::Buildpacks { .. }) {
        let cure = "to use them, set build.strategy to buildpacks";
        farm.log.say(&format!("warning: build.buildpacks has no effect on a Dockerfile or a frontend; {cure}"));
    }
    farm.log.phase = BuildPhase::Building;
    if order.no_cache {
        farm.no_cache = true;
        farm.log.say("building without the cache, on freshly pulled base images");
    }
    let mut recipe = Recipe { choice, tree, secrets, stores: None };
    report.digest = Some(match order.settings.arch.len() {
        0 | 1 => recipe.build(&mut farm, report).await?,
        _ => index::build(&mut farm, &mut recipe, report).await?,
    });
    farm.log.say(&format!("{IMAGE_PUSHED}{}", cache_summary(report, order.no_cache)));
    Ok(())
}

/// Even with `no_cache`, BuildKit counts a `FROM` as cached if the registry still has the same image.
fn cache_summary(report: &Report, no_cache: bool) -> String {
    if no_cache {
        return "built without the cache".into();
    }
    format!("{} of {} steps came from the cache", report.cached_steps, report.total_steps)
}

/// The flags that offer the config vars of `build.secrets` as secrets.
fn secrets(farm: &mut Farm<'_>) -> Result<Vec<OsString>, BuildFailure> {
    let mut words = Vec::new();
    for name in farm.order.settings.secrets.iter().collect::<std::collections::BTreeSet<_>>() {
        validate::build_variable(name)
            .map_err(|fault| failure("InvalidVariable", format!("build.secrets: {fault}")))?;
        let path = farm.args.secrets_dir.join(name);
        if !path.exists() {
            let cause =
                format!("build.secrets lists \"{name}\", but that config var is not set; set it with `app config set`");
            return Err(failure("SecretMissing", cause));
        }
        farm.secret(&path)?;
        words.push(option(&format!("--secret=id={name},src"), path));
    }
    Ok(words)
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
    fn a_build_without_the_cache_does_not_count_its_base_image() {
        let report = Report { cached_steps: 1, total_steps: 2, ..Report::default() };
        assert_eq!(cache_summary(&report, true), "built without the cache");
        assert_eq!(cache_summary(&report, false), "1 of 2 steps came from the cache");
    }
}
