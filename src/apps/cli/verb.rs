//! The verbs of `app`, and what each one calls. Shell.

use bko_engine::cli::Examples as _;
use clap::Subcommand;

use super::follow::ChangeArgs;
use super::session::Cli;
use super::{
    access, addons, config, connect, credentials, deploy, domains, drains, exposure, follow, init, inspect, kept,
    lifecycle, logs, metrics, one_off, open, previews, promote, quota, rehearsals, rehearse, releases, restore_point,
    safety, schedules, shell, store, tunnel, volumes,
};
use crate::ops::{Order, Outcome};

#[derive(Subcommand)]
pub(super) enum Verb {
    /// Write shpyrd.yaml into the current folder, from the files of Heroku, Fly, Render or Compose if it has some
    #[command(examples = [
        "app init shop  # Read what is there, and name what cannot be carried over",
        "app init --from compose.yaml --service api  # Choose the file, and the service that is the app",
    ])]
    Init(init::InitArgs),
    /// Make an app and its namespace
    #[command(examples = ["app create shop  # Make the app shop"])]
    Create {
        /// The app's name [default: as for --app]
        name: Option<String>,
        /// Do not wait for the controller
        #[arg(long)]
        no_wait: bool,
        /// Take over the data that somebody else's destroyed app of this name has left. A kubeconfig always does
        #[arg(long)]
        inherit: bool,
    },
    /// List all apps, and the kept projects of destroyed ones
    List {
        /// Only the kept projects, which --json otherwise leaves out
        #[arg(long)]
        kept: bool,
    },
    /// Show what an app runs
    Info,
    /// Build a folder or a Git repository, or take an image, and release it
    #[command(examples = [
        "app deploy -a shop  # Build and release this folder",
        "app deploy -a shop --image registry.example.org/shop:1  # Release an image as it is",
        "app deploy -a shop --git https://git.example.org/shop.git  # Build a repository",
        "app deploy -a shop --rehearse  # Try the release on copies of the databases first",
    ])]
    Deploy(deploy::DeployArgs),
    /// Try what a deploy would release on copies of the app's databases, and release nothing
    #[command(examples = [
        "app rehearse -a shop  # Build this folder, and run its release command on a copy of the data",
        "app rehearse -a shop --image registry.example.org/shop:2 --json  # For CI: it exits with 1 unless it passes",
    ])]
    Rehearse(rehearse::RehearseArgs),
    /// Deploy each push to a repository of GitHub, GitLab, Gitea or Forgejo, or show that connection
    #[command(examples = [
        "app connect https://github.com/acme/shop -a shop  # Deploy its default branch, now and at each push",
        "app connect https://github.com/acme/all --path web --wait-for-checks -a web  # One app of a monorepo",
        "app connect -a shop  # What became of the newest commit",
    ])]
    Connect(connect::ConnectArgs),
    /// End that connection, with its webhook and its previews. The app runs on
    Disconnect,
    /// List the previews of pull requests, switch them on or off, approve a commit, and set their config vars
    #[command(examples = [
        "app previews -a shop  # The open pull requests, with the address of each preview",
        "app previews on --max 3 --ttl 48h -a shop  # Up to three, each for two days after its last commit",
        "app previews config set SECRET_KEY=for-previews -a shop  # Previews get no config var of their parent",
    ])]
    Previews(previews::PreviewArgs),
    /// List, set and remove the tokens of Git servers and the logins of registries
    #[command(subcommand)]
    Credentials(credentials::CredentialVerb),
    /// List builds, or show the steps of one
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
    /// List, add and remove the receivers of the app's logs
    #[command(subcommand)]
    Drains(drains::DrainVerb),
    /// List releases, or show what one changed and why it failed
    Releases {
        /// The release to show, such as 3 or v3
        #[arg(value_name = "N", value_parser = release_number)]
        number: Option<u32>,
    },
    /// List rehearsals, show the report of one, or accept one that holds a release
    #[command(examples = [
        "app rehearsals r2 -a shop  # What its release command locked, rewrote and removed",
        "app rehearsals accept r2 -a shop  # Let the release go on in spite of that",
    ])]
    Rehearsals(rehearsals::RehearsalArgs),
    /// End the build, the release or the rehearsal that is under way
    Cancel {
        /// Return once the request is written
        #[arg(long)]
        no_wait: bool,
    },
    /// Release again exactly what an earlier release ran
    #[command(examples = [
        "app rollback -a shop  # To the release that was live before",
        "app rollback v3 -a shop  # To a certain one",
        "app rollback --data-before v4 -a shop  # Code and data, to before the release command of v4",
    ])]
    Rollback {
        /// The release, such as 3 or v3 [default: the one that was live before]
        #[arg(value_name = "N", value_parser = release_number)]
        number: Option<u32>,
        /// Return code and databases to just before the release command of this release
        #[arg(long, value_name = "N", value_parser = release_number, conflicts_with = "number")]
        data_before: Option<u32>,
        #[command(flatten)]
        change: ChangeArgs,
    },
    /// Release the image that another app runs, without a build
    #[command(examples = [
        "app promote --from staging -a shop  # Give shop what staging runs",
        "app promote --from staging --dry-run -a shop  # Only show the commits that this would bring",
    ])]
    Promote(promote::PromoteArgs),
    /// Replace all instances by a new release of the same content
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
    /// Restart all instances of the live release
    Restart(ChangeArgs),
    /// Set the number of instances of process types
    #[command(examples = ["app scale web=3 worker=1 -a shop  # Three instances of web, and one of worker"])]
    Scale {
        /// Such as web=3
        #[arg(value_name = "TYPE=N", required = true, value_parser = count)]
        counts: Vec<(String, i32)>,
        #[command(flatten)]
        change: ChangeArgs,
    },
    /// Set the size of the instances of process types
    Resize {
        /// Such as web=small
        #[arg(value_name = "TYPE=SIZE", required = true, value_parser = process_size)]
        sizes: Vec<(String, String)>,
        #[command(flatten)]
        change: ChangeArgs,
    },
    /// List instances
    Ps,
    /// Show requests, errors, latency, CPU and memory
    Metrics(metrics::MetricsArgs),
    /// Run a command once in a new instance of the live release, and exit with its code
    #[command(examples = [
        "app run -a shop -- python manage.py migrate  # Run a command with the config vars of the app",
    ])]
    Run(one_off::RunArgs),
    /// List schedules with their last runs, start or stop a run, or pause a cron job
    #[command(examples = [
        "app schedules -a shop  # When each runs next, and how its last run ended",
        "app schedules run report --wait -a shop  # Run one now, and fail if it does",
        "app schedules pause report -a shop  # Start no scheduled runs until `resume`",
        "app schedules stop report -a shop  # End the run that is under way",
    ])]
    Schedules(schedules::ScheduleArgs),
    /// Open a shell, or run a command, in an instance that runs
    Shell(shell::ShellArgs),
    /// List, set and unset config vars
    #[command(examples = [
        "app config list -a shop  # The names of the config vars",
        "app config set LOG_LEVEL=debug -a shop  # Set one, which makes a release",
        "app config set --from-file .env -a shop  # Set all of a file",
    ])]
    Config(config::ConfigArgs),
    /// Say whether all data is safe: each database, volume, bucket and key-value store, with the age of its last proof
    #[command(examples = [
        "app backups -a shop  # Exit with 1 unless each has a recent proved backup",
        "app backups --all  # The same for all apps",
    ])]
    Backups {
        /// Of all apps that you may view
        #[arg(long)]
        all: bool,
    },
    /// Make, resize, back up and restore volumes
    #[command(subcommand)]
    Volumes(volumes::VolumeVerb),
    /// Make, use, back up and restore PostgreSQL databases
    #[command(subcommand, alias = "postgres")]
    #[command(examples = [
        "app pg create db --storage 10Gi -a shop  # Make a database; `app attach db` gives it to the app",
    ])]
    Pg(addons::postgres::PostgresVerb),
    /// Make, use, back up and restore Valkey or Redis servers
    #[command(subcommand)]
    Redis(addons::redis::RedisVerb),
    /// Make, back up and restore S3 buckets
    #[command(subcommand)]
    Bucket(addons::bucket::BucketVerb),
    /// Serve a database or a key-value store at a port of this machine, for your own tools
    #[command(examples = ["app tunnel db -a shop  # Print a URL for psql or any other client, until Ctrl-C"])]
    Tunnel(tunnel::TunnelArgs),
    /// Give the app the variables of an add-on, by a new release
    Attach {
        #[command(flatten)]
        addon: addons::BindingArgs,
        /// The first word of its variables [default: DATABASE, REDIS or BUCKET]
        #[arg(long)]
        prefix: Option<String>,
        /// Take the variables from this add-on in the same release. It keeps its data
        #[arg(long, value_name = "OLD", conflicts_with = "prefix")]
        replace: Option<String>,
    },
    /// Take them away. The add-on and its data stay
    Detach(addons::BindingArgs),
    /// List, add and remove the app's hosts
    #[command(subcommand)]
    Domains(domains::DomainVerb),
    /// Show a maintenance page instead of the app, or end that
    Maintenance(domains::MaintenanceArgs),
    /// Show or set whether visitors must sign in
    Access(access::AccessArgs),
    /// Show or set whether the app can be reached from outside the cluster
    Exposure(exposure::ExposureArgs),
    /// Open the app in a browser, through a port of this machine if no route leads to it
    Open(open::OpenArgs),
    /// Delete an app. Its volumes, add-ons, config vars and access are kept
    Destroy(lifecycle::DestroyArgs),
    /// Let an app's images run as root. It needs an administrator
    AllowRoot {
        /// Take that back
        #[arg(long)]
        revoke: bool,
    },
    /// Show the project's quota and its use, or set one
    Quota(quota::QuotaArgs),
    /// Use and clean the bundled registry
    #[command(subcommand)]
    Registry(store::RegistryVerb),
    #[command(flatten)]
    People(bko_api_client::Verb),
}

