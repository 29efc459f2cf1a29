//! `cluster backup-key`: puts the bucket's key into its Secret, before `cluster init` names the bucket or later.

use bko_backup::Credentials;
use bko_base::error::{Failure, usage};
use bko_base::json;
use bko_engine::cli::{Global, Output, OutputArgs, connect, report};
use bko_workload::parts;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::Client;
use serde::Serialize;
use serde_json::Value;

use crate::api;
use crate::flags::InstallationArgs;
use crate::installation::Installation;

const NAMESPACE: &str = "/api/v1/namespaces/bko-backup";
/// The Secret's name while `backup.secret` has none.
pub(crate) const SECRET: &str = "s3";

/// Store the bucket's key.
#[derive(Debug, clap::Args)]
pub struct KeyArgs {
    #[command(flatten)]
    installation: InstallationArgs,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

/// The JSON output: where the key was stored.
#[derive(Serialize)]
struct Stored<'a> {
    namespace: &'a str,
    secret: &'a str,
}

/// The key in the environment.
pub(crate) fn exported() -> Option<Credentials> {
    Credentials::from_env().filter(|key| !key.key().trim().is_empty() && !key.secret().trim().is_empty())
}

/// The key in the environment, for a command that cannot do without it.
pub(crate) fn required() -> Result<Credentials, Failure> {
    exported().ok_or_else(|| {
        usage("no access key is set for the bucket").hint("export AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
    })
}

/// The Secret that holds a key.
pub(crate) fn secret(name: &str, key: &Credentials) -> Value {
    let fields = [
        ("AWS_ACCESS_KEY_ID", key.key()),
        ("AWS_SECRET_ACCESS_KEY", key.secret()),
        // An empty token takes the place of one that belonged to the key before.
        ("AWS_SESSION_TOKEN", key.token().unwrap_or_default()),
    ];
    let data = fields.map(|(field, text)| (field.to_owned(), ByteString(text.trim().into())));
    let metadata = parts::metadata("bko-backup", name, &[]);
    json::to_value(&Secret { metadata, data: Some(data.into()), ..Secret::default() })
}

/// Writes that Secret, and its namespace if nothing is installed yet.
pub(crate) async fn store(client: &Client, name: &str, key: &Credentials) -> anyhow::Result<()> {
    if api::get(client, NAMESPACE).await?.is_none() {
        api::apply(client, NAMESPACE, api::MANAGER, &api::bare_namespace("bko-backup")).await?;
    }
    api::apply(client, &format!("{NAMESPACE}/secrets/{name}"), api::MANAGER, &secret(name, key)).await
}

pub(crate) async fn run(args: &KeyArgs, global: &Global) -> Result<(), Failure> {
    let key = required()?;
    let client = connect::connect(global).await?;
    let installed = Installation::installed(&client, global, &args.installation).await?;
    let named = installed.as_ref().map(|(it, _)| it.text("backup.secret")).filter(|name| !name.is_empty());
    let name = named.unwrap_or(SECRET);
    store(&client, name, &key).await?;
    if args.output.output == Output::Json {
        return report::print_json(&Stored { namespace: "bko-backup", secret: name });
    }
    let next = match named {
        Some(_) => "test the key with `bko-install cluster backup`".to_owned(),
        None => format!("use it with `bko-install cluster init --set backup.secret={name}`"),
    };
    report::print(&format!("stored the key in the Secret bko-backup/{name}; {next}"))
}
