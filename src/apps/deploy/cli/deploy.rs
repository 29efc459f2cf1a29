//! `app deploy`, and the beginning of `app rehearse`: finds the settings and the source on the user's disk. Shell.

mod context;

use std::path::{Path, PathBuf};

use bko_api::Reason;
use bko_api_client::reason;
use bko_apps_core::api::{Blob, Git, Source};
use bko_apps_core::settings_file::source::join;
use bko_apps_core::{foreign_files, settings_file};
use bko_engine::cli::exit::{Failure, with_result};
use clap::Args;
use serde_json::json;

use super::archive::{self, Commit, Refusal, Tree};
use super::file::{self, File};
use super::follow::ChangeArgs;
use super::{prediction, store};
use crate::api::Backend;
use crate::cli::session::Cli;
use crate::deploy::ops::deploy::{Checked, Deploy, Settings};
use crate::deploy::ops::order::Order;
use crate::mcp;
use crate::ops::{Outcome, instant, usage};
use context::{Context, Top};

#[derive(Args)]
pub(crate) struct DeployArgs {
    #[command(flatten)]
    source: SourceArgs,
    /// Test the release on copies of the app's databases first; =false skips the rehearsal once [default: the setting
    /// rehearsal.enabled]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    rehearse: Option<bool>,
    /// Build without the cache this once, on freshly pulled base images
    #[arg(long, conflicts_with = "image")]
    no_cache: bool,
    /// Show what the deploy would keep, lose and not be able to undo, without uploading or changing anything
    #[arg(long, conflicts_with_all = ["message", "no_wait"])]
    dry_run: bool,
    #[command(flatten)]
    change: ChangeArgs,
}

#[derive(Args)]
pub(crate) struct SourceArgs {
    /// The folder with the source and shpyrd.yaml. Its last commit is deployed. A file in which every process has its
    /// own image needs no commit
    #[arg(value_name = "DIR", default_value = ".")]
    folder: PathBuf,
    /// Read the settings from this file on disk, instead of shpyrd.yaml
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Deploy the working tree, including uncommitted changes, without the files that .gitignore excludes
    #[arg(long, conflicts_with_all = ["image", "git"])]
    working_tree: bool,
    /// Deploy this prebuilt image, without a build
    #[arg(long, value_name = "REF", conflicts_with = "git")]
    image: Option<String>,
    /// Build this Git repository
    #[arg(long, value_name = "URL")]
    git: Option<String>,
    /// The repository's branch, tag or commit [default: HEAD]
    #[arg(long, value_name = "R", requires = "git")]
    revision: Option<String>,
    /// A Secret in the app's namespace whose key `token` gives access to the repository
    #[arg(long, value_name = "NAME", requires = "git")]
    git_secret: Option<String>,
    /// Use the settings in the repository's shpyrd.yaml, even if this folder has its own
    #[arg(long, requires = "git", conflicts_with = "file")]
    settings_from_source: bool,
    /// Keep the app's settings, and ignore the repository's shpyrd.yaml now and in later commits
    #[arg(long, requires = "git", conflicts_with_all = ["file", "settings_from_source"])]
    keep_settings: bool,
    /// Confirm that this add-on replaces another one that provides the same variables, instead of at a prompt, or that
    /// this volume replaces its restored copy
    #[arg(long, value_name = "ADDON")]
    switch_to: Vec<String>,
}

/// What a deploy is prepared for.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Purpose {
    Release,
    /// It will not be released, so nothing is created or asked for it.
    Rehearsal,
    /// Nor is its archive uploaded.
    Review,
}

pub(crate) async fn run(cli: &Cli, args: DeployArgs) -> Outcome {
    let (start, purpose) = (instant(), if args.dry_run { Purpose::Review } else { Purpose::Release });
    let (app, deploy) = prepare(cli, &args.source, args.rehearse, purpose).await?;
    if args.dry_run {
        let found = app.check(&deploy).await?.prediction;
        return cli.print(&found, &prediction::lines(&found).join("\n"));
    }
    if args.no_cache {
        let request = Box::pin(app.build_without_cache(Some(&deploy), args.change.note()));
        return args.change.carry_out(cli, &app, request, start, None).await;
    }
    args.change.submit(cli, &app, Order::Deploy(Box::new(deploy)), start, None).await
}

