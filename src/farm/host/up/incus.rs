//! `up --runtime incus`: which flags go with it, and what its daemons have in common.

use std::sync::Arc;

use tokio::net::UnixStream;

use super::{UpError, buildkit, steps};
use crate::args::{Buildkit, UpArgs};
use crate::configuration::{Common, Programs};
use crate::fetch::{self, Progress};
use crate::incus::{Incus, IncusError};
use crate::layout::Layout;
use crate::mounts;
use crate::runtime::{Kind, Runtime};
use crate::steps::Steps;
use crate::storage::Pool;

/// Refuses flags that the runtime would ignore, and a user who cannot keep its caches.
pub(super) fn check(args: &UpArgs, uid: u32) -> Result<(), IncusError> {
    let flags = &args.daemons;
    if flags.runtime != Kind::Incus {
        let idle = |flag| IncusError::Flag(format!("{flag} has no effect without --runtime incus"));
        return flags.incus.given().map(idle).map_or(Ok(()), Err);
    }
    let names_buildkit = flags.buildkit != Buildkit::Auto || flags.buildkit_mirror.is_some();
    let refused = [
        (flags.allow_host_network, "--allow-host-network: an instance has its own network; use --host-port"),
        (flags.allow_host_processes, "--allow-host-processes: an instance has its own processes; remove the flag"),
        (flags.cgroup.is_some(), "--cgroup: Incus creates the cgroups; use --incus-cpus and --incus-memory"),
        (
            matches!(flags.buildkit, Buildkit::Path(_)),
            "--buildkit with a path: an instance needs a whole image; set one with --buildkit or --incus-image",
        ),
        (
            names_buildkit && flags.incus.incus_image.is_some(),
            "--buildkit or --buildkit-mirror together with --incus-image, which has its own BuildKit; remove \
                 one of them",
        ),
    ];
    if let Some((_, why)) = refused.iter().find(|(is_given, _)| *is_given) {
        return Err(IncusError::Flag(format!("--runtime incus does not support {why}")));
    }
    if uid != 0 {
        let what =
            "--runtime incus needs root, because only root can copy and remove the caches of containers".to_owned();
        return Err(IncusError::Lacks { what, hint: "run `up` as root, or omit --runtime".to_owned() });
    }
    Ok(())
}

/// Refuses datasets that Incus does not see mounted: it would give instances their bare mount points.
pub(super) async fn check_mounts(args: &UpArgs, pool: &Pool) -> Result<(), IncusError> {
    if args.daemons.runtime != Kind::Incus {
        return Ok(());
    }
    let connected = UnixStream::connect(args.daemons.incus.socket()).await;
    let incus = connected.and_then(|stream| stream.peer_cred()).ok().and_then(|peer| peer.pid());
    if incus.is_some_and(|pid| mounts::is_hidden_from(pid, &pool.gauge())) {
        let what = format!("Incus does not see the datasets that this process mounts below \"{}\"", pool.dataset);
        let hint = "run `up` in the host's mount namespace: remove ProtectHome and the like from its systemd unit";
        return Err(IncusError::Lacks { what, hint: hint.to_owned() });
    }
    Ok(())
}

/// Returns what daemons have in common, the runtime, and the version of its BuildKit.
pub(super) async fn open(
    args: &UpArgs,
    layout: &Layout,
    progress: Progress<'_>,
) -> Result<(Common, Runtime, String), UpError> {
    let base = buildkit::base(args)?;
    steps::check_network(args, &base)?;
    // The image has the programs, and the instance isolates them.
    let programs = Programs { buildkitd: "buildkitd".into(), runc: None, rootlesskit: None };
    let steps = Steps { program: "bko-install".into(), network: None, own_processes: true };
    let common = buildkit::assemble(args, layout, base, programs, steps, None)?;
    let image = match &args.daemons.buildkit {
        Buildkit::Image(image) => Ok(image.clone()),
        _ => fetch::stock().parse().map_err(|error| IncusError::Flag(format!("the stock image: {error}"))),
    };
    let source = buildkit::source(args, image?);
    let (incus, version) = Incus::open(&args.daemons, layout, args.domain(), &source, progress).await?;
    Ok((common, Runtime::Incus(Arc::new(incus)), version))
}
