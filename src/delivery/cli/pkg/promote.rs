//! `bko-install pkg promote` and `pkg rollback`. IO: reads the forge's environment variables.

use std::path::PathBuf;

use bko_delivery_core::promotion::Promotion;
use bko_engine::cli::{Global, Output, OutputArgs, report};
use bko_forge::address::Address;
use bko_forge::git::Git;
use bko_forge::{Forge, Kind};
use bko_registry::Digest;
use bko_runtime::os::Stops;
use clap::Args;

use super::until_stopped;
use crate::cli::kubeconfig::Kubeconfig;
use crate::cli::registry::RegistryArgs;
use crate::cli::{block_on, notifier};
use crate::ops::promote::{self, MANAGER, Named, Report, Request, Target};
use crate::ops::{Code, Failure, usage};

const TARGET: &str = "Where to write";

/// Pin a package's digest in an environment, if its gates allow it
#[derive(Debug, Args)]
pub struct PromoteArgs {
    #[command(flatten)]
    origin: Origin,
    #[command(flatten)]
    step: StepArgs,
}

#[derive(Debug, Args)]
struct Origin {
    /// Promote exactly the digest that this environment has
    #[arg(long, value_name = "ENV", conflicts_with_all = ["package_version", "digest"])]
    from: Option<String>,
    /// The cell to promote from [default: the only cell, else c0]
    #[arg(long, value_name = "CELL", requires = "from", conflicts_with_all = ["package_version", "digest"])]
    from_cell: Option<String>,
}

/// What promotion and rollback share.
#[derive(Debug, Args)]
pub struct StepArgs {
    /// NAMESPACE/NAME of the package, or the reference that `pkg push` printed; after its first promotion NAME is enough
    package: Named,
    /// The version
    #[arg(id = "package_version", value_name = "VERSION")]
    version: Option<String>,
    /// The digest
    #[arg(long)]
    digest: Option<Digest>,
    /// The environment to change
    #[arg(long, value_name = "ENV")]
    to: String,
    /// The cell of that environment [default: the only cell, else c0]
    #[arg(long)]
    cell: Option<String>,
    /// Also tag the digest and its image, so that a registry's garbage collection keeps them
    #[arg(long)]
    retain: bool,
    /// Check the gates and print the diff; write nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: OutputArgs,
    /// The folder that contains gitops/; without --git, --pr or --apply its files are edited in place
    #[arg(long, default_value = ".", help_heading = TARGET)]
    dir: PathBuf,
    /// Commit and push to the branch
    #[arg(long, group = "target", help_heading = TARGET)]
    git: bool,
    /// Open or refresh a pull request, with $GITHUB_TOKEN, $GITLAB_TOKEN or $GITEA_TOKEN
    #[arg(long, group = "target", help_heading = TARGET)]
    pr: bool,
    /// Write the PackageDeployment directly to the environment's cluster, without changing files
    #[arg(long, group = "target", help_heading = TARGET)]
    apply: bool,
    /// The Git remote
    #[arg(long, value_name = "NAME", default_value = "origin", value_parser = git_name, help_heading = TARGET)]
    remote: String,
    /// The branch that the clusters follow [default: main, else the remote's default branch]
    #[arg(long, value_name = "NAME", value_parser = git_name, help_heading = TARGET)]
    branch: Option<String>,
    #[command(flatten)]
    forge: ForgeArgs,
    #[command(flatten)]
    registry: RegistryArgs,
}

#[derive(Debug, Args)]
#[group(requires = "pr", conflicts_with_all = ["git", "apply"])]
struct ForgeArgs {
    /// github, gitlab, gitea or forgejo [default: detected from the remote, for public forges]
    #[arg(long, value_name = "KIND", help_heading = TARGET)]
    forge: Option<Kind>,
    /// The root of the forge's API [default: $GITHUB_BASE_URL, else from the remote]
    #[arg(long, value_name = "URL", help_heading = TARGET)]
    forge_url: Option<String>,
    /// The repository at the forge [default: $GITHUB_OWNER/$GITHUB_REPO, else from the remote]
    #[arg(long, value_name = "OWNER/NAME", help_heading = TARGET)]
    forge_repo: Option<String>,
}

/// Runs `pkg promote`.
pub fn promote(PromoteArgs { origin, step }: &PromoteArgs, global: &Global) -> Result<(), Failure> {
    match &origin.from {
        Some(from) => run(step, promote::Origin::Environment(from, origin.from_cell.as_deref()), global),
        None => run(step, promote::Origin::Registry, global),
    }
}

/// Runs `pkg rollback`.
pub fn rollback(args: &StepArgs, global: &Global) -> Result<(), Failure> {
    run(args, promote::Origin::History, global)
}

