//! The verbs of `app`, and what each one calls. Shell.

use bko_engine::cli::Examples as _;
use clap::Subcommand;

use super::session::Cli;
use crate::data::cli::{addons, safety, tunnel, volumes};
use crate::deploy::cli::follow::{self, ChangeArgs};
use crate::deploy::cli::{deploy, init, promote, releases, rollback, store, update, wait};
use crate::deploy::ops::order::Order;
use crate::import::cli as templates;
use crate::logs::cli::{drains, logs};
use crate::monitoring::cli as metrics;
use crate::ops::Outcome;
use crate::previews::cli as previews;
use crate::processes::cli::{one_off, schedules, shell};
use crate::projects::cli::{inspect, kept, lifecycle, quota};
use crate::rehearsals::cli::{rehearsals, rehearse};
use crate::repositories::cli::{connect, credentials};
use crate::routing::cli::{access, domains, entrances, exposure, open};
use crate::settings::cli as config;

#[derive(Subcommand)]
pub(crate) enum Verb {
    /// Create shpyrd.yaml in the current folder, importing any Heroku, Fly, Render or Compose files
    #[command(examples = [
        "app init shop  # Import the files in this folder, and list what cannot be converted",
        "app init --from compose.yaml --service api  # Choose the file, and the service that is the app",
        "app init blog --template ghost  # Start from a template of the catalogue",
    ])]
    Init(init::InitArgs),
    /// List the templates of the installation's catalogue
    #[command(examples = ["app templates wiki  # List the templates that mention wiki"])]
    Templates(templates::TemplatesArgs),
    /// Create an app and its namespace
    #[command(examples = ["app create shop  # Create the app shop"])]
    Create {
        /// The app's name [default: as for --app]
        name: Option<String>,
        /// Do not wait for the controller
        #[arg(long)]
        no_wait: bool,
        /// Inherit the data of a destroyed app with this name that belonged to someone else. Always on with a
        /// kubeconfig
        #[arg(long)]
        inherit: bool,
    },
    /// List all apps, and destroyed apps whose data is kept
    List {
        /// List only destroyed apps whose data is kept, which --json otherwise omits
        #[arg(long)]
        kept: bool,
    },
    /// Show an app's status, release, processes and add-ons
    Info,
    /// Deploy a folder, a Git repository or a prebuilt image
    #[command(examples = [
        "app deploy -a shop  # Build and release this folder",
        "app deploy -a shop --image registry.example.org/shop:1  # Release a prebuilt image",
        "app deploy -a shop --git https://git.example.org/shop.git  # Build a repository",
        "app deploy -a shop --rehearse  # Test the release on copies of the databases first",
    ])]
    Deploy(deploy::DeployArgs),
    /// Test a deploy on copies of the app's databases, without releasing it
    #[command(examples = [
        "app rehearse -a shop  # Build this folder, and run its release command on a copy of the data",
        "app rehearse -a shop --image registry.example.org/shop:2 --json  # For CI: exit with 1 unless the \
             rehearsal passes",
    ])]
    Rehearse(rehearse::RehearseArgs),
    /// Deploy automatically from a GitHub, GitLab, Gitea or Forgejo repository, or show the connection
    #[command(examples = [
        "app connect https://github.com/acme/shop -a shop  # Deploy its default branch, now and at each push",
        "app connect https://github.com/acme/all --path web --wait-for-checks -a web  # One app of a monorepo",
        "app connect -a shop  # Show the status of the newest commit",
    ])]
    Connect(connect::ConnectArgs),
    /// Disconnect the Git repository, and remove its webhook and previews. The app keeps running
    Disconnect,
    /// Manage previews of pull requests
    #[command(examples = [
        "app previews -a shop  # List the open pull requests, with the address of each preview",
        "app previews on --max 3 --ttl 48h -a shop  # Up to three previews, each kept for two days after its \
             last commit",
        "app previews config set SECRET_KEY=for-previews -a shop  # Previews do not inherit the app's config vars",
    ])]
    Previews(previews::PreviewArgs),
    /// Manage credentials for Git servers and image registries
    #[command(subcommand)]
    Credentials(credentials::CredentialVerb),
    /// List builds, or show the steps of one build
    Builds {
        /// The build to show
        #[arg(value_name = "N")]
        number: Option<u32>,
    },
    /// Print the logs of instances, or of a build
    #[command(examples = [
        "app logs -a shop --follow --process web  # Follow the instances of web",
        "app logs -a shop --since 12h --grep timeout  # Search the stored logs, also of past instances",
        "app logs -a shop --build 3  # The log of one build",
    ])]
    Logs(logs::LogsArgs),
    /// Manage log drains, which send the app's logs to another service
    #[command(subcommand)]
    Drains(drains::DrainVerb),
    /// List releases, or show what a release changed and why it failed
    Releases {
        /// The release to show, such as 3 or v3
        #[arg(value_name = "N", value_parser = release_number)]
        number: Option<u32>,
    },
    /// List rehearsals, show a report, or accept a rehearsal that is holding a release
    #[command(examples = [
        "app rehearsals r2 -a shop  # Show what the release command locked, rewrote and removed",
        "app rehearsals accept r2 -a shop  # Continue the release despite the findings",
    ])]
    Rehearsals(rehearsals::RehearsalArgs),
    /// Follow a request that was made with --no-wait, and exit as its command would have
    #[command(examples = [
        "app wait -a shop  # Follow the newest change or rehearsal to its end",
        "app wait -a shop --timeout 10m --json  # For CI: exit with 4 if it has not ended after ten minutes",
    ])]
    Wait(wait::WaitArgs),
    /// Cancel the build, release or rehearsal that is in progress
    Cancel {
        /// Return as soon as the request is submitted
        #[arg(long)]
        no_wait: bool,
    },
    /// Roll back to an earlier release
    #[command(examples = [
        "app rollback -a shop  # Roll back to the release that was live before",
        "app rollback v3 -a shop  # Roll back to a specific release",
        "app rollback v3 --keep-config -a shop  # The same, with the config vars as they are now",
        "app rollback --data-before v4 -a shop  # Roll back code and data to before the release command of v4",
    ])]
    Rollback(rollback::RollbackArgs),
    /// Release the image that another app runs, without a build
    #[command(examples = [
        "app promote --from staging -a shop  # Release the live image of staging to shop",
        "app promote --from staging --dry-run -a shop  # Only show the commits that would be promoted",
    ])]
    Promote(promote::PromoteArgs),
    /// Back up the data, and release the images whose tags have moved
    #[command(examples = [
        "app update --check -a shop  # Show which image tags have moved",
        "app update -a shop  # Rehearse the new images, back up the data, and release them",
    ])]
    Update(update::UpdateArgs),
    /// Create a new release with the same content, and replace all instances
    Redeploy {
        /// Build the source again, or resolve the image again
        #[arg(long)]
        rebuild: bool,
        /// Build the source again without the cache, on freshly pulled base images
        #[arg(long)]
        no_cache: bool,
        #[command(flatten)]
        change: ChangeArgs,
    },
    /// Try the last change again that failed, was refused or was cancelled
    Retry(ChangeArgs),
    /// Restart all instances of the live release
    Restart(ChangeArgs),
    /// Set the number of instances of process types
    #[command(examples = ["app scale web=3 worker=1 -a shop  # Three instances of web, and one of worker"])]
    Scale {
        /// Process types and their numbers of instances, such as web=3
        #[arg(value_name = "TYPE=N", required = true, value_parser = count)]
        counts: Vec<(String, i32)>,
        #[command(flatten)]
        change: ChangeArgs,
    },
    /// Set the instance size of process types
    Resize {
        /// Process types and their sizes, such as web=small
        #[arg(value_name = "TYPE=SIZE", required = true, value_parser = process_size)]
        sizes: Vec<(String, String)>,
        #[command(flatten)]
        change: ChangeArgs,
    },
    /// List instances
    Ps,
    /// Show requests, errors, latency, CPU and memory
    Metrics(metrics::MetricsArgs),
    /// Run a one-off command in a new instance of the live release, and exit with its exit code
    #[command(examples = [
        "app run -a shop -- python manage.py migrate  # Run a command with the config vars of the app",
    ])]
    Run(one_off::RunArgs),
    /// List cron jobs with their last runs, start or stop a run, or pause a job
    #[command(examples = [
        "app schedules -a shop  # Show each schedule's next run and last result",
        "app schedules run report --wait -a shop  # Start a run now, and fail if the run fails",
        "app schedules pause report -a shop  # Start no scheduled runs until `resume`",
        "app schedules stop report -a shop  # Stop the current run",
    ])]
    Schedules(schedules::ScheduleArgs),
    /// Open a shell, or run a command, in a running instance
    Shell(shell::ShellArgs),
    /// List, set and unset config vars
    #[command(examples = [
        "app config list -a shop  # List the names of the config vars",
        "app config set LOG_LEVEL=debug -a shop  # Set a config var, which creates a release",
        "app config set --from-file .env -a shop  # Set all variables in a file",
    ])]
    Config(config::ConfigArgs),
    /// Check that each database, volume, bucket and Redis add-on has a recent verified backup
    #[command(examples = [
        "app backups -a shop  # Exit with 1 unless each has a recent verified backup",
        "app backups --all  # Check all apps",
    ])]
    Backups {
        /// Check all apps that you can view
        #[arg(long)]
        all: bool,
    },
    /// Create, resize, back up and restore volumes
    #[command(subcommand)]
    Volumes(volumes::VolumeVerb),
    /// Create, use, back up and restore PostgreSQL databases
    #[command(subcommand, alias = "postgres")]
    #[command(examples = [
        "app pg create db --storage 10Gi -a shop  # Create a database; `app attach db` attaches it to the app",
    ])]
    Pg(addons::postgres::PostgresVerb),
    /// Create, use, back up and restore MariaDB databases
    #[command(subcommand)]
    Mariadb(addons::mariadb::MariaDbVerb),
    /// Create, use, back up and restore Valkey or Redis servers
    #[command(subcommand)]
    Redis(addons::redis::RedisVerb),
    /// Create, back up and restore S3 buckets
    #[command(subcommand)]
    Bucket(addons::bucket::BucketVerb),
    /// Forward a local port to a database or a Redis add-on
    #[command(examples = ["app tunnel db -a shop  # Print a URL for psql or any other client, until Ctrl-C"])]
    Tunnel(tunnel::TunnelArgs),
    /// Attach an add-on, and create a release with its variables
    Attach {
        #[command(flatten)]
        addon: addons::BindingArgs,
        /// The prefix of the add-on's variables [default: DATABASE, REDIS or BUCKET]
        #[arg(long)]
        prefix: Option<String>,
        /// Detach this other add-on in the same release, and reuse its variable names. Its data is kept
        #[arg(long, value_name = "OLD", conflicts_with = "prefix")]
        replace: Option<String>,
    },
    /// Remove an add-on's variables from the app, and keep its data
    Detach(addons::BindingArgs),
    /// List, add and remove custom domains
    #[command(subcommand)]
    Domains(domains::DomainVerb),
    /// Turn maintenance mode on or off
    Maintenance(domains::MaintenanceArgs),
    /// Show or set whether visitors must sign in
    Access(access::AccessArgs),
    /// Show or set whether the app can be reached from outside the cluster
    Exposure(exposure::ExposureArgs),
    /// Open the app in a browser, through a local port if the app has no route
    Open(open::OpenArgs),
    /// Delete an app. Its volumes, add-ons, config vars and access are kept
    Destroy(lifecycle::DestroyArgs),
    /// Allow an app's images to run as root. Requires an administrator
    AllowRoot {
        /// Revoke the permission to run as root
        #[arg(long)]
        revoke: bool,
    },
    /// Grant an app a public TCP or UDP port. Requires an administrator
    GrantPort(entrances::PortArgs),
    /// Withdraw the grant of a public port. Requires an administrator
    RevokePort(entrances::PortArgs),
    /// Show or set the project's quota, and show its usage
    Quota(quota::QuotaArgs),
    /// Log in to the bundled registry, or clean it up
    #[command(subcommand)]
    Registry(store::RegistryVerb),
    #[command(flatten)]
    People(bko_api_client::Verb),
}

