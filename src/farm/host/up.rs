//! `bko-install up`: store, daemons, gateway, routing API and control socket of one host, composed.
//!
//! In: the flags. Out: a farm that runs until a signal. IO: the state folder, processes and
//! listeners.

mod buildkit;
mod dashboard;
mod error;
mod incus;
mod loopback;
mod prepare;
mod recover;
mod serve;
mod steps;

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use bko_base::quantity::size;
use bko_farm_core::api::BuildProjectSpec;
use bko_farm_core::build::room::gib;
use bko_runtime::descriptors;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use super::args::UpArgs;
use super::certificates::Certificates;
use super::cold_starts::ColdStarts;
use super::configuration::Common;
use super::control::{Info, state_flag};
use super::disk::{Disk, Place};
use super::farm::Farm;
use super::fetch::Progress;
use super::incus::leave;
use super::index::Index;
use super::layout::Layout;
use super::runtime::{Kind, Runtime};
use super::shared::{CacheLocks, HostState};
use super::storage::{self, Storage};
use super::store::Store;
use super::writer::{Change, Writer};
use bko_farm_companion::metrics::Counters;
use bko_farm_companion::observer::Clock;
use bko_farm_companion::reserve::Reserve;
pub use error::UpError;
use prepare::prepare;
use recover::recover;
use serve::serve;

/// Runs the farm until a signal, drains, and returns. `progress` reports the download of BuildKit,
/// and `greet` is called when the farm is up.
///
/// # Errors
/// See [`UpError`].
pub async fn run(args: UpArgs, progress: Progress<'_>, greet: impl FnOnce(&Info, Arc<Farm>)) -> Result<(), UpError> {
    descriptors::raise();
    let uid = rustix::process::geteuid().as_raw();
    incus::check(&args, uid)?;
    let prepared = prepare(&args, uid)?;
    let layout = prepared.layout.clone();
    steps::warn_of_first_isolation(&args, &layout);
    let reserve = Reserve::new(layout.root());
    let opened = match Store::open(&layout) {
        Err(error) if error.lacks_room() && reserve.give().unwrap_or(false) => Store::open(&layout),
        opened => opened,
    };
    let (store, records) = opened?;
    let (mut common, runtime, version) = runtime(&args, &layout, uid, progress).await?;
    let storage = match &args.daemons.zfs_dataset {
        Some(parent) => Storage::below(parent, layout.clone()).await?,
        None => Storage::open(args.daemons.storage, layout.clone(), common.programs.rootlesskit.clone()).await?,
    };
    if let Place::Pool(pool) = Place::of(layout.root()) {
        incus::check_mounts(&args, &pool).await?;
        common.disk = pool.bytes;
    }
    let settings = Arc::new(args.settings(prepared.port));
    if settings.keeps_history {
        common.base = common.base.with_history();
    }
    let (index, changes) = Index::new(records);
    let writer = Writer::start(store, index.clone(), settings.clone(), reserve)
        .map_err(|error| UpError::System("start a thread", error))?;
    let core = Arc::new(HostState {
        certificates: Certificates::open(layout.clone(), args.domain())?.with_provided(args.daemon_certs.clone())?,
        common,
        runtime,
        cold_starts: ColdStarts::new(settings.max_cold_starts, index.clone()),
        settings,
        index,
        writer,
        storage,
        disk: Disk::new(layout.root(), &state_flag(args.state.state_dir.is_none(), layout.root())),
        directory: Arc::default(),
        streams: Arc::default(),
        counters: Counters::default(),
        feeds: Arc::default(),
        clock: Clock::start(),
        keep_snapshots: args.daemons.keep_snapshots,
        draining: CancellationToken::new(),
        cutting: CancellationToken::new(),
        caches: CacheLocks::default(),
        cuts: std::sync::Mutex::default(),
        unisolated_forks: args.daemons.allow_unisolated_forks,
    });
    warn_of_small_disk(&core, &args);
    resize(&core).await;
    let found = recover(&core).await?;
    // The builders that the greeting prints need these before their daemons start.
    for key in core
        .index
        .all()
        .iter()
        .filter_map(|record| record.project.spec.key.parse::<bko_farm_core::key::ProjectKey>().ok())
    {
        if let Err(error) = core.certificates.own_client(&key) {
            tracing::warn!(project.key = key.as_str(), error = crate::chain(&error), "no client certificate");
        }
    }
    let info = Info {
        pid: std::process::id(),
        state: layout.root().to_owned(),
        usual: args.state.named().is_none(),
        socket: layout.api(),
        api: prepared.api.as_ref().map(api_address),
        port: prepared.port,
        token: prepared.token.clone(),
        certificates: layout.certificate("client"),
        domain: args.domain(),
        gateway: args.domain().map(|_| args.listen.local_address()),
        buildkit: version,
        storage: format!("{:?}", core.storage.kind()).to_lowercase(),
        dashboard: None,
        link: None,
    };
    let ended = serve(&args, core.clone(), prepared, found, changes, info, greet).await;
    core.runtime.close();
    core.writer.end();
    for socket in [layout.control(), layout.api()] {
        let _ = std::fs::remove_file(socket);
    }
    let _ = std::fs::remove_file(layout.run().join("token"));
    ended
}