/// `app redeploy --no-cache`.
pub(crate) async fn rebuild_without_cache(cli: &Cli, change: &ChangeArgs) -> Outcome {
    let app = cli.open().await?;
    change.carry_out(cli, &app, Box::pin(app.build_without_cache(None, change.note())), instant(), None).await
}

/// The app and the deploy, whose archive is uploaded.
pub(crate) async fn prepare(
    cli: &Cli,
    args: &SourceArgs,
    rehearse: Option<bool>,
    purpose: Purpose,
) -> Outcome<(Backend, Deploy)> {
    let (folder, is_dry) = (args.folder.as_path(), purpose != Purpose::Release);
    cli.tool.iter().try_for_each(|_| mcp::confine(folder))?;
    if !folder.is_dir() {
        return Err(usage(format!("{} is not a folder", folder.display())));
    }
    let is_of_folder = args.image.is_none() && args.git.is_none();
    let (commit, committed) =
        (is_of_folder && !args.working_tree).then(|| last_commit(args)).transpose()?.flatten().unzip();
    let warn_if_behind = |top: &Path| {
        if commit.is_some() && Commit::is_behind(top) {
            cli.say("warning: uncommitted changes are not deployed; commit them, or pass --working-tree");
        }
    };
    // Who has just mended the file on disk must learn why its fault stays.
    let file = settings(cli, args, committed.as_ref()).inspect_err(|_| warn_if_behind(folder))?;
    let builds = args.image.is_none() && !file.as_ref().is_some_and(needs_no_source);
    if !builds && args.git.is_some() {
        let failure = usage("every process has its own image, so there is nothing to build from the repository");
        return Err(failure.hint("deploy this folder without --git, or pass --settings-from-source"));
    }
    let context = file.as_ref().filter(|_| builds).map(|file| Context::of(folder, file));
    let context = context.transpose()?.flatten();
    let wider = file.as_ref().filter(|_| builds).map(|file| Top::of(folder, file, context.as_ref()));
    let wider = wider.transpose()?.flatten();
    let above = wider.as_ref().map(|top| top.folder.as_path()).or(context.as_ref().map(|it| it.folder.as_path()));
    let top = above.unwrap_or(folder);
    cli.tool.iter().try_for_each(|_| mcp::confine(top))?;
    warn_if_behind(top);
    let uncommitted = (commit.is_some() && file.is_none()).then(|| file_on_disk(folder)).flatten();
    let advise = |failure: Failure| advise_commit(failure, uncommitted);
    let app = cli.open_or(file.as_ref().and_then(|file| file.name.clone())).await.map_err(advise)?;
    if let Some(File { place, name: Some(name), .. }) = &file
        && name != app.name()
    {
        let effect = if purpose == Purpose::Rehearsal { "is rehearsed on" } else { "replaces the settings of" };
        cli.say(&format!("warning: {place} belongs to \"{name}\", but {effect} \"{}\"", app.name()));
    } else if !is_dry && file.as_ref().is_some_and(|file| file.create && file.name.is_some()) {
        crate::projects::cli::lifecycle::create_if_missing(cli, &app).await?;
    }

    let settings_from_source = args.git.is_some() && follows_file(args, file.as_ref(), above.is_some());
    if args.git.is_some() && !is_dry {
        cli.say(match (settings_from_source, &file) {
            (true, None) => "The settings come from the repository's shpyrd.yaml, now and at each new commit",
            (true, Some(_)) => "Each new commit applies the settings in its own shpyrd.yaml",
            (false, _) => "New commits do not change the app's settings",
        });
    }
    let mut deploy = Deploy {
        settings_from_source: Some(settings_from_source),
        may_not_set_access: false,
        image: args.image.clone(),
        switch_to: args.switch_to.clone(),
        source: builds.then(|| source(args, file.as_ref(), context.as_ref(), wider.as_ref())),
        settings: file.map(Settings::from),
        subject: commit.as_ref().map(|commit| commit.subject.clone()),
        author: None,
        rehearse,
    };
    if !is_dry && cli.tool.is_none() {
        crate::data::cli::addons::switch::ask(&app, &mut deploy).await.map_err(advise)?;
    }
    if is_of_folder && builds && purpose != Purpose::Review {
        // What would be refused is not packed.
        let checked = app.check(&deploy).await.map_err(advise)?;
        let extent = if wider.is_some() { "the contexts in" } else { "all of" };
        above.iter().for_each(|above| cli.say(&format!("The source includes {extent} {}", above.display())));
        let mut tree = committed.filter(|_| above.is_none()).map_or_else(|| Tree::of(top, commit.as_ref()), Ok)?;
        // An agent deploys the working tree by default, and may not have thought of .gitignore.
        if cli.tool.is_some()
            && commit.is_none()
            && let Some(names) = tree.remove_files(mcp::is_private)
        {
            cli.say(&format!("Not uploaded, because they may hold secrets: {names}. Set variables with `set_config`"));
        }
        let sha256 = upload(cli, &app, &checked, tree).await?;
        deploy.author = commit.as_ref().map(|commit| commit.author.clone());
        let blob = Some(Blob { sha256, url: None, r#ref: commit.map(|commit| commit.hash) });
        deploy.source = deploy.source.map(|source| Source { blob, ..source });
    }
    Ok((app, deploy))
}

fn needs_no_source(file: &File) -> bool {
    settings_file::has_only_process_images(&file.settings)
}

/// The commit to deploy, and its files. None if no settings are committed, and those on the disk need no source.
fn last_commit(args: &SourceArgs) -> Outcome<Option<(Commit, Tree)>> {
    let on_disk = match &args.file {
        Some(path) => file::open(path).map(Some),
        None => file::read(&args.folder),
    };
    let needs_no_commit = matches!(&on_disk, Ok(Some(file)) if needs_no_source(file));
    let commit = match Commit::of(&args.folder) {
        Err(_) if needs_no_commit => return Ok(None),
        // An invalid file may need no commit once it is corrected, so its error comes first.
        Err(failure) => return Err(on_disk.err().unwrap_or(failure)),
        Ok(commit) => commit,
    };
    let tree = Tree::of(&args.folder, Some(&commit))?;
    let has_settings =
        || args.file.is_none() && file::NAMES.into_iter().any(|name| tree.text(Path::new(name)).is_some());
    let is_deployed = !needs_no_commit || has_settings();
    Ok(is_deployed.then_some((commit, tree)))
}

/// The name of the folder's settings file, committed or not.
fn file_on_disk(folder: &Path) -> Option<&'static str> {
    file::NAMES.into_iter().find(|name| file::is_ours(&folder.join(name)))
}

/// A missing app may be one that the uncommitted file would make.
fn advise_commit(failure: Failure, uncommitted: Option<&str>) -> Failure {
    match uncommitted.filter(|_| matches!(reason(&failure), Some(Reason::NotFound))) {
        Some(name) => failure.hint(format!("commit {name} and deploy again, or pass --working-tree")),
        None => failure,
    }
}

/// Reads the file, and tells which it was.
fn settings(cli: &Cli, args: &SourceArgs, committed: Option<&Tree>) -> Outcome<Option<File>> {
    if args.settings_from_source || args.keep_settings {
        return Ok(None);
    }
    let load = |name: &str| match committed {
        Some(tree) => tree.text(Path::new(name)),
        None => file::on_disk(&args.folder.join(name)),
    };
    let (mut file, notes) = match &args.file {
        Some(path) => (Some(file::open(path)?), Vec::new()),
        None => settings_file::find(&args.folder, load).map_err(usage)?,
    };
    let load_mounted = |name: &str| match committed {
        Some(tree) => tree.bytes(Path::new(name)),
        None => file::inside(&args.folder, name),
    };
    if let Some(file) = &mut file {
        file.read_sources(load_mounted).map_err(usage)?;
    }
    notes.iter().for_each(|note| cli.say(note));
    match &file {
        Some(file) => cli.say(&format!("Using the settings of {}", file.place)),
        None if args.git.is_some() => {}
        None if committed.is_some() => cli.say("No shpyrd.yaml is committed, so the app's settings are unchanged"),
        None => cli.say("There is no shpyrd.yaml, so the app's settings are unchanged"),
    }
    // Of a repository, the build says it.
    if file.is_none() && args.git.is_none() {
        let uncommitted = committed.and_then(|_| file_on_disk(&args.folder));
        let warning = uncommitted.map(|name| format!("warning: {name} is not read until you commit it"));
        warning.or_else(|| foreign_files::warning(load)).iter().for_each(|warning| cli.say(warning));
    }
    file.iter().flat_map(|file| &file.warnings).for_each(|warning| cli.say(&format!("warning: {warning}")));
    Ok(file)
}

/// Whether the repository's file is to count. One on the disk gives way to it only if it is the same file: it lies in
/// a clone, at the place where a build will look for it.
fn follows_file(args: &SourceArgs, file: Option<&File>, begins_above: bool) -> bool {
    let is_of_repository = || archive::prefix(&args.folder).is_some_and(|way| way.is_empty() || begins_above);
    !args.keep_settings && args.file.is_none() && (file.is_none() || is_of_repository())
}

/// All but the archive.
fn source(args: &SourceArgs, file: Option<&File>, context: Option<&Context>, wider: Option<&Top>) -> Source {
    let git = |url| Git { url, revision: args.revision.clone(), credentials_secret: args.git_secret.clone() };
    let git = args.git.clone().map(git);
    let (sub_path, app_path) = match (context, file) {
        // A repository is fetched whole, while an archive begins at the context.
        (Some(context), _) => (context.prefix.clone().filter(|_| git.is_some()), Some(context.app_path.clone())),
        (None, file) => (file.and_then(|file| file.sub_path.clone()), None),
    };
    let way = match (wider, &git) {
        (Some(top), None) => Some(top.way.clone()),
        (Some(_), Some(_)) if context.is_none() => archive::prefix(&args.folder),
        _ => None,
    };
    let below = way.and_then(|way| join(&way, sub_path.as_deref().unwrap_or_default()));
    Source { git, blob: None, sub_path: below.or(sub_path), app_path }
}

/// Returns the hash of the archive.
async fn upload(cli: &Cli, app: &Backend, checked: &Checked, mut tree: Tree) -> Outcome<String> {
    let (all, builder) = (tree.files(), checked.builder.as_deref());
    let mut selected = archive::select(&mut tree, &checked.spec, builder);
    // Such an app may always have been built without its submodules.
    if selected.is_err()
        && checked.is_of_an_earlier_version
        && let Some(warning) = archive::without_absent_submodules(&mut tree)
    {
        cli.say(&warning);
        selected = archive::select(&mut tree, &checked.spec, builder);
    }
    if let Err(Refusal { reason, message }) = selected {
        cli.explain(&format!("{reason}: {message}"));
        return Err(with_result(json!({"app": app.name(), "reason": reason, "message": message}), None));
    }
    let count = |files: usize| format!("{files} file{}", if files == 1 { "" } else { "s" });
    cli.say(&match tree.files() {
        kept if kept == all => format!("Packing {}", count(kept)),
        kept if checked.spec.has_process_builds() => {
            format!("Packing {}; no build needs the other {}", count(kept), all - kept)
        }
        kept => format!("Packing {}; .dockerignore excludes {}", count(kept), all - kept),
    });
    let archive = archive::pack(&tree, &|line| cli.say(line))?;
    drop(tree);
    store::upload(cli, app, &archive).await?;
    Ok(archive.sha256)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ops::because;

    #[test]
    fn a_missing_app_beside_an_uncommitted_file_is_told_to_commit_it() {
        let hint = |why, file| advise_commit(because(why, "no").hint("other"), file).hint.unwrap();
        assert!(hint(Reason::NotFound, Some("shpyrd.yaml")).starts_with("commit shpyrd.yaml "));
        assert_eq!([hint(Reason::NotFound, None), hint(Reason::Invalid, Some("shpyrd.yaml"))], ["other", "other"]);
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "it looks at files")]
    fn an_invalid_file_is_reported_before_a_missing_commit() {
        let folder = tempfile::tempdir().unwrap();
        let args = SourceArgs {
            folder: folder.path().to_path_buf(),
            file: None,
            working_tree: false,
            image: None,
            git: None,
            revision: None,
            git_secret: None,
            settings_from_source: false,
            keep_settings: false,
            switch_to: Vec::new(),
        };
        let error = |text: &str| {
            std::fs::write(folder.path().join("shpyrd.yaml"), text).unwrap();
            format!("{:?}", last_commit(&args).err().unwrap())
        };
        assert!(error("name: shop\nacess: public\n").contains("acess"));
        assert!(error("name: shop\n").contains("is committed"));
    }
}
