//! The flags of `pkg promote` and `pkg rollback`. IO: reads the forge's environment variables.

use std::path::PathBuf;

use anyhow::anyhow;
use bko_engine::cli::OutputArgs;
use bko_engine::cli::exit::Failure;
use bko_forge::address::Address;
use bko_forge::git::Git;
use bko_forge::{Forge, Kind};
use bko_registry::Digest;
use clap::Args;

use super::named::Named;
use super::usage;
use crate::cli::registry::RegistryArgs;

const TARGET: &str = "Where to write";

/// Pin a package's digest in an environment, if its gates allow it
#[derive(Debug, Args)]
pub struct PromoteArgs {
    #[command(flatten)]
    pub(super) origin: Origin,
    #[command(flatten)]
    pub(super) step: StepArgs,
}

#[derive(Debug, Args)]
pub(super) struct Origin {
    /// Take exactly the digest that this environment has
    #[arg(long, value_name = "ENV", conflicts_with_all = ["package_version", "digest"])]
    pub(super) from: Option<String>,
    /// The cell to take it from [default: the only cell, else c0]
    #[arg(long, value_name = "CELL", requires = "from", conflicts_with_all = ["package_version", "digest"])]
    pub(super) from_cell: Option<String>,
}

/// What promotion and rollback share.
#[derive(Debug, Args)]
pub struct StepArgs {
    /// NAMESPACE/NAME of the package, or the reference that `pkg push` printed; after its first promotion NAME is enough
    pub(super) package: Named,
    /// The version
    #[arg(id = "package_version", value_name = "VERSION")]
    pub(super) version: Option<String>,
    /// The digest
    #[arg(long)]
    pub(super) digest: Option<Digest>,
    /// The environment to change
    #[arg(long, value_name = "ENV")]
    pub(super) to: String,
    /// Its cell [default: the only cell, else c0]
    #[arg(long)]
    pub(super) cell: Option<String>,
    /// Also tag the digest and its image, so that a registry's garbage collection keeps them
    #[arg(long)]
    pub(super) retain: bool,
    /// Check the gates and print the diff; write nothing
    #[arg(long)]
    pub(super) dry_run: bool,
    #[command(flatten)]
    pub(super) output: OutputArgs,
    /// The folder that holds gitops/; without --git, --pr or --apply its files are edited
    #[arg(long, default_value = ".", help_heading = TARGET)]
    pub(super) dir: PathBuf,
    /// Commit and push to the branch
    #[arg(long, group = "target", help_heading = TARGET)]
    pub(super) git: bool,
    /// Open or refresh a pull request, with $GITHUB_TOKEN, $GITLAB_TOKEN or $GITEA_TOKEN
    #[arg(long, group = "target", help_heading = TARGET)]
    pub(super) pr: bool,
    /// Write the PackageDeployment to the environment's cluster, and no file
    #[arg(long, group = "target", help_heading = TARGET)]
    pub(super) apply: bool,
    /// The Git remote
    #[arg(long, value_name = "NAME", default_value = "origin", value_parser = git_name, help_heading = TARGET)]
    pub(super) remote: String,
    /// The branch that the clusters follow [default: main, else the remote's default branch]
    #[arg(long, value_name = "NAME", value_parser = git_name, help_heading = TARGET)]
    pub(super) branch: Option<String>,
    #[command(flatten)]
    pub(super) forge: ForgeArgs,
    #[command(flatten)]
    pub(super) registry: RegistryArgs,
}

#[derive(Debug, Args)]
#[group(requires = "pr", conflicts_with_all = ["git", "apply"])]
pub(super) struct ForgeArgs {
    /// github, gitlab, gitea or forgejo [default: that of a public forge's remote]
    #[arg(long, value_name = "KIND", help_heading = TARGET)]
    forge: Option<Kind>,
    /// The root of the forge's API [default: $GITHUB_BASE_URL, else from the remote]
    #[arg(long, value_name = "URL", help_heading = TARGET)]
    forge_url: Option<String>,
    /// The repository at the forge [default: $GITHUB_OWNER/$GITHUB_REPO, else from the remote]
    #[arg(long, value_name = "OWNER/NAME", help_heading = TARGET)]
    forge_repo: Option<String>,
}

impl ForgeArgs {
    pub(super) fn connect(&self, git: &Git) -> Result<Forge, Failure> {
        let remote = git.remote_url().and_then(|url| Address::of_remote(&url));
        let missing = |what, flag| usage(anyhow!("the remote's URL does not tell {what}")).hint(format!("pass {flag}"));
        let kind = self.forge.or_else(|| remote.as_ref()?.kind()).or(variable("GITHUB_BASE_URL").map(|_| Kind::GitHub));
        let kind = kind.ok_or_else(|| missing("the kind of forge", "--forge github, gitlab or gitea"))?;
        let github = |name| variable(name).filter(|_| kind == Kind::GitHub);
        let api = self.forge_url.clone().or(github("GITHUB_BASE_URL")).or_else(|| Some(remote.as_ref()?.api(kind)));
        let api = api.ok_or_else(|| missing("where the forge is", "--forge-url"))?;
        let named = github("GITHUB_OWNER").zip(github("GITHUB_REPO")).map(|(owner, name)| format!("{owner}/{name}"));
        let repository = self.forge_repo.clone().or(named).or(remote.map(|remote| remote.repository));
        let repository = repository.ok_or_else(|| missing("the repository", "--forge-repo"))?;
        let name = kind.token_variable();
        let token =
            variable(name).ok_or_else(|| usage(anyhow!("--pr needs a token in the environment variable {name}")))?;
        Forge::new(kind, &api, &repository, &token, bko_registry::tls_config(&[])?).map_err(usage)
    }
}

#[expect(clippy::disallowed_methods, reason = "a token has no flag, so that it is in no argument list")]
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.trim().is_empty())
}

fn git_name(text: &str) -> Result<String, &'static str> {
    let is_name = !text.is_empty() && !text.starts_with('-') && !text.contains([':', '*', ' ']);
    is_name.then(|| text.to_owned()).ok_or("want a name as Git knows it, not a URL or a pattern")
}
