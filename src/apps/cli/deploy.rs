//! `app deploy`: a source or an image, and the file's settings, in one update of the App. Shell.

use std::path::PathBuf;

use bko_apps_core::api::{App, Blob, Git, Source, annotation};
use bko_apps_core::{project, validate};
use clap::Args;

use super::archive::{self, Commit};
use super::file::File;
use super::follow::{self, ChangeArgs, Goal};
use super::session::{Cli, instant, usage};
use super::{Outcome, file, store};

#[derive(Args)]
pub(super) struct DeployArgs {
    /// The folder with the source and shpyrd.yaml. Its last commit is deployed
    #[arg(value_name = "DIR", default_value = ".")]
    folder: PathBuf,
    /// Deploy the files as they are, without those that .gitignore names
    #[arg(long, conflicts_with_all = ["image", "git"])]
    working_tree: bool,
    /// Run this image, and build nothing
    #[arg(long, value_name = "REF", conflicts_with = "git")]
    image: Option<String>,
    /// Build this Git repository
    #[arg(long, value_name = "URL")]
    git: Option<String>,
    /// Its branch, tag or commit [default: HEAD]
    #[arg(long, value_name = "R", requires = "git")]
    revision: Option<String>,
    /// A Secret in the app's namespace whose key `token` opens it
    #[arg(long, value_name = "NAME", requires = "git")]
    git_secret: Option<String>,
    #[command(flatten)]
    change: ChangeArgs,
}

pub(super) async fn run(cli: &Cli, args: DeployArgs) -> Outcome {
    let (start, folder) = (instant(), args.folder.as_path());
    if !folder.is_dir() {
        return Err(usage(format!("{} is not a folder", folder.display())));
    }
    let committed = !args.working_tree && args.image.is_none() && args.git.is_none();
    let commit = committed.then(|| Commit::of(folder)).transpose()?;
    if commit.as_ref().is_some_and(Commit::is_behind) {
        cli.say("warning: uncommitted changes are not deployed; commit them, or pass --working-tree");
    }
    let file = commit.as_ref().map_or_else(|| file::read(folder), Commit::file)?;
    let session = cli.open_or(file.as_ref().and_then(|file| file.name.clone())).await?;
    let mut app = session.app().await?;
    if let Some(File { place, name: Some(name), .. }) = &file
        && *name != session.name
    {
        cli.say(&format!("warning: {place} is that of \"{name}\", and replaces the settings of \"{}\"", session.name));
    }
    let archive = match &commit {
        Some(commit) => Some(commit.archive()?),
        None => args.working_tree.then(|| archive::working_tree(folder)).transpose()?,
    };

    let r#ref = commit.map(|commit| commit.hash);
    let blob = archive.as_ref().map(|archive| Blob { sha256: archive.sha256.clone(), url: None, r#ref });
    let git = args.git.map(|url| Git { url, revision: args.revision, credentials_secret: args.git_secret });
    // For people who may not read the settings, the controller checks.
    let config = session.config().await.ok();
    let edit = |app: &mut App| {
        let mut sub_path = app.spec.source.take().and_then(|source| source.sub_path);
        if let Some(file) = &file {
            file.apply(app);
            sub_path.clone_from(&file.sub_path);
        }
        app.spec.image.clone_from(&args.image);
        app.spec.source =
            args.image.is_none().then(|| Source { git: git.clone(), blob: blob.clone(), sub_path, app_path: None });
        config.as_ref().map_or(Ok(()), |config| validate::spec(&app.spec, config)).map_err(|problem| {
            let place = file.as_ref().map_or(String::new(), |file| format!("{}: ", file.place));
            usage(format!("{place}{} ({})", problem.message, problem.reason))
        })
    };
    if let Some(archive) = &archive {
        edit(&mut app)?;
        store::upload(&session, &project::id(&app), archive).await?;
    }
    let goal = Goal { stamp: Some((annotation::DEPLOYED_AT, String::new())), start: Some(start), ..Goal::default() };
    follow::request(&session, &args.change, goal, &edit).await
}
