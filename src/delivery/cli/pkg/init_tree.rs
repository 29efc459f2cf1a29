//! `bko-install pkg init-tree`.

use std::path::PathBuf;

use bko_delivery_core::manifest::Metadata;
use bko_delivery_core::policy;
use bko_delivery_core::tree::cell_folder;
use bko_engine::cli::{Global, report};
use clap::Args;

use super::init::label;
use crate::cli::notifier;
use crate::ops::Failure;
use crate::ops::scaffold::{self, NewTree, scalar};

/// Options of `pkg init-tree`.
#[derive(Debug, Args)]
pub struct InitTreeArgs {
    /// Folder in which to create gitops/; existing files are kept
    #[arg(value_name = "DIR", default_value = ".")]
    folder: PathBuf,
    /// Registry from which the environments pull packages
    #[arg(long, env = "DK_REGISTRY", value_name = "HOST[/PREFIX]")]
    registry: String,
    /// An environment; repeat it in the order of promotion
    #[arg(long = "env", value_name = "NAME", default_value = "dev", value_parser = label)]
    environments: Vec<String>,
    /// The cell of each environment
    #[arg(long, value_name = "NAME", default_value = "c0", value_parser = label)]
    cell: String,
    /// The kubeconfig context of the first environment's cluster
    #[arg(long, value_name = "NAME")]
    context: Option<String>,
    /// A package whose store/*.yaml files are copied to each cell
    #[arg(long, value_name = "FOLDER")]
    package: Option<PathBuf>,
}

pub(super) fn run(args: &InitTreeArgs, global: &Global) -> Result<(), Failure> {
    let InitTreeArgs { folder, registry, environments, cell, context, package } = args;
    let new = NewTree { registry, environments, cell, context: context.as_deref(), package: package.as_deref() };
    let package = scaffold::tree(folder, &new, &notifier(global))?;
    args.next_steps(package).iter().for_each(|line| report::message(global, line));
    Ok(())
}

impl InitTreeArgs {
    fn next_steps(&self, package: Option<Metadata>) -> Vec<String> {
        let first = self.environments.first().map_or("dev", String::as_str);
        let package = package.map_or("NAMESPACE/NAME VERSION".to_owned(), |metadata| {
            let namespace = metadata.namespace.as_ref().map(|namespace| format!("{namespace}/")).unwrap_or_default();
            format!("{namespace}{} {}", metadata.name, metadata.version.as_deref().unwrap_or("VERSION"))
        });
        let context = self.context.as_deref().map(|name| format!(" --context {}", scalar(name))).unwrap_or_default();
        let mut lines = Vec::new();
        if self.context.is_some() && self.environments.len() > 1 {
            lines.push(format!(
                "the context is set only for {first}; set the other environments' contexts in {}",
                policy::FILE
            ));
        }
        let stores = self.folder.join(cell_folder(first, &self.cell)).join("stores");
        lines.extend([
            format!("next, describe the cell's Stores in {}, and run in {}:", stores.display(), self.folder.display()),
            format!("  bko-install pkg promote {package} --to {first}"),
            format!("  bko-install pkg export --env {first} | kubectl{context} apply -f -"),
            "  git add gitops && git commit".to_owned(),
        ]);
        lines
    }
}
