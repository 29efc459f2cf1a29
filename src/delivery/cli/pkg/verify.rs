//! `bko-install pkg verify`. IO: the files of keys and trusted root, the registry.

use std::path::PathBuf;

use anyhow::anyhow;
use bko_engine::cli::exit::{Code, Failure};
use bko_engine::cli::{Global, Output, OutputArgs, block_on, report};
use bko_registry::{Client, Digest, Reference};
use bko_signature::{Form, Signed, Signer, Trust, VerifyError};
use clap::Args;
use serde::Serialize;

use super::sign::{digest, read, reference};
use crate::cli::registry::{self, RegistryArgs};

/// Verify that a trusted key or identity has signed a package; exit 5 if none has
#[derive(Debug, Args)]
pub struct VerifyArgs {
    /// What to verify: REPOSITORY@DIGEST, or REPOSITORY:VERSION
    reference: String,
    /// A trusted public key in PEM, or env://NAME for a variable that holds one; may be repeated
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

#[derive(Serialize)]
struct Report {
    reference: String,
    digest: Digest,
    signer: Signer,
    form: Form,
}

/// Runs the command.
pub fn run(args: VerifyArgs, global: &Global) -> Result<(), Failure> {
    let (named, trust, client) = (reference(&args.reference)?, trust(&args)?, args.registry.client()?);
    let verified = block_on(verify(&client, &named, &trust))?;
    if args.output.output == Output::Json {
        return report::print_json(&verified);
    }
    report::message(global, &format!("signed by {} ({})", verified.signer, verified.form));
    report::print(&format!("{}\n", verified.reference))
}

fn trust(args: &VerifyArgs) -> Result<Trust, Failure> {
    let usage = |error| Failure::new(Code::Usage, error);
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

async fn verify(client: &Client, named: &Reference, trust: &Trust) -> Result<Report, Failure> {
    let digest = digest(client, named).await?;
    let pinned = named.repository.at(&digest);
    match bko_signature::verify(client, &named.repository, &digest, trust).await {
        Ok(Signed { signer, form }) => Ok(Report { reference: pinned.to_string(), digest, signer, form }),
        Err(VerifyError::Lookup(error)) => {
            let failure = registry::failure(error);
            let error = failure.error.map(|error| error.context(format!("cannot look up the signatures of {pinned}")));
            Err(Failure { error, ..failure })
        }
        Err(VerifyError::Unsigned) => {
            // A mistyped repository has no signatures either.
            client.resolve(&pinned).await.map_err(registry::failure)?;
            Err(Failure::new(Code::Refused, anyhow!("{pinned} is not signed"))
                .hint("`bko-install pkg sign` signs it, and `pkg copy` takes signatures along"))
        }
        Err(refused) => Err(Failure::new(Code::Refused, anyhow!("{pinned} has no trusted signature: {refused}"))
            .hint("`bko-install pkg inspect` shows who claims to have signed it")),
    }
}
