//! Connects to the API server that the flags name. Shell.

use bko_base::names::INSTALLER_MANAGER;
use bko_runtime::read_timeout::with_read_timeout;
use tokio::time::Instant;

use super::Global;
use super::exit::{Code, Failure};
use crate::cluster::client::{self, ConnectError, ConnectOptions};

/// How the HTTP library says that a proxy has refused the login. It does not export these errors as types.
const PROXY_REJECTIONS: [&str; 3] =
    ["proxy authorization required", "credentials not accepted", "does not support user/pass authentication"];

/// Connects to the API server that the flags and the environment name.
///
/// # Errors
/// A [`ConnectError`], with its hint.
pub async fn connect(global: &Global) -> Result<kube::Client, Failure> {
    client::connect(&options(INSTALLER_MANAGER, global)).await.map_err(failure)
}

/// Connects with another user agent, which audit logs show. Servers connect this way, and nobody would interrupt one
/// that hangs, so the client has a read timeout.
///
/// # Errors
/// A [`ConnectError`], with its hint.
pub async fn connect_as(user_agent: &str, global: &Global) -> Result<kube::Client, Failure> {
    client::connect(&options(user_agent, global)).await.map(with_read_timeout).map_err(failure)
}

/// Connects within the deadline of a run.
///
/// # Errors
/// A [`ConnectError`], with its hint.
pub(crate) async fn connect_until(global: &Global, deadline: Instant) -> Result<kube::Client, Failure> {
    let options = ConnectOptions { deadline: Some(deadline), ..options(INSTALLER_MANAGER, global) };
    client::connect(&options).await.map_err(failure)
}

fn options<'a>(user_agent: &'a str, global: &'a Global) -> ConnectOptions<'a> {
    ConnectOptions {
        kubeconfig: global.kubeconfig.as_deref(),
        context: global.context.as_deref(),
        user_agent,
        deadline: None,
    }
}

fn failure(error: ConnectError) -> Failure {
    let hint = error.hint();
    let code = match error {
        ConnectError::UnknownContext { .. } => Code::Usage,
        ConnectError::Proxy { ref why, .. } if PROXY_REJECTIONS.iter().any(|words| why.contains(words)) => Code::Failed,
        ConnectError::Deadline { .. } | ConnectError::Unreachable { .. } | ConnectError::Proxy { .. } => Code::NotReady,
        ConnectError::Unauthorized { .. } => Code::Unauthenticated,
        ConnectError::Forbidden { .. } => Code::Forbidden,
        _ => Code::Failed,
    };
    Failure::new(code, error).hint(hint)
}