fn release_number(text: &str) -> Result<u32, &'static str> {
    text.strip_prefix('v').unwrap_or(text).parse().map_err(|_| "want a release, such as 3 or v3")
}

fn process_size(text: &str) -> Result<(String, String), &'static str> {
    let want = "want TYPE=SIZE, such as web=small; for a volume, run `bko-install app volumes resize data 5Gi`";
    text.split_once('=').map(|(name, value)| (name.into(), value.into())).ok_or(want)
}

fn count(text: &str) -> Result<(String, i32), &'static str> {
    let (name, count) = text.split_once('=').ok_or("want TYPE=N, such as web=3")?;
    Ok((name.into(), count.parse().ok().filter(|count| (0..=1000).contains(count)).ok_or("want 0 to 1000 instances")?))
}

impl Verb {
    /// The exit code. Only `run`, `shell`, `backups` and the clients of add-ons have one of their own.
    pub(super) async fn run(self, cli: &Cli) -> Outcome<u8> {
        match self {
            Self::Init(args) => init::run(cli, args),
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
            Self::Cancel { no_wait } => follow::cancel(cli, no_wait).await,
            Self::Rehearsals(args) => rehearsals::run(cli, args).await,
            Self::Rollback { data_before: Some(number), change, .. } => restore_point::run(cli, number, &change).await,
            Self::Rollback { number, change, .. } => change.run(cli, Order::Rollback(number)).await,
            Self::Promote(args) => promote::run(cli, args).await,
            Self::Redeploy { no_cache: true, change, .. } => deploy::rebuild_without_cache(cli, &change).await,
            Self::Redeploy { rebuild, change, .. } => change.run(cli, Order::Redeploy { rebuild }).await,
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
        assert_eq!(count("web"), Err("want TYPE=N, such as web=3"));
    }
}
