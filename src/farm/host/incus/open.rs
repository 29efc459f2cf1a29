//! Prepares Incus for a farm: images, bridges, the instances of an earlier run, and one container as a trial.

use std::collections::HashMap;
use std::net::SocketAddrV4;
use std::sync::Mutex;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::api::Instance;
use super::bridge::Wanted;
use super::error::IncusError;
use super::host::{self, Server};
use super::instances::Instances;
use super::owner::{PORT, SERVER_NAME};
use super::remote::Remote;
use super::request::{Cache, Template};
use super::{Class, Incus, Start, guest, image};
use crate::args::DaemonArgs;
use crate::fetch::{Progress, Source};
use crate::layout::Layout;
use crate::log;

/// The key of the trial's container, which no project has.
const TRIAL: &str = "trial";
const TRIAL_TIMEOUT: Duration = Duration::from_secs(60);

impl Incus {
    /// Returns it with the version of BuildKit. `source` is the image of containers, unless a flag names one of Incus.
    ///
    /// # Errors
    /// See [`IncusError`].
    pub async fn open(
        args: &DaemonArgs,
        layout: &Layout,
        domain: Option<String>,
        source: &Source,
        progress: Progress<'_>,
    ) -> Result<(Self, String), IncusError> {
        let instances = Instances::new(args.incus.socket(), layout)?;
        let server = Server::check(&instances.api).await?;
        let container = container(args, &instances, layout, source, progress).await?;
        let fork = fork(args, &instances, &server, &container).await?;
        let classes = classes(args, &instances, container, fork).await;
        if classes.is_err() {
            instances.close().await;
        }
        let (projects, forks) = classes?;
        let found = found(&instances, layout).await?;
        let (layout, daemons, maps_ids) = (layout.clone(), Mutex::new(found), AtomicBool::new(true));
        let incus = Self { instances, layout, domain, projects, forks, daemons, maps_ids };
        match incus.try_out().await {
            Ok(version) => Ok((incus, version)),
            Err(error) => {
                incus.close().await;
                Err(error)
            }
        }
    }

    /// Runs a container as a daemon's would be run. Returns the version of its BuildKit.
    async fn try_out(&self) -> Result<String, IncusError> {
        let folder = self.layout.run().join(TRIAL);
        let (files, log) = (folder.join("instance"), folder.join("log"));
        let _ = std::fs::remove_file(&log);
        self.remove(TRIAL).await?;
        guest::write_trial(&files, self.projects.bridge.subnet.gateway()).map_err(IncusError::file(&files))?;
        let start = Start { key: TRIAL, server_name: TRIAL.to_owned(), files: &files, log: &log };
        let started = self.boot(&self.projects, &start, Cache::Own(0)).await;
        let said = || log::last_word(&log, 0).ok().flatten();
        let version = || said().filter(|said| said.starts_with("buildkitd "));
        let started = match started {
            Ok(mut process) => {
                let says = async {
                    while version().is_none() {
                        sleep(Duration::from_millis(20)).await;
                    }
                };
                tokio::select! { _ = process.ended() => {}, _ = timeout(TRIAL_TIMEOUT, says) => {} }
                Ok(())
            }
            Err(error) => Err(error),
        };
        let (version, said) = (version(), said());
        self.remove(TRIAL).await?;
        let _ = std::fs::remove_dir_all(&folder);
        match (version, said, started) {
            (Some(version), ..) => Ok(version),
            (None, None, Err(error)) => Err(error),
            (None, said, _) => Err(IncusError::lacks(
                format!(
                    "BuildKit does not run in a container of its image: {}",
                    said.as_deref().unwrap_or("no error output")
                ),
                "use an image like moby/buildkit, with buildkitd, runc, /bin/sh, sed and the core utilities",
            )),
        }
    }
}

const NO_IMAGE: &str = "untrusted builds need a virtual machine, and `up` has no image for one: set `--incus-vm-image`; or \
     `--allow-shared-kernel-forks` lets them run in containers, on this host's kernel";

const NO_MACHINES: &str = "untrusted builds need a virtual machine, and Incus on this host cannot run one: it needs QEMU, /dev/kvm and \
     the module vhost_vsock, and `up` needs `--incus-vm-image`; or `--allow-shared-kernel-forks` lets them run in \
     containers, on this host's kernel";

