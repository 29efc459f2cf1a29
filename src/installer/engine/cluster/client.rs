//! The connection to the API server: kubeconfig, context, credentials, and one clear error for each
//! way in which that can go wrong.

mod fields;
mod first_request;
mod kubeconfig;
mod multiplex;
mod proxy;
mod token_file;
mod transport;

use std::path::{Path, PathBuf};
use std::time::Duration;

use bko_base::VERSION;
use bko_runtime::http_client::causes;
use http::header::{HeaderValue, USER_AGENT};
use kube::client::AuthError;
use tokio::time::Instant;

const CONNECT: Duration = Duration::from_secs(10);

/// Why connecting to the API server failed.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// Neither a kubeconfig nor a pod's service account.
    #[error("no kubeconfig was found, and this is not a pod with a service account")]
    NoConfiguration,
    /// The file cannot be read.
    #[error("cannot read kubeconfig \"{}\"", path.display())]
    ReadFile {
        /// Which file.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// The file is not a kubeconfig.
    #[error("kubeconfig {file} is malformed: {why}")]
    Malformed {
        /// Which file.
        file: String,
        /// The reason.
        why: String,
    },
    /// No context was named.
    #[error("kubeconfig {file} has no current context")]
    NoContext {
        /// Which file.
        file: String,
        /// The contexts that there are.
        known: Vec<String>,
    },
    /// The context does not exist.
    #[error("kubeconfig {file} has no context \"{context}\"")]
    UnknownContext {
        /// Which file.
        file: String,
        /// What was asked for.
        context: String,
        /// The contexts that there are.
        known: Vec<String>,
    },
    /// The context names a user or a cluster that does not exist.
    #[error("kubeconfig {file} has no {what} \"{name}\", which context \"{context}\" refers to")]
    Dangling {
        /// Which file.
        file: String,
        /// `user` or `cluster`.
        what: &'static str,
        /// The name that is not there.
        name: String,
        /// The context that has it.
        context: String,
        /// The names that there are.
        known: Vec<String>,
    },
    /// A field of the kubeconfig cannot be used.
    #[error("kubeconfig {file}, {what} \"{name}\": {field} {why}")]
    Field {
        /// Which file.
        file: String,
        /// `user` or `cluster`.
        what: &'static str,
        /// The name of that entry.
        name: String,
        /// The field.
        field: String,
        /// What is wrong with it.
        why: String,
    },
    /// A variable names no proxy.
    #[error("{variable} {why}")]
    Variable {
        /// Its name.
        variable: &'static str,
        /// What is wrong with it.
        why: &'static str,
    },
    /// A proxy does not lead to the API server.
    #[error("cannot reach the API server at {address} through the proxy {proxy} of {origin}: {why}")]
    Proxy {
        /// The API server.
        address: String,
        /// The proxy, without its credentials.
        proxy: String,
        /// The field or the variable that names it.
        origin: &'static str,
        /// The reason.
        why: String,
    },
    /// The client cannot be set up with these credentials.
    #[error("cannot use the credentials for {address}: {why}")]
    Credentials {
        /// The API server.
        address: String,
        /// The reason.
        why: String,
    },
    /// The credential plugin fails.
    #[error("the credential plugin \"{plugin}\" returned no credentials for {address}: {why}")]
    Plugin {
        /// The program.
        plugin: String,
        /// The API server.
        address: String,
        /// The reason.
        why: String,
    },
    /// Nobody answers before the run has to end.
    #[error("no answer from the API server at {address} before the deadline")]
    Deadline {
        /// The API server.
        address: String,
    },
    /// Nobody answers.
    #[error("cannot reach the API server at {address}: {why}")]
    Unreachable {
        /// The API server.
        address: String,
        /// The reason.
        why: String,
    },
    /// The certificate does not come from the authority in the kubeconfig.
    #[error("the certificate of the API server at {address} is not trusted: {why}")]
    NotTrusted {
        /// The API server.
        address: String,
        /// The reason.
        why: String,
    },
    /// The credentials are not accepted.
    #[error("the API server at {address} does not accept the credentials")]
    Unauthorized {
        /// The API server.
        address: String,
    },
    /// Not even its version may be asked for.
    #[error("the API server at {address} forbids asking for its version: {why}")]
    Forbidden {
        /// The API server.
        address: String,
        /// The API server's message.
        why: String,
    },
    /// It answers, but not like an API server.
    #[error("{address} does not respond like a Kubernetes API server: {why}")]
    NoApiServer {
        /// The address.
        address: String,
        /// What it said.
        why: String,
    },
}

