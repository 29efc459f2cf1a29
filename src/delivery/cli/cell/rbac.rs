//! `bko-install cell rbac`. It reads the cluster, and writes nothing to it.

use bko_base::emit::to_yaml;
use bko_base::names::dns_label;
use bko_delivery_core::rights;
use bko_engine::cli::connect::connect;
use bko_engine::cli::{Global, OutputArgs, report};
use clap::Args;
use serde_json::json;

use crate::cli::{block_on, print};
use crate::ops::{Failure, cells};

/// Flags of `cell rbac`.
#[derive(Debug, Args)]
pub struct RbacArgs {
    /// Name of the Cell
    name: String,
    /// The cell's namespace [default: the one in the Cell's spec]
    #[arg(long, short, value_parser = dns_label)]
    namespace: Option<String>,
    /// Namespace of the delivery server; with both flags no cluster is needed [default: the installed server's]
    #[arg(long, value_name = "NAMESPACE", value_parser = dns_label)]
    server_namespace: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
}

/// Runs the command.
pub fn run(args: RbacArgs, global: &Global) -> Result<(), Failure> {
    let RbacArgs { name, namespace, server_namespace, output } = args;
    let server = match server_namespace {
        Some(given) => given,
        None => block_on(async { cells::server_namespace(connect(global).await?).await })?,
    };
    let namespace = match namespace {
        Some(given) => given,
        None => block_on(async { cells::grantable_namespace(connect(global).await?, &name, &server).await })?,
    };
    let note =
        format!("cell \"{name}\": these objects let the cell's packages run pods and read Secrets in \"{namespace}\"");
    report::message(global, &note);
    let objects = rights::grant(&name, &namespace, &server);
    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
    print(output, &list, &objects.map(|object| to_yaml(&object)).join("---\n"))
}
