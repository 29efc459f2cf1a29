//! Why a farm does not come up, and how to mend it.

use std::io;
use std::path::PathBuf;

use bko_farm_core::build::config::BaseError;
use bko_farm_core::domains::DomainsError;
use bko_runtime::listen::ListenAddress;
use bko_runtime::tls::TlsError;

use crate::args::GatewayListen;
use crate::certificates::CertificatesError;
use crate::fetch::FetchError;
use crate::folder::FolderError;
use crate::incus::IncusError;
use crate::layout::LayoutError;
use crate::lock::LockError;
use crate::programs::ProgramsError;
use crate::storage::StorageError;
use crate::store::StoreError;
use crate::writer::WriteError;
use bko_farm_route::ConfigError;

/// The hint for running without a separate network.
const HOST_NETWORK: &str = "pass --allow-host-network to let builds reach everything that this host can: its loopback services, daemons of \
     other projects, and its cloud's metadata";

/// Why the farm does not come up.
#[derive(Debug, thiserror::Error)]
pub enum UpError {
    /// The state folder's path.
    #[error(transparent)]
    Layout(#[from] LayoutError),
    /// The state folder.
    #[error(transparent)]
    Folder(#[from] FolderError),
    /// The state folder cannot be locked.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// The store.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A write to the store failed.
    #[error("cannot change the state")]
    Write(#[from] WriteError),
    /// No BuildKit.
    #[error(transparent)]
    Programs(#[from] ProgramsError),
    /// BuildKit's image cannot be fetched.
    #[error(transparent)]
    Fetch(#[from] FetchError),
    /// The runtime `incus`.
    #[error(transparent)]
    Incus(#[from] IncusError),
    /// BuildKit cannot be run.
    #[error("\"{file}\" cannot be run: {why}", file = .0.display(), why = .1)]
    Buildkit(PathBuf, String),
    /// The caches.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// A parent dataset is named for caches that are no datasets.
    #[error("--zfs-dataset is for --storage zfs only: remove one of the two flags")]
    DatasetWithoutZfs,
    /// The certificates.
    #[error(transparent)]
    Certificates(#[from] CertificatesError),
    /// The certificate of the routing API.
    #[error("certificate of the routing API")]
    Tls(#[from] TlsError),
    /// A user's buildkitd.toml cannot be read.
    #[error("--buildkitd-config: cannot read \"{}\"", .0.display())]
    ReadBase(PathBuf, #[source] io::Error),
    /// The user's buildkitd.toml is invalid.
    #[error("--buildkitd-config: {0}")]
    Base(BaseError),
    /// The routing API's flags.
    #[error(transparent)]
    Route(#[from] ConfigError),
    /// The domain.
    #[error("--domain: {0}")]
    Domain(#[from] DomainsError),
    /// Other hosts cannot use loopback addresses.
    #[error("--listen {0} needs --domain, because other hosts can reach daemons only by name")]
    NoDomain(GatewayListen),
    /// One certificate cannot cover the loopback addresses of all daemons.
    #[error("--daemon-certs needs --domain, because only a wildcard certificate covers all daemons")]
    CertsWithoutDomain,
    /// Plain HTTP beyond loopback would expose tokens.
    #[error("--api-listen {0}: this listener has no TLS, so only loopback addresses are allowed")]
    PlainApi(ListenAddress),
    /// Plain HTTP beyond loopback would expose sessions and logs.
    #[error("--dashboard-addr {0}: the dashboard has no TLS, so only loopback addresses are allowed")]
    PlainDashboard(ListenAddress),
    /// Two listeners share an address.
    #[error("--api-listen and --metrics-addr are both {0}: each needs a port of its own")]
    SameAddress(ListenAddress),
    /// Two listeners share a port.
    #[error("--daemon-port {0} must differ from the port that builds connect to")]
    SamePort(u16),
    /// Every daemon listens on the same port, which the gateway must know.
    #[error("--daemon-port 0: daemons need a fixed port; omit the flag to use 1235")]
    NoPort,
    /// The API is configured both as open and with a token.
    #[error("--auth-open lets anybody call, with or without a token: remove either the flag or the token")]
    OpenWithToken,
    /// A token that no client can send.
    #[error("the token \"{}\" contains several lines, spaces or invalid characters", .0.display())]
    OddToken(PathBuf),
    /// The named program is not buildkitd.
    #[error("--buildkit: \"{}\" is not buildkitd: its version output is \"{said}\"", file.display())]
    NotBuildkitd {
        /// What was named.
        file: PathBuf,
        /// Its first line.
        said: String,
    },
    /// slirp4netns is missing, so the daemons' network would have no way out.
    #[error("builds run in their own network, which needs the program slirp4netns, but it is not on PATH")]
    NoWayOut,
    /// slirp4netns is installed, but the network cannot be set up.
    #[error("cannot give builds their own network on this host: {0}")]
    NoNetwork(String),
    /// Steps would see all processes of this host.
    #[error("cannot give build steps their own /proc on this host: {0}")]
    NoProcesses(String),
    /// The entitlement to the host's network would have no effect.
    #[error("--buildkitd-config: the entitlement \"network.host\" has no effect: builds run in their own network")]
    NoHostNetwork,
    /// `--allow-host-processes` would have no effect.
    #[error(
        "--allow-host-processes has no effect: when the farm runs as root, build steps never see this host's processes"
    )]
    OwnProcesses,
    /// An allowed host port is one of the farm's own.
    #[error("--host-port {0}: the farm itself uses this port, and builds must not reach it")]
    HostPort(u16),
    /// The runtime wrapper for steps cannot be written.
    #[error("cannot write the runc wrapper below \"{}\"", .0.display())]
    StepRuntime(PathBuf, #[source] io::Error),
    /// A port is taken.
    #[error("listen on {address} ({flag})")]
    Listen {
        /// Where.
        address: String,
        /// The flag that sets it.
        flag: &'static str,
        /// The cause.
        source: io::Error,
    },
    /// The token.
    #[error("cannot read or create the token \"{}\"", .0.display())]
    Token(PathBuf, #[source] io::Error),
    /// A system call failed.
    #[error("cannot {0}")]
    System(&'static str, #[source] io::Error),
}

impl UpError {
    /// How to mend it, where there is a way.
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Layout(error) => Some(error.hint()),
            Self::Folder(error) => error.hint(),
            Self::Programs(error) => Some(error.hint()),
            Self::Fetch(error) => error.hint(),
            Self::Incus(error) => error.hint(),
            Self::NoWayOut => Some(format!("install slirp4netns (Debian: apt-get install slirp4netns), or {HOST_NETWORK}")),
            Self::NoNetwork(_) => Some(format!(
                "this needs network namespaces, and /dev/net/tun that this user may open (`modprobe tun`); or \
                 {HOST_NETWORK}"
            )),
            Self::NoProcesses(_) => Some(
                "in a container, /proc must not be masked (Docker: --security-opt systempaths=unconfined); or \
                     pass --allow-host-processes, which lets build steps see all processes here and kill yours"
                    .to_owned(),
            ),
            Self::NoHostNetwork => Some(format!("remove the entitlement, or {HOST_NETWORK}")),
            Self::OwnProcesses => Some("remove the flag".to_owned()),
            Self::HostPort(_) => Some("use the port of another service, such as a registry".to_owned()),
            Self::Store(error) => error.hint(),
            Self::Certificates(error) => error.hint(),
            Self::OddToken(_) => Some(
                "keep only the token in the file, on one line; or remove the file, and a new token is created".to_owned(),
            ),
            Self::NotBuildkitd { .. } => Some("pass the path of buildkitd, or of the folder that contains it".to_owned()),
            Self::Lock(LockError::Io(_, error)) | Self::Token(_, error) if error.kind() == io::ErrorKind::StorageFull => {
                Some("free up space on the disk of the state folder".to_owned())
            }
            Self::Lock(LockError::Held { .. }) => Some(
                "use the running farm, or give this one its own folder with --state-dir, and its own ports".to_owned(),
            ),
            Self::Listen { flag, source, .. } if source.kind() == io::ErrorKind::AddrInUse => {
                Some(format!("another program is using that port: choose another with {flag}"))
            }
            Self::PlainApi(_) => Some(
                "other hosts reach the routing API with TLS, as https://api.DOMAIN:PORT: --listen 0.0.0.0 --domain DOMAIN; \
                 or accept the risk with --allow-plain-api"
                    .to_owned(),
            ),
            Self::PlainDashboard(_) => {
                Some("remove the flag, and reach the dashboard from another machine through `ssh -L \
                     8082:127.0.0.1:8082 HOST`".to_owned())
            }
            _ => None,
        }
    }
}
