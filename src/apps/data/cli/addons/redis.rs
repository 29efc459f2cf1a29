//! `app redis`. Shell.

use bko_apps_core::api::RedisSpec;
use bko_apps_core::bindings::AddonKind::Redis;
use clap::{Args, Subcommand};

use super::{ClientArgs, ServerArgs, SharedVerb, WaitArgs, spec_fields};
use crate::cli::session::Cli;
use crate::data::cli::backups::{BackupFlags, BackupVerb};
use crate::data::cli::restore::RestoreArgs;
use crate::data::ops::addons::spec::{NewResource, ResourceSettings};
use crate::ops::Outcome;

#[derive(Subcommand)]
pub(crate) enum RedisVerb {
    /// Create a Redis add-on, and wait until it is ready
    #[command(disable_version_flag = true, arg = super::short_version_flag())]
    Create {
        #[command(flatten)]
        settings: Settings,
        /// The server to run [default: valkey]
        #[arg(long, value_parser = ["valkey", "redis"])]
        engine: Option<String>,
        /// The server's major version [default: the installation's]
        #[arg(long, value_name = "N")]
        version: Option<String>,
        /// Store keys on a disk, and never evict them. Without this flag, the add-on is a cache
        #[arg(long)]
        persistent: bool,
    },
    /// Change a Redis add-on's size, version or backups, or enlarge its disk
    #[command(disable_version_flag = true, arg = super::short_version_flag())]
    Update {
        #[command(flatten)]
        settings: Settings,
        /// The server's major version. An older version may be unable to read data stored by a newer one
        #[arg(long, value_name = "N")]
        version: Option<String>,
    },
    /// Run valkey-cli or redis-cli in the add-on's pod, and exit with the client's exit code
    Cli(ClientArgs),
    #[command(flatten)]
    Snapshots(BackupVerb),
    /// Create a new Redis add-on from a backup
    #[command(disable_version_flag = true, arg = super::short_version_flag())]
    Restore {
        #[command(flatten)]
        args: RestoreArgs,
        /// The server to run [default: same as the original, or valkey if that was deleted]
        #[arg(long, value_parser = ["valkey", "redis"])]
        engine: Option<String>,
        /// The server's major version [default: same as the original, or the installation's]
        #[arg(long, value_name = "N")]
        version: Option<String>,
    },
    #[command(flatten)]
    Shared(SharedVerb),
}

#[derive(Args)]
pub(crate) struct Settings {
    #[command(flatten)]
    server: ServerArgs,
    /// The size of the disk of a persistent Redis [default: 1Gi]
    #[arg(long, value_name = "SIZE")]
    storage: Option<String>,
    #[command(flatten)]
    backups: BackupFlags,
    #[command(flatten)]
    wait: WaitArgs,
}

impl RedisVerb {
    pub(crate) async fn run(self, cli: &Cli) -> Outcome<u8> {
        match self {
            Self::Create { settings: Settings { server, storage, backups, wait }, engine, version, persistent } => {
                let spec =
                    RedisSpec { engine, version, size: server.size, storage, persistent, ..RedisSpec::default() };
                let spec = backups.add_to(spec_fields(&spec));
                wait.create(cli, NewResource { kind: Redis, name: server.name, spec, url: None }).await
            }
            Self::Update { settings: Settings { server, storage, backups, wait }, version } => {
                let spec = RedisSpec { version, size: server.size, storage, ..RedisSpec::default() };
                let change = ResourceSettings { spec: backups.add_to(spec_fields(&spec)), ..Default::default() };
                wait.update(cli, Redis, &server.name, change).await
            }
            Self::Cli(args) => return args.run(cli, Redis).await,
            Self::Snapshots(verb) => verb.run(cli, Redis.into()).await,
            Self::Restore { args, engine, version } => args.run(cli, Redis.into(), engine, version).await,
            Self::Shared(verb) => verb.run(cli, Redis).await,
        }
        .map(|()| 0)
    }
}