async fn container(
    args: &DaemonArgs,
    Instances { api, owner, .. }: &Instances,
    layout: &Layout,
    source: &Source,
    progress: Progress<'_>,
) -> Result<Template, IncusError> {
    let pool = host::pool(api, args.incus.incus_storage_pool.as_deref()).await?;
    let image = match &args.incus.incus_image {
        Some(name) => image::named(api, "--incus-image", name, "container").await?,
        None => image::made(api, owner, source, &layout.bin(), progress).await?,
    };
    let (cpus, memory) = host::limits(args.incus.incus_cpus, args.incus.incus_memory);
    let mut host_ports = args.host_port.clone();
    host_ports.sort_unstable();
    host_ports.dedup();
    Ok(Template { is_vm: false, image, pool, cpus, memory, port: args.daemon_port, host_ports })
}

/// What forks run in, or why they are refused.
async fn fork(
    args: &DaemonArgs,
    instances: &Instances,
    server: &Server,
    container: &Template,
) -> Result<Result<Template, &'static str>, IncusError> {
    let missing = match (&args.incus.incus_vm_image, server.has_virtual_machines()) {
        (Some(name), true) => {
            let image = image::named(&instances.api, "--incus-vm-image", name, "virtual-machine").await?;
            if !args.host_port.is_empty() || !args.daemon_env.is_empty() {
                tracing::warn!("--host-port and --daemon-env do not apply to the virtual machines of forks");
            }
            let (port, host_ports) = (guest::VM_PORT, Vec::new());
            return Ok(Ok(Template { is_vm: true, image, port, host_ports, ..container.clone() }));
        }
        (None, true) => NO_IMAGE,
        (image, false) => {
            if image.is_some() {
                tracing::warn!(
                    "--incus-vm-image is not used: Incus cannot run virtual machines here; see its log for the reason"
                );
            }
            NO_MACHINES
        }
    };
    if !args.incus.allow_shared_kernel_forks && !args.allow_unisolated_forks {
        if args.incus.allow_fork_private_networks {
            tracing::warn!("--allow-fork-private-networks has no effect: {missing}");
        }
        return Ok(Err(missing));
    }
    tracing::warn!("untrusted builds run in containers: a kernel vulnerability lets them take over the host");
    Ok(Ok(container.clone()))
}

/// Gives projects a bridge, and forks another.
async fn classes(
    args: &DaemonArgs,
    instances: &Instances,
    container: Template,
    fork: Result<Template, &'static str>,
) -> Result<(Class, Result<Class, &'static str>), IncusError> {
    let Instances { api, owner, .. } = instances;
    let [projects, forks] = [false, true].map(|of_forks| Wanted::new(owner, of_forks, args.incus.incus_subnet));
    if projects.differs(api, owner).await? || forks.differs(api, owner).await? {
        tracing::warn!(
            "this farm's bridges differ from their configuration, so they are recreated, with their daemons"
        );
        instances.remove_all().await?;
    }
    instances.note()?;
    let projects = Class { template: container, bridge: projects.make(api, owner, false).await? };
    let closes_private = !args.incus.allow_fork_private_networks;
    let forks = match fork {
        Ok(template) => Ok(Class { template, bridge: forks.make(api, owner, closes_private).await? }),
        Err(why) => Err(why),
    };
    Ok((projects, forks))
}

/// The instances of an earlier run. One that no longer says where it listens is removed.
async fn found(instances: &Instances, layout: &Layout) -> Result<HashMap<String, Remote>, IncusError> {
    let remote = |key: &str, instance: &Instance| {
        let address = instance.devices.get("eth0")?.get("ipv4.address")?.parse().ok()?;
        let address = SocketAddrV4::new(address, instance.config.get(PORT)?.parse().ok()?);
        let server_name = instance.config.get(SERVER_NAME)?.clone();
        Some(Remote {
            address,
            server_name,
            pid: None,
            certificates: crate::certificates::accepted_folder(layout, key),
        })
    };
    let mut found = HashMap::new();
    for (key, instance) in instances.all().await? {
        let Some(mut remote) = remote(&key, &instance) else {
            instances.remove(&key).await?;
            continue;
        };
        if instance.kind == "container" {
            remote.pid = instances.process(&key).await?.map(|process| process.pid);
        }
        found.insert(key, remote);
    }
    Ok(found)
}
