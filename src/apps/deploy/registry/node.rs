//! `bko-install app-agent node`: tells a node's container runtime where the registry is and whom to trust for it.
//!
//! Nodes have no cluster DNS, so containerd is given the address of the registry's Service, and CRI-O a line in
//! `/etc/hosts`. Where volumes are folders of the node, it also measures them (`disk`) and removes unused `images`.
//! In: [`NodeArgs`]. Out: files of containerd and CRI-O, for as long as it runs. IO: files, a listener, signals.
#![expect(clippy::disallowed_methods, reason = "shell: follows the authority's file, and measures the disk")]

mod cri;
mod disk;
mod files;
mod hosts;
mod images;
mod marks;
mod survey;
mod walk;

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use bko_apps_core::config::REGISTRY;
use bko_apps_install::relayed;
use bko_engine::cli::exit::finish;
use bko_engine::cli::log::LogArgs;
use bko_engine::cli::platform::Run;
use bko_engine::cli::{Global, block_on};
use bko_runtime::admin::{self, Readiness};
use bko_runtime::listen::ListenAddress;
use bko_runtime::shutdown::{self, Shutdown};
use clap::Args;

use crate::error::Error;
use files::Owned;

/// How often the files are looked at.
const EVERY: Duration = Duration::from_secs(2);
/// The registry and its relay as images name them, each with its port of the Service.
const HOSTS: [(&str, u16); 2] = [(REGISTRY, 5000), (relayed::HOST, 5001)];
/// The authority's file beside `hosts.toml`, and in CRI-O's `certs.d`.
const AUTHORITY: &str = "ca.crt";

/// Makes this node trust the registry of apps
#[derive(Debug, Args)]
pub struct NodeArgs {
    /// Address of the registry's Service
    #[arg(long, value_name = "IP")]
    address: IpAddr,
    /// File with the CA certificate of the registry
    #[arg(long, value_name = "FILE")]
    ca_file: PathBuf,
    /// The node's certs.d of containerd
    #[arg(long, value_name = "DIR")]
    containerd_dir: Option<PathBuf>,
    /// The node's /etc/containers, for CRI-O
    #[arg(long, value_name = "DIR")]
    crio_dir: Option<PathBuf>,
    /// The node's /etc/hosts, for CRI-O
    #[arg(long, value_name = "FILE")]
    hosts_file: Option<PathBuf>,
    /// Also configure the relay of the platform's private images
    #[arg(long)]
    relay: bool,
    /// The folder in which local-path keeps the volumes to measure
    #[arg(long, value_name = "DIR", requires = "disk_token")]
    storage_dir: Option<PathBuf>,
    /// Bearer token that a caller needs to read the measurements
    #[arg(long, value_name = "TOKEN", requires = "storage_dir")]
    disk_token: Option<String>,
    /// Socket of the container runtime, through which unused images of apps are removed
    #[arg(long, value_name = "FILE")]
    runtime_socket: Option<PathBuf>,
    /// Address of /metrics, /healthz and /readyz
    #[arg(long, value_name = "ADDRESS", default_value_t = ListenAddress::Any(8081))]
    metrics_addr: ListenAddress,
    #[command(flatten)]
    log: LogArgs,
}

impl Run for NodeArgs {
    fn run(self, global: &Global) -> ExitCode {
        self.log.start(global);
        finish(block_on(async { Ok(self.serve().await?) }))
    }
}

impl NodeArgs {
    async fn serve(&self) -> anyhow::Result<()> {
        let (shutdown, readiness) = (Shutdown::default(), Readiness::default());
        readiness.set("files", false);
        let listener = self.metrics_addr.bind().with_context(|| format!("listen on {}", self.metrics_addr))?;
        let closing = shutdown.closing.clone();
        tokio::spawn(admin::serve(listener, Arc::default(), readiness.clone(), self.start_disk_tasks(), closing));
        let mut owned = Owned::adopt(self.places());
        tokio::select! {
            // First, so that the handlers are there before any file is.
            biased;
            ended = shutdown::on_signal(shutdown, readiness.clone(), Duration::ZERO) => ended.context("listen for signals")?,
            // The files stay for the next container.
            () = self.follow(&mut owned, &readiness) => return Err(Error::FollowHosts.into()),
        }
        Ok(owned.remove_all_but(&[]).and(self.name(None))?)
    }

