//! `app-agent`: what the pods of apps run.

use std::process::ExitCode;

use bko_engine::cli::platform::Run;
use bko_engine::cli::{Global, exit, linux};
use clap::Subcommand;

#[derive(Subcommand)]
pub(crate) enum Agent {
    /// Copy this executable into a folder
    Install(bko_apps_builder::InstallArgs),
    /// Run one build
    Build(bko_apps_builder::BuildArgs),
    /// Wait until the add-ons of a run accept a connection
    Await(bko_apps_builder::AwaitArgs),
    /// Fill empty volumes with the files of this container's image
    Fill(bko_apps_builder::FillArgs),
    /// Run one step of a database's backup or restore
    Dump(bko_apps_data_jobs::Args),
    /// Run one step of the backup or restore of a volume, a bucket or a Redis add-on
    Restic(bko_apps_data_jobs::ResticArgs),
    /// Run one step of a rehearsal
    Rehearse(bko_apps_data_jobs::RehearseArgs),
    /// Serve the registry, its tokens and the sources
    Registry(bko_apps_registry::RegistryArgs),
    /// Serve the metrics of apps, and the targets of Prometheus
    Metrics(bko_apps_metrics::ServerArgs),
    /// Make a node trust the registry
    Node(bko_apps_registry::NodeArgs),
    /// Send the logs of projects to their drains
    Drains(bko_apps_drains::ForwarderArgs),
}

impl Run for Agent {
    fn run(self, global: &Global) -> ExitCode {
        if !linux::IS_LINUX {
            return exit::finish(Err(linux::refusal("`app-agent`", linux::IN_PODS)));
        }
        match self {
            Self::Install(args) => args.run(global),
            Self::Build(args) => args.run(global),
            Self::Await(args) => args.run(global),
            Self::Fill(args) => args.run(global),
            Self::Dump(args) => exit::finish(args.run().map_err(Into::into)),
            Self::Restic(args) => exit::finish(args.run().map_err(Into::into)),
            Self::Rehearse(args) => exit::finish(args.run().map_err(Into::into)),
            Self::Registry(args) => args.run(global),
            Self::Metrics(args) => args.run(global),
            Self::Node(args) => args.run(global),
            Self::Drains(args) => args.run(global),
        }
    }
}
