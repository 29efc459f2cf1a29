//! Why Incus cannot run daemons, and how to mend it.

use std::io;
use std::path::{Path, PathBuf};

use super::api::ApiError;
use crate::fetch::FetchError;

/// Why Incus cannot run a daemon, or any.
#[derive(Debug, thiserror::Error)]
pub enum IncusError {
    /// A flag would have no effect.
    #[error("{0}")]
    Flag(String),
    /// The host lacks something.
    #[error("{what}")]
    Lacks {
        /// What is missing.
        what: String,
        /// How to mend it.
        hint: String,
    },
    /// A call failed.
    #[error(transparent)]
    Api(#[from] ApiError),
    /// BuildKit's image cannot be fetched.
    #[error(transparent)]
    Fetch(#[from] FetchError),
    /// A cache cannot be given the form that a container needs.
    #[error("{0}")]
    Cache(String),
    /// An instance was started, and has no process.
    #[error("the instance exited immediately")]
    Ended,
    /// A file of the state folder.
    #[error("\"{}\"", .0.display())]
    File(PathBuf, #[source] io::Error),
}

impl IncusError {
    pub(super) fn lacks(what: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::Lacks { what: what.into(), hint: hint.into() }
    }

    pub(super) fn file(path: &Path) -> impl Fn(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |error| Self::File(path.clone(), error)
    }

    /// How to mend it, where there is a way.
    pub fn hint(&self) -> Option<String> {
        let hint = match self {
            Self::Lacks { hint, .. } => hint,
            Self::Fetch(FetchError::Pull { .. }) => {
                "the download is kept, and the next `up` resumes it; use --buildkit-mirror to pull from a \
                     mirror, or --incus-image for an image that Incus already has"
            }
            Self::Fetch(error) => return error.hint(),
            Self::Api(error) if error.is_absent() => {
                "install Incus 6.0 or later and start it (Debian: apt-get install incus; systemctl start \
                     incus), or pass the path of its unix.socket with --incus-socket"
            }
            Self::Api(error) if error.says("uid/gid") => {
                "Incus needs ids for unprivileged containers: run `usermod --add-subuids 1000000-1000999999 \
                 --add-subgids 1000000-1000999999 root`, then `systemctl restart incus`"
            }
            Self::Api(error) if error.says("Address already in use") => {
                "set --incus-subnet to a subnet that no other network of this host uses; or, if a name server \
                     here listens on all addresses, bind it only to those that it needs"
            }
            Self::Api(error) if error.says("dnsmasq") => "install dnsmasq (Debian: apt-get install dnsmasq-base)",
            Self::Api(error) if ["nft", "iptables", "ebtables"].iter().any(|tool| error.says(tool)) => {
                "Incus needs a firewall to isolate builds from this host: install nftables (Debian: apt-get \
                     install nftables), then run `systemctl restart incus`"
            }
            Self::Api(error) if error.says("unused IPv4 subnet") => "set --incus-subnet to an unused subnet",
            Self::Api(error) if error.says("Missing source path") => {
                "Incus must see the state folder: choose one with --state-dir that is not private to this service"
            }
            Self::Api(_) | Self::Flag(_) | Self::Cache(_) | Self::Ended | Self::File(..) => return None,
        };
        Some(hint.to_owned())
    }
}