/// Returns what daemons have in common, how they are run, and the version of their BuildKit.
async fn runtime(
    args: &UpArgs,
    layout: &Layout,
    uid: u32,
    progress: Progress<'_>,
) -> Result<(Common, Runtime, String), UpError> {
    let kind = args.daemons.runtime;
    leave(layout, (kind == Kind::Incus).then(|| args.daemons.incus.socket())).await?;
    if kind == Kind::Incus {
        return incus::open(args, layout, progress).await;
    }
    let common = buildkit::common(args, layout, uid, progress).await?;
    let version = buildkit::version(&common.programs.buildkitd).await?;
    Ok((common, Runtime::open(kind, args.daemons.cgroup.as_deref(), layout), version))
}

/// On ZFS the size of a cache is a hard limit, so projects that exist follow a changed flag.
async fn resize(core: &HostState) {
    let size = core.settings.cache_volume_gi;
    let differs = |spec: &&BuildProjectSpec| core.storage.kind() == storage::Kind::Zfs && spec.cache_volume_gi != size;
    for spec in core.index.all().iter().map(|record| &record.project.spec).filter(differs) {
        if let Err(error) = core.writer.submit(&spec.key, Change::Resize(size)).await {
            tracing::warn!(project.key = spec.key, %error, "cannot resize a cache");
        }
    }
}

/// Warns if the disk is smaller than the configured cache size.
fn warn_of_small_disk(core: &HostState, args: &UpArgs) {
    let (asked, room) = (args.daemons.cache_volume_gi, core.common.room(args.daemons.cache_volume_gi));
    let place = &core.disk.place;
    let disk = size(core.common.disk);
    if room.size < gib(asked) {
        tracing::warn!(
            "{place} has {disk}, less than the {asked} GiB that --cache-volume-gi allows each cache: a cache is \
                 trimmed to {}, or, while less than {} of the disk are free, to no less than {}, and idle caches \
                 are pruned to free up space for builds",
            size(room.ceiling),
            size(room.margin),
            size(room.floor),
        );
    }
    if let Some(budget) = args.daemons.cache_budget.filter(|budget| *budget > core.common.disk) {
        tracing::warn!("--cache-budget is {}, but {place} has {disk}", size(budget));
    }
}

fn api_address(listener: &TcpListener) -> String {
    let address = listener.local_addr().map_or_else(
        |_| String::new(),
        |address| {
            let ip = if address.ip().is_unspecified() { Ipv4Addr::LOCALHOST.into() } else { address.ip() };
            SocketAddr::new(ip, address.port()).to_string()
        },
    );
    format!("http://{address}")
}
