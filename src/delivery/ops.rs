//! What the verbs `pkg`, `cell`, `store` and `migrate` do, for the command line and for any other caller.
//!
//! In: clients, paths and requests. Out: values, [`Notice`]s on the way, or a [`Failure`] with its code and hint.
//! Nothing here prints, asks or listens for signals: a caller stops an operation by dropping its future.
//! The names of objects become parts of URLs, so the caller validates them.

pub mod build;
pub mod cells;
pub mod cluster;
pub mod export;
pub mod logs;
pub mod migrations;
pub mod packages;
pub mod promote;
pub mod push;
pub mod runs;
pub mod scaffold;
pub mod signatures;
pub mod status;
pub mod stores;
mod tree;

pub(crate) use bko_base::error::{failed, not_ready, refused, usage};
pub use bko_engine::cli::exit::{Code, Failure};
use bko_registry::Error;

/// What an operation says before it ends.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Notice {
    /// What it does, or waits for.
    Progress(String),
    /// What is wrong, and does not stop it.
    Warning(String),
}

/// Where notices go.
pub type Notify<'a> = &'a (dyn Fn(Notice) + Sync);

/// A failure as part of another message.
pub(crate) fn reason(failure: &Failure) -> String {
    failure.error.as_ref().map(|error| format!("{error:#}")).unwrap_or_default()
}

/// A registry's error with its exit code and hint.
pub fn registry_failure(error: Error) -> Failure {
    let code = match error {
        Error::Taken { .. } => Code::Refused,
        Error::Name(_) => Code::Usage,
        _ if error.is_temporary() => Code::NotReady,
        _ => Code::Failed,
    };
    Failure { code, hint: error.hint(), error: Some(error.into()) }
}

pub(crate) fn package_failure(error: crate::package::Error) -> Failure {
    match error {
        crate::package::Error::Registry(error) => registry_failure(error),
        crate::package::Error::Package(error) => error.into(),
    }
}