fn is_remote_without_tls(address: &str) -> bool {
    address.parse().is_ok_and(|url| !fields::is_protected(&url))
}

impl ConnectError {
    /// How to mend it.
    pub fn hint(&self) -> String {
        let contexts = |known: &[String]| match known {
            [] => "the kubeconfig has no contexts".to_owned(),
            known => format!("pass --context with one of: {}", known.join(", ")),
        };
        match self {
            Self::ReadFile { source, .. } if source.kind() == std::io::ErrorKind::PermissionDenied => {
                "run this as a user who can read the kubeconfig, for example with sudo, or pass --kubeconfig FILE"
                    .into()
            }
            Self::NoConfiguration | Self::ReadFile { .. } => {
                "pass --kubeconfig FILE, or set KUBECONFIG to a file that exists".into()
            }
            Self::Malformed { .. } => "`kubectl config view` reads the same file and shows its contents".into(),
            Self::NoContext { known, .. } | Self::UnknownContext { known, .. } => contexts(known),
            Self::Dangling { what, known, .. } => match known.as_slice() {
                [] => format!("the kubeconfig has no {what}s: fetch a new one"),
                known => {
                    format!("available {what}s: {}; correct the context, or pass --context", known.join(", "))
                }
            },
            Self::Field { .. } => "correct that field, or fetch a new kubeconfig".into(),
            Self::Variable { .. } => "correct the variable, or add the API server's host to NO_PROXY".into(),
            Self::Proxy { origin: proxy::FIELD, .. } => {
                "check that the proxy is running and allows the connection, or remove proxy-url from the kubeconfig"
                    .into()
            }
            Self::Proxy { .. } => {
                "check that the proxy is running and allows the connection, or add the API server's host to NO_PROXY"
                    .into()
            }
            Self::Plugin { plugin, .. } => {
                format!(
                    "is \"{plugin}\" installed, on the PATH, and logged in? Or choose other credentials with --context"
                )
            }
            Self::Credentials { why, .. } if why.contains("UnsupportedCertVersion") => {
                "the client certificate uses X.509 version 1: issue it again with an extension, such as \
                     extendedKeyUsage=clientAuth, or use a token"
                    .into()
            }
            Self::Unauthorized { address } | Self::Forbidden { address, .. } if is_remote_without_tls(address) => {
                "credentials are not sent to another machine over http://: use https:// in the kubeconfig's server, or \
                 forward a port of 127.0.0.1 to it"
                    .into()
            }
            Self::Credentials { .. } | Self::Unauthorized { .. } => {
                "log in again, or choose other credentials with --context".into()
            }
            Self::Forbidden { .. } => {
                "check with: kubectl auth can-i get /version; the ClusterRole system:public-info-viewer allows it, or \
                 choose other credentials with --context"
                    .into()
            }
            Self::Unreachable { .. } | Self::NoApiServer { .. } | Self::Deadline { .. } => {
                "check that the cluster is running and that its address is correct: `kubectl version`".into()
            }
            Self::NotTrusted { .. } => {
                "the kubeconfig's certificate-authority-data is missing or belongs to another cluster: fetch a \
                     new kubeconfig"
                    .into()
            }
        }
    }

    /// Names the proxy wherever it may be the cause.
    fn through(self, proxy: &proxy::Proxy) -> Self {
        let origin = proxy.origin;
        let behind = |address| format!("{address}, behind the proxy {proxy} of {origin},");
        match self {
            Self::Unreachable { address, why } | Self::NoApiServer { address, why } => {
                Self::Proxy { address, proxy: proxy.to_string(), origin, why }
            }
            Self::NotTrusted { address, why } => Self::NotTrusted { address: behind(address), why },
            Self::Deadline { address } => Self::Deadline { address: behind(address) },
            other => other,
        }
    }
}

/// Which API server, as whom, and for how long to try.
#[derive(Clone, Debug)]
pub struct ConnectOptions<'a> {
    /// File of the configuration, instead of `$KUBECONFIG`, `~/.kube/config`, the pod's service account or a distribution's file.
    pub kubeconfig: Option<&'a Path>,
    /// Context of that file, instead of its current one.
    pub context: Option<&'a str>,
    /// Name of the client, which audit logs show as the user agent.
    pub user_agent: &'a str,
    /// When a run has to end.
    pub deadline: Option<Instant>,
}