pub(crate) fn release_number(text: &str) -> Result<u32, &'static str> {
    text.strip_prefix('v').unwrap_or(text).parse().map_err(|_| "expected a release, such as 3 or v3")
}

fn process_size(text: &str) -> Result<(String, String), &'static str> {
    let want = "expected TYPE=SIZE, such as web=small; for a volume, run `bko-install app volumes resize data 5Gi`";
    text.split_once('=').map(|(name, value)| (name.into(), value.into())).ok_or(want)
}

fn count(text: &str) -> Result<(String, i32), &'static str> {
    let (name, count) = text.split_once('=').ok_or("expected TYPE=N, such as web=3")?;
    Ok((
        name.into(),
        count.parse().ok().filter(|count| (0..=1000).contains(count)).ok_or("expected 0 to 1000 instances")?,
    ))
}

impl Verb {
    /// The exit code. Only `run`, `shell`, `backups` and the clients of add-ons have one of their own.
    pub(crate) async fn run(self, cli: &Cli) -> Outcome<u8> {
        match self {
            Self::Init(args) => init::run(cli, args).await,
            Self::Templates(args) => templates::list(cli, args).await,
            Self::Schedules(args) => schedules::run(cli, args).await,
            Self::Create { name, no_wait, inherit } => lifecycle::create(cli, name, no_wait, inherit).await,
            Self::List { kept: false } => inspect::list(cli).await,
            Self::List { kept: true } => kept::list(cli).await,
            Self::Info => inspect::info(cli).await,
            Self::Deploy(args) => deploy::run(cli, args).await,
            Self::Rehearse(args) => rehearse::run(cli, args).await,
            Self::Connect(args) => connect::connect(cli, args).await,
            Self::Disconnect => connect::disconnect(cli).await,
            Self::Previews(args) => previews::run(cli, args).await,
            Self::Credentials(verb) => credentials::run(cli, verb).await,
            Self::Builds { number } => inspect::builds(cli, number).await,
            Self::Logs(args) => logs::run(cli, args).await,
            Self::Drains(verb) => drains::run(cli, verb).await,
            Self::Releases { number } => releases::run(cli, number).await,
            Self::Wait(args) => wait::run(cli, args).await,
            Self::Cancel { no_wait } => follow::cancel(cli, no_wait).await,
            Self::Rehearsals(args) => rehearsals::run(cli, args).await,
            Self::Rollback(args) => rollback::run(cli, args).await,
            Self::Promote(args) => promote::run(cli, args).await,
            Self::Update(args) => update::run(cli, args).await,
            Self::Redeploy { no_cache: true, change, .. } => deploy::rebuild_without_cache(cli, &change).await,
            Self::Redeploy { rebuild, change, .. } => change.run(cli, Order::Redeploy { rebuild }).await,
            Self::Retry(change) => change.run(cli, Order::Retry).await,
            Self::Restart(change) => change.run(cli, Order::Restart).await,
            Self::Scale { counts, change } => change.run(cli, Order::Scale(counts)).await,
            Self::Resize { sizes, change } => change.run(cli, Order::Resize(sizes)).await,
            Self::Ps => inspect::ps(cli).await,
            Self::Metrics(args) => metrics::run(cli, args).await,
            Self::Run(args) => return one_off::run(cli, args).await,
            Self::Shell(args) => return shell::run(cli, args).await,
            Self::Config(verb) => config::run(cli, verb).await,
            Self::Backups { all } => return safety::run(cli, all).await,
            Self::Volumes(verb) => return volumes::run(cli, verb).await,
            Self::Pg(verb) => return verb.run(cli).await,
            Self::Mariadb(verb) => return verb.run(cli).await,
            Self::Redis(verb) => return verb.run(cli).await,
            Self::Bucket(verb) => verb.run(cli).await,
            Self::Tunnel(args) => tunnel::run(cli, args).await,
            Self::Attach { addon, prefix, replace } => addon.attach(cli, prefix, replace).await,
            Self::Detach(addon) => addon.detach(cli).await,
            Self::Domains(verb) => domains::run(cli, verb).await,
            Self::Maintenance(args) => domains::maintenance(cli, args).await,
            Self::Access(args) => access::run(cli, args).await,
            Self::Exposure(args) => exposure::run(cli, args).await,
            Self::Open(args) => open::run(cli, args).await,
            Self::Destroy(args) => lifecycle::destroy(cli, args).await,
            Self::AllowRoot { revoke } => lifecycle::allow_root(cli, revoke).await,
            Self::GrantPort(args) => entrances::grant_port(cli, args).await,
            Self::RevokePort(args) => entrances::revoke_port(cli, args).await,
            Self::Quota(args) => quota::run(cli, args).await,
            Self::Registry(verb) => store::run(cli, verb).await,
            Self::People(verb) => verb.run(&cli.invocation()).await,
        }
        .map(|()| 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_argument_without_a_value_gets_an_example() {
        let error = process_size("data").unwrap_err();
        assert!(error.contains("web=small") && error.contains("app volumes resize"), "{error}");
        assert_eq!(count("web"), Err("expected TYPE=N, such as web=3"));
    }
}
