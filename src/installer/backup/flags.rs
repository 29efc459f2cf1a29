//! Flags that the verbs share.

use std::path::PathBuf;

use bko_engine::cli::bundle::BundleArgs;
use bko_engine::cli::exit::Failure;
use bko_engine::cli::linux;

/// Which installation.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct InstallationArgs {
    /// Namespace of the installation's record [default: detected automatically]
    #[arg(long, value_name = "NAME", value_parser = bko_base::names::dns_label)]
    pub(crate) namespace: Option<String>,
    /// The installed profile, if that profile is a file or includes one
    #[arg(long, value_name = "FILE")]
    profile: Option<PathBuf>,
}

impl InstallationArgs {
    /// The arguments of `--namespace` alone.
    pub fn in_namespace(namespace: Option<String>) -> Self {
        Self { namespace, profile: None }
    }

    pub(crate) fn bundle(&self) -> BundleArgs {
        BundleArgs { profile: self.profile.as_ref().map(|path| path.display().to_string()), ..BundleArgs::default() }
    }
}

/// Only Linux has a state folder.
pub(crate) fn require_linux() -> Result<(), Failure> {
    linux::require("--state-dir", "run this command on the Linux host that has the folder")
}
