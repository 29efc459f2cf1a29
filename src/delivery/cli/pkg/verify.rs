//! `bko-install pkg verify`. IO: the files of keys and trusted root, the registry.

use std::path::PathBuf;

use bko_engine::cli::{Global, Output, OutputArgs, report};
use bko_signature::Trust;
use clap::Args;

use super::sign::{read, reference};
use crate::cli::block_on;
use crate::cli::registry::RegistryArgs;
use crate::ops::{Failure, signatures, usage};

/// Verify that a trusted key or identity has signed a package; exit 5 if none has
#[derive(Debug, Args)]
pub struct VerifyArgs {
    /// What to verify: REPOSITORY@DIGEST, or REPOSITORY:VERSION
    reference: String,
    /// A trusted public key in PEM, or env://NAME for a variable that contains one; may be repeated
    #[arg(long, value_name = "FILE", required_unless_present = "certificate_identity")]
    key: Vec<PathBuf>,
    /// The exact email address or URI of a trusted keyless signer
    #[arg(long, value_name = "SUBJECT", requires_all = ["certificate_oidc_issuer", "trusted_root"])]
    certificate_identity: Option<String>,
    /// The exact issuer of that identity
    #[arg(long, value_name = "URL", requires = "certificate_identity")]
    certificate_oidc_issuer: Option<String>,
    /// The trusted_root.json of the Sigstore instance
    #[arg(long, value_name = "FILE", requires = "certificate_identity")]
    trusted_root: Option<PathBuf>,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    registry: RegistryArgs,
}

/// Runs the command.
pub fn run(args: VerifyArgs, global: &Global) -> Result<(), Failure> {
    let (named, trust, client) = (reference(&args.reference)?, trust(&args)?, args.registry.client()?);
    let verified = block_on(signatures::verify(&client, &named, &trust))?;
    if args.output.output == Output::Json {
        return report::print_json(&verified);
    }
    report::message(global, &format!("signed by {} ({})", verified.signer, verified.form));
    report::print(&format!("{}\n", verified.reference))
}

fn trust(args: &VerifyArgs) -> Result<Trust, Failure> {
    let mut trust = Trust::default();
    for file in &args.key {
        trust.add_key(&file.to_string_lossy(), &read("--key", file)?).map_err(usage)?;
    }
    if let (Some(issuer), Some(subject), Some(root)) =
        (&args.certificate_oidc_issuer, &args.certificate_identity, &args.trusted_root)
    {
        trust.add_identity(issuer, subject, &read("--trusted-root", root)?).map_err(usage)?;
    }
    Ok(trust)
}