    /// Starts to remove images and to measure volumes, as far as the flags ask. Returns the route of the measurements.
    fn start_disk_tasks(&self) -> axum::Router {
        let runtime = images::SharedStatus::default();
        if let Some(socket) = &self.runtime_socket {
            tokio::spawn(images::run(socket.clone(), runtime.clone()));
        }
        match (&self.storage_dir, &self.disk_token) {
            (Some(root), Some(token)) => disk::start(root.clone(), token, runtime),
            _ => axum::Router::new(),
        }
    }

    /// Ends when the node's `/etc/hosts` is out of its reach.
    async fn follow(&self, owned: &mut Owned, readiness: &Readiness) {
        let mut before = None;
        while !self.hosts_file.as_deref().is_some_and(hosts::is_replaced) {
            let outcome = self.write(owned).and(self.name(Some(self.address))).map_err(Error::line);
            readiness.set("files", outcome.is_ok());
            match &outcome {
                _ if before.as_ref() == Some(&outcome) => {}
                Ok(()) => tracing::info!(address = %self.address, "the node's files for the registry are written"),
                Err(error) => tracing::error!(error, "this node may not be able to pull the images of apps"),
            }
            before = Some(outcome);
            tokio::time::sleep(EVERY).await;
        }
    }

    /// CRI-O's own way to lead a name to an address, `registries.conf`, withholds a pod's pull secret from that address.
    fn name(&self, address: Option<IpAddr>) -> Result<(), Error> {
        self.hosts_file.as_deref().map_or(Ok(()), |path| hosts::keep(path, address))
    }

    fn write(&self, owned: &mut Owned) -> Result<(), Error> {
        let text = bko_runtime::file::read(&self.ca_file).and_then(bko_base::text::of_file);
        let authority = text.map_err(Error::file("read", &self.ca_file))?;
        if !authority.contains("-----BEGIN CERTIFICATE-----") {
            return Err(Error::ReadAuthority(self.ca_file.clone()));
        }
        let wanted = HOSTS.into_iter().filter(|(name, _)| self.relay || *name == REGISTRY);
        let runtimes: Vec<_> = wanted.flat_map(|host| self.desired(host, &authority)).collect();
        // Trouble with one runtime's files does not hold up the other's.
        let written: Vec<_> = runtimes.iter().map(|files| owned.write(files)).collect();
        let paths: Vec<_> = runtimes.into_iter().flatten().map(|(path, _)| path).collect();
        written.into_iter().chain([owned.remove_all_but(&paths)]).collect()
    }

    /// The files of each runtime. The authority comes before the file that sends the runtime to the registry.
    fn desired(&self, (name, port): (&str, u16), authority: &str) -> Vec<Vec<(PathBuf, String)>> {
        let host = SocketAddr::new(self.address, port).to_string();
        // containerd takes the path as relative to this file, and asks for tokens with the same trust.
        // Before version 2 it needs the table `host`, and cannot read an address of IPv6 in the name of a table.
        let hosts = format!("server = \"https://{host}\"\nca = \"{AUTHORITY}\"\n\n[host]\n");
        let containerd = self.containerd_dir.as_ref().map(|root| root.join(name));
        let containerd =
            containerd.map(|own| vec![(own.join(AUTHORITY), authority.into()), (own.join("hosts.toml"), hosts)]);
        let crio = self.crio_dir.as_ref().map(|root| root.join("certs.d").join(name));
        let crio = crio.map(|own| vec![(own.join(AUTHORITY), authority.into())]);
        containerd.into_iter().chain(crio).collect()
    }

    /// Where a predecessor may have written.
    fn places(&self) -> Vec<PathBuf> {
        HOSTS.into_iter().flat_map(|host| self.desired(host, "")).flatten().map(|(path, _)| path).collect()
    }
}
