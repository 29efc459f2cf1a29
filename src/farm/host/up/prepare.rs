//! What must be there before anything begins: flags that fit together, the
//! state folder, its lock, a token, and the ports.
#![expect(clippy::disallowed_methods, reason = "shell: reads and makes what the state folder holds")]

use std::fs;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::path::{Path, PathBuf};

use bko_farm_core::config::DataPath;
use bko_runtime::listen::ListenAddress;
use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::TcpListener;

use super::UpError;
use super::loopback::{API, DASHBOARD, METRICS};
use crate::args::{GatewayListen, UpArgs};
use crate::certificates::replace;
use crate::files;
use crate::folder::{self, FolderError};
use crate::layout::Layout;
use crate::lock::Lock;
use crate::storage::Kind;
use bko_farm_route::{self as route, GivenToken};

/// Everything that must be there before anything begins.
pub(super) struct PreparedHost {
    pub(super) layout: Layout,
    pub(super) lock: Lock,
    pub(super) gateway: TcpListener,
    pub(super) api: Option<TcpListener>,
    pub(super) admin: Option<TcpListener>,
    pub(super) dashboard: Option<TcpListener>,
    pub(super) route: route::Config,
    pub(super) token: Option<PathBuf>,
    pub(super) port: u16,
}

/// Flags, folder, lock and ports, in an order in which nothing is done in vain.
pub(super) fn prepare(args: &UpArgs, uid: u32) -> Result<PreparedHost, UpError> {
    let layout = Layout::new(args.state.folder(uid)?)?;
    if args.domain().is_none() && matches!(args.listen, GatewayListen::Address(_)) {
        return Err(UpError::NoDomain(args.listen));
    }
    if args.domain().is_none() && args.daemon_certs.is_some() {
        return Err(UpError::CertsWithoutDomain);
    }
    if let Some(address) = args.api_listen.filter(|address| !address.is_loopback()) {
        if !args.allow_plain_api {
            return Err(UpError::PlainApi(address));
        }
        tracing::warn!(
            "the routing API at {address} has no TLS, so anybody who can see the network traffic can read tokens"
        );
    }
    if let Some(address) = args.dashboard_addr.filter(|address| !address.is_loopback()) {
        return Err(UpError::PlainDashboard(address));
    }
    if let (Some(api), Some(metrics)) = (args.api_listen, args.metrics_addr)
        && api.clashes(metrics)
    {
        return Err(UpError::SameAddress(metrics));
    }
    if args.daemons.daemon_port == 0 {
        return Err(UpError::NoPort);
    }
    if args.daemons.zfs_dataset.is_some() && !matches!(args.daemons.storage, Kind::Auto | Kind::Zfs) {
        return Err(UpError::DatasetWithoutZfs);
    }
    folder::take(layout.root(), uid)?;
    for folder in [layout.run(), layout.caches()] {
        files::make_private_folder(&folder).map_err(|error| FolderError::Io(folder, error))?;
    }
    let lock = Lock::take(&layout.lock())?;
    if layout.restoring().exists() {
        let why = io::Error::other("a restore into the folder did not finish; run the same `cluster restore` again");
        return Err(UpError::System("use the state folder", why));
    }
    let (route, token) = route(args, &layout)?;
    let listen = |address: ListenAddress, flag| {
        address.bind().map_err(|source| UpError::Listen { address: address.to_string(), flag, source })
    };
    let gateway = match args.listen {
        GatewayListen::Address(address) => listen(address, "--listen")?,
        GatewayListen::Loopback(port) => loopback(port).map_err(|source| UpError::Listen {
            address: args.listen.to_string(),
            flag: "--listen",
            source,
        })?,
    };
    let port = gateway.local_addr().map_err(|error| UpError::System("read a listener's address", error))?.port();
    if port == args.daemons.daemon_port {
        return Err(UpError::SamePort(port));
    }
    let api = args.api_listen.map(|address| listen(address, "--api-listen")).transpose()?;
    let admin = args.metrics_addr.map(|address| listen(address, "--metrics-addr")).transpose()?;
    let dashboard = args.dashboard_addr.map(|address| listen(address, "--dashboard-addr")).transpose()?;
    // After those that are named, which may want the same ports.
    let (api, admin) = (api.or_else(|| API.open(args)), admin.or_else(|| METRICS.open(args)));
    let dashboard = dashboard.or_else(|| DASHBOARD.open(args));
    Ok(PreparedHost { layout, lock, gateway, api, admin, dashboard, route, token, port })
}

/// Configures the routing API. If no authentication is configured, it uses a token that is generated here.
fn route(args: &UpArgs, layout: &Layout) -> Result<(route::Config, Option<PathBuf>), UpError> {
    let mut flags = args.route.clone();
    let (given, folder) = (flags.auth_token.clone(), flags.auth_token_dir.clone());
    if flags.auth_open == Some(true) && (given.is_some() || folder.is_some()) {
        return Err(UpError::OpenWithToken);
    }
    if flags.auth_open == Some(true) && args.data_path() == DataPath::Project {
        return Err(route::ConfigError::OpenIssuer.into());
    }
    // Clients on this host find a given token the same way as a generated one.
    let handed = layout.run().join("token");
    let failed = |file: &Path| {
        let file = file.to_owned();
        move |error| UpError::Token(file, error)
    };
    let (path, hand) = match (given, folder) {
        (Some(given), _) => (Some(handed.clone()), Some(given)),
        (None, Some(folder)) => (Some(std::path::absolute(&folder).unwrap_or(folder).join("token")), None),
        (None, None) if flags.auth_open == Some(true) => (None, None),
        (None, None) => {
            let file = layout.token();
            let token = token(&file).map_err(failed(&file))?;
            let token = token.trim();
            if !token.chars().all(|c| c.is_ascii_graphic()) {
                return Err(UpError::OddToken(file));
            }
            flags.auth_token = Some(GivenToken::new(token));
            (Some(file), None)
        }
    };
    let config = route::Config::try_from(flags)?;
    match hand {
        Some(token) => replace(&handed, format!("{}\n", token.reveal()).as_bytes()).map_err(failed(&handed))?,
        // Remove the token of an earlier run.
        None => files::or_absent(fs::remove_file(&handed)).map_err(failed(&handed))?,
    }
    Ok((config, path))
}

fn token(path: &Path) -> io::Result<String> {
    match fs::read_to_string(path) {
        Ok(token) if !token.trim().is_empty() => return Ok(token),
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(io::Error::other)?;
    let token = hex::encode(bytes);
    replace(path, format!("{token}\n").as_bytes())?;
    Ok(token)
}

/// Every loopback address, and only what comes over the loopback device.
fn loopback(port: u16) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, Some(Protocol::TCP))?;
    socket.bind_device(Some(b"lo"))?;
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, port)).into())?;
    socket.listen(4096)?;
    TcpListener::from_std(socket.into())
}
