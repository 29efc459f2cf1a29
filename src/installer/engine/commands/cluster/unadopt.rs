//! `bko-install cluster unadopt`.

use bko_base::names::OPERATOR_NAMESPACE;
use clap::Args;

use super::open_briefly;
use crate::cli::exit::{Code, Failure};
use crate::cli::{Global, Output, OutputArgs, report, session};
use crate::install::{self, AdoptError, InstallError};

/// Let Helm know its release again.
#[derive(Debug, Args)]
pub struct UnadoptArgs {
    /// Namespace of the release
    #[arg(long, value_name = "NAME", default_value = OPERATOR_NAMESPACE)]
    pub namespace: String,
    /// How to print.
    #[command(flatten)]
    pub output: OutputArgs,
}

pub(super) async fn run(args: UnadoptArgs, global: &Global) -> Result<(), Failure> {
    let cluster = open_briefly(global).await?;
    match install::unadopt(&cluster, &args.namespace).await {
        Ok(names) if args.output.output == Output::Json => report::print_json(&serde_json::json!({"secrets": names})),
        Ok(names) => report::print(&format!("restored in Helm: {}", names.join(", "))),
        Err(InstallError::Adopt(error @ AdoptError::NoCopy(_))) => {
            Err(Failure::new(Code::Failed, error).hint("name the namespace of the release with --namespace"))
        }
        Err(error) => Err(session::failure(error)),
    }
}
