//! The flags that name a PackageDeployment.

use bko_base::names::{dns_label, object_name};
use clap::Args;

use crate::cli::cell::inspect::cell_name;

/// A PackageDeployment.
#[derive(Debug, Args)]
pub(super) struct Deployed {
    /// Name of the PackageDeployment
    #[arg(value_parser = object_name)]
    pub(super) name: String,
    /// Namespace of the PackageDeployment [default: the context's]
    #[arg(long, short, value_parser = dns_label)]
    pub(super) namespace: Option<String>,
    /// Use the namespace of this Cell
    #[arg(long, conflicts_with = "namespace", value_parser = cell_name)]
    pub(super) cell: Option<String>,
}
