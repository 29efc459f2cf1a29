//! `bko-install pkg sign`. IO: the key's file or variable, `COSIGN_PASSWORD`, the registry.
#![expect(clippy::disallowed_methods, reason = "shell: a password has no flag, so that it is in no argument list")]

use std::path::{Path, PathBuf};

use bko_base::text;
use bko_engine::cli::{Global, Output, OutputArgs, report};
use bko_registry::Reference;
use bko_signature::{Form, KeyError, SigningKey};
use clap::{Args, ValueEnum};

use crate::cli::registry::{self, RegistryArgs};
use crate::cli::{block_on, notifier};
use crate::ops::{Failure, signatures, usage};

/// Sign a package with a key, in a form that cosign verifies
#[derive(Debug, Args)]
pub struct SignArgs {
    /// What to sign: REPOSITORY@DIGEST, or REPOSITORY:VERSION
    reference: String,
    /// An ECDSA P-256 private key: PKCS#8, or cosign.key with its password in $COSIGN_PASSWORD; env://NAME reads a variable
    #[arg(long, value_name = "FILE", allow_hyphen_values = true)]
    key: PathBuf,
    /// How the signature is stored
    #[arg(long, value_enum, default_value = "bundle")]
    form: FormArg,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    registry: RegistryArgs,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum FormArg {
    /// A Sigstore bundle that refers to the package, as cosign 3 writes it
    Bundle,
    /// The tag sha256-HEX.sig, as cosign 2 writes it
    Sig,
}

/// Runs the command.
pub fn run(args: SignArgs, global: &Global) -> Result<(), Failure> {
    let (named, key) = (reference(&args.reference)?, key(&args.key)?);
    let client = args.registry.client_hiding(variable(&args.key))?;
    let form = match args.form {
        FormArg::Bundle => Form::Bundle,
        FormArg::Sig => Form::Tag,
    };
    let signed = block_on(signatures::sign(&client, &named, &key, form, &notifier(global)))?;
    if args.output.output == Output::Json {
        return report::print_json(&signed);
    }
    let state = if signed.changed == Some(true) { "signed" } else { "already signed" };
    report::message(global, &format!("{state} by {} ({form})", signed.signer));
    report::print(&signed.reference)
}

fn key(file: &Path) -> Result<SigningKey, Failure> {
    let password = std::env::var_os("COSIGN_PASSWORD").unwrap_or_default();
    SigningKey::from_pem(&read("--key", file)?, password.as_encoded_bytes()).map_err(|error| {
        let hint = match error {
            KeyError::Password => "set COSIGN_PASSWORD to the key's password",
            KeyError::Format => "pass the private key; `openssl pkey -in FILE` converts other formats to PKCS#8",
            KeyError::Encryption | KeyError::Algorithm => "`cosign generate-key-pair` creates a suitable key",
        };
        usage(format!("cannot use --key {file:?}: {error}")).hint(hint)
    })
}

/// The text of the file or variable that a flag names.
pub(super) fn read(flag: &str, file: &Path) -> Result<String, Failure> {
    // A key in the place of its file's name must not reach the log.
    if file.to_string_lossy().contains("-----") {
        return Err(usage(format!("{flag} takes the name of a file, not its content"))
            .hint("to read it from an environment variable, write env://NAME without a $"));
    }
    let bytes = match variable(file) {
        Some(name) => std::env::var_os(name)
            .filter(|value| !value.is_empty())
            .map(|value| value.into_encoded_bytes())
            .ok_or_else(|| "the variable is not set, or is empty".to_owned()),
        None => bko_runtime::file::read(file).map_err(|error| match file.to_string_lossy().contains("://") {
            true => "expected a file or env://NAME; for a KMS or a Secret, use cosign".to_owned(),
            false => error.to_string(),
        }),
    };
    let bytes = bytes.map_err(|why| usage(format!("cannot read {flag} {file:?}: {why}")))?;
    let text = text::decode(&bytes)
        .map_err(|error| usage(format!("cannot read {flag}: {}:{}: {error}", file.display(), error.line)));
    Ok(text?.into_owned())
}

fn variable(file: &Path) -> Option<&str> {
    file.to_str()?.strip_prefix("env://")
}

/// A reference to one version.
pub(super) fn reference(text: &str) -> Result<Reference, Failure> {
    let named = registry::reference(text)?;
    if named.tag.is_none() && named.digest.is_none() {
        return Err(usage(format!("{text:?} does not include a version")).hint("add @DIGEST or :VERSION"));
    }
    Ok(named)
}