fn run(args: &StepArgs, origin: promote::Origin<'_>, global: &Global) -> Result<(), Failure> {
    let result = block_on(async {
        // A signal must not end the process while the work tree is on another commit.
        let mut stops = Stops::listen()?;
        let git = Git::new(&args.dir, &args.remote);
        let forge = (args.pr && !args.dry_run).then(|| args.forge.connect(&git)).transpose()?;
        let target = match &forge {
            Some(forge) => Target::PullRequest(forge),
            // A dry run of a pull request only reads the branch.
            None if args.git || args.pr => Target::Branch,
            None if args.apply => Target::Cluster,
            None => Target::Folder,
        };
        let StepArgs { ref package, ref to, ref dir, retain, dry_run, .. } = *args;
        let (version, digest) = (args.version.as_deref(), args.digest.as_ref());
        let (cell, branch) = (args.cell.as_deref(), args.branch.as_deref());
        let request = Request { package, version, digest, origin, to, cell, dir, branch, target, retain, dry_run };
        let (registry, clusters) = (args.registry.client()?, Kubeconfig::new(MANAGER, global));
        until_stopped(&mut stops, promote::promote(&request, &git, &registry, &clusters, &notifier(global))).await
    });
    let done = result?;
    print(&done, args, global)?;
    what_follows(&done, args).iter().for_each(|text| report::message(global, text));
    Ok(())
}

/// What the user cannot see from the result.
fn what_follows(done: &Report, args: &StepArgs) -> Vec<String> {
    let mut lines = Vec::new();
    if args.dry_run || !done.written.changed {
        return lines;
    }
    if !args.apply && done.written.pull_request.is_none() {
        let folder = if args.dir.as_os_str() == "." { String::new() } else { format!(" --dir {:?}", args.dir) };
        let when = if args.git { "" } else { " once it is pushed" };
        lines.push(format!(
            "Flux or Argo CD applies this to the cluster{when}; without them, run `bko-install pkg export --env \
                 {}{folder} | kubectl apply -f -`",
            args.to
        ));
    }
    if let Some(previous) = done.promotion.previous.as_ref().filter(|_| done.promotion.rollback) {
        lines.push(format!(
            "once the rollback reaches the cluster, a Job of {} is not retried; a first attempt that is already \
                 running continues, and `pkg status` shows it",
            previous.version
        ));
    }
    lines
}

fn print(done: &Report, args: &StepArgs, global: &Global) -> Result<(), Failure> {
    if args.output.output == Output::Json {
        return report::print_json(done);
    }
    let (Promotion { place, pin, .. }, written) = (&done.promotion, &done.written);
    let state = match (&written.pull_request, &written.commit) {
        (Some(request), _) => format!("proposed in {}", request.url),
        _ if !written.changed => "unchanged".to_owned(),
        _ if args.dry_run => "dry run, nothing written".to_owned(),
        (None, Some(commit)) => format!("pushed to {} as {commit:.12}", done.branch),
        _ if args.apply => "applied".to_owned(),
        _ => format!("written to {}", place.folder()),
    };
    let summary = format!("{} {pin} in {place}: {state}", place.package);
    if !args.dry_run {
        return report::print(&summary);
    }
    report::message(global, &summary);
    if written.changed { report::print(&written.diff) } else { Ok(()) }
}

impl ForgeArgs {
    fn connect(&self, git: &Git) -> Result<Forge, Failure> {
        let remote = git.remote_url().and_then(|url| Address::of_remote(&url));
        let missing =
            |what, flag| usage(format!("cannot determine {what} from the remote's URL")).hint(format!("pass {flag}"));
        let kind = self.forge.or_else(|| remote.as_ref()?.kind()).or(variable("GITHUB_BASE_URL").map(|_| Kind::GitHub));
        let kind = kind.ok_or_else(|| missing("the kind of forge", "--forge github, gitlab or gitea"))?;
        let github = |name| variable(name).filter(|_| kind == Kind::GitHub);
        let api = self.forge_url.clone().or(github("GITHUB_BASE_URL")).or_else(|| Some(remote.as_ref()?.api(kind)));
        let api = api.ok_or_else(|| missing("the forge's address", "--forge-url"))?;
        let named = github("GITHUB_OWNER").zip(github("GITHUB_REPO")).map(|(owner, name)| format!("{owner}/{name}"));
        let repository = self.forge_repo.clone().or(named).or(remote.map(|remote| remote.repository));
        let repository = repository.ok_or_else(|| missing("the repository", "--forge-repo"))?;
        let name = kind.token_variable();
        let token =
            variable(name).ok_or_else(|| usage(format!("--pr needs a token in the environment variable {name}")))?;
        let tls = bko_registry::tls_config(&[])?;
        Forge::new(kind, &api, &repository, &token, tls).map_err(|error| Failure::new(Code::Usage, error))
    }
}

#[expect(clippy::disallowed_methods, reason = "a token has no flag, so that it is in no argument list")]
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.trim().is_empty())
}

fn git_name(text: &str) -> Result<String, &'static str> {
    let is_name = !text.is_empty() && !text.starts_with('-') && !text.contains([':', '*', ' ']);
    is_name.then(|| text.to_owned()).ok_or("expected a Git name, not a URL or a pattern")
}