/// Connects to an API server, and asks it for its version, so that a later
/// error is about what was asked.
///
/// # Errors
/// A [`ConnectError`], which has a hint.
pub async fn connect(options: &ConnectOptions<'_>) -> Result<kube::Client, ConnectError> {
    let ConnectOptions { user_agent, deadline, .. } = *options;
    let mut access = kubeconfig::access(options)?;
    let (config, proxy) = (&mut access.config, access.proxy.clone());
    config.connect_timeout = Some(CONNECT);
    // We do our own retries: they are reported and end at the run's deadline.
    config.default_retry = false;
    if let Ok(agent) = HeaderValue::try_from(format!("{user_agent}/{VERSION}")) {
        config.headers.push((USER_AGENT, agent));
    }
    let address = config.cluster_url.to_string().trim_end_matches('/').to_owned();
    let plugin = config.auth_info.exec.as_ref().map(|exec| exec.command.clone().unwrap_or_default());
    let is_in_pod = access.is_in_pod;
    let client = transport::client(access).map_err(|error| no_credentials(address.clone(), plugin.clone(), &error))?;
    let wait_until = super::request::now() + CONNECT * 2;
    let until = deadline.map_or(wait_until, |deadline| deadline.min(wait_until));
    let error = match tokio::time::timeout_at(until, first_request::send(&client, is_in_pod)).await {
        Ok(Ok(())) => return Ok(client),
        Ok(Err(error)) => probe_error(address, plugin, error),
        Err(_) if until < wait_until => ConnectError::Deadline { address },
        Err(_) => ConnectError::Unreachable { address, why: "no answer in time".into() },
    };
    Err(match proxy {
        Some(proxy) => error.through(&proxy),
        None => error,
    })
}

fn probe_error(address: String, plugin: Option<String>, error: kube::Error) -> ConnectError {
    match error {
        kube::Error::Api(status) if status.code == 401 => ConnectError::Unauthorized { address },
        kube::Error::Api(status) if status.code == 403 => {
            ConnectError::Forbidden { address, why: first_line(&status.message) }
        }
        kube::Error::Api(status) => ConnectError::NoApiServer { address, why: first_line(&status.message) },
        kube::Error::SerdeError(source) => ConnectError::NoApiServer { address, why: source.to_string() },
        error if of_credentials(&error).is_some() => no_credentials(address, plugin, &error),
        error => match not_trusted(&error) {
            Some(why) => ConnectError::NotTrusted { address, why },
            None => ConnectError::Unreachable { address, why: root_cause(&error) },
        },
    }
}

/// The standard output of a plugin may hold a token, and is left out.
fn no_credentials(address: String, plugin: Option<String>, error: &kube::Error) -> ConnectError {
    let why = match of_credentials(error) {
        Some(AuthError::AuthExecRun { out, .. }) => {
            let said = String::from_utf8_lossy(&out.stderr);
            let said =
                said.lines().rev().find(|line| !line.trim().is_empty()).unwrap_or("the plugin printed no message");
            format!("{}: {}", out.status, first_line(said.trim()))
        }
        Some(AuthError::AuthExec(why)) => first_line(why),
        Some(AuthError::AuthExecParse(_)) => "the plugin's output is not an ExecCredential".to_owned(),
        _ => root_cause(error),
    };
    match plugin {
        Some(plugin) => ConnectError::Plugin { plugin, address, why },
        None => ConnectError::Credentials { address, why },
    }
}

/// What went wrong with credentials, wherever the library puts it.
fn of_credentials(error: &kube::Error) -> Option<&AuthError> {
    match error {
        kube::Error::Auth(error) => Some(error),
        error => causes(error).find_map(|cause| cause.downcast_ref()),
    }
}

/// Whether a lost connection will not come back by waiting.
pub(super) fn is_hopeless(error: &kube::Error) -> bool {
    not_trusted(error).is_some()
}

fn not_trusted(error: &kube::Error) -> Option<String> {
    causes(error).find_map(|cause| match cause.downcast_ref::<rustls::Error>()? {
        rustls::Error::InvalidCertificate(why) => Some(why.to_string()),
        _ => None,
    })
}

/// The API server's message or the underlying cause, without the library's wrappers, which repeat
/// it.
pub fn plain(error: &kube::Error) -> anyhow::Error {
    match error {
        kube::Error::Api(status) => {
            anyhow::anyhow!("the API server responded with {}: {}", status.code, first_line(&status.message))
        }
        error => anyhow::anyhow!(root_cause(error)),
    }
}

/// The innermost cause, which is what a person can act on.
pub(super) fn root_cause(error: &kube::Error) -> String {
    causes(error).last().map_or_else(|| error.to_string(), |cause| first_line(&cause.to_string()))
}

fn first_line(text: &str) -> String {
    text.lines().next().unwrap_or_default().chars().take(200).collect()
}
