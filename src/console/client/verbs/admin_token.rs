//! `cluster token`: the admin token, by kubeconfig. Shell.
//!
//! `init` fills an empty `token` again, so a key beside it says that it is disabled.

use std::time::Duration;

use bko_engine::cli::exit::{Code, Failure};
use bko_engine::cli::{Global, Output, OutputArgs, connect, report};
use bko_engine::cluster::client::plain;
use clap::Args;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use crate::Outcome;
use crate::error::failed;

pub(super) const NAMESPACE: &str = "bko-console";
const SECRET: &str = "shpyrd-admin-token";
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Args)]
pub struct TokenArgs {
    /// Replace the admin token, and print the new one
    #[arg(long, conflicts_with_all = ["disable", "enable"])]
    rotate: bool,
    /// Revoke the admin token, and accept none until --enable
    #[arg(long, conflicts_with = "enable")]
    disable: bool,
    /// Enable the admin token again, and print it
    #[arg(long)]
    enable: bool,
    #[command(flatten)]
    pub(super) output: OutputArgs,
}

pub(super) async fn run(args: &TokenArgs, global: &Global) -> Outcome {
    let cluster = connect::connect(global).await?;
    let mut secret = read(&cluster).await?;
    if let Some(data) = change(args, token(&secret).is_some(), &random()?)? {
        let patch = json!({"metadata": {"resourceVersion": secret.metadata.resource_version}, "data": data});
        let (secrets, what) =
            (Api::<Secret>::namespaced(cluster, NAMESPACE), format!("change Secret {NAMESPACE}/{SECRET}"));
        secret = ask(&what, secrets.patch(SECRET, &PatchParams::default(), &Patch::Merge(patch))).await?;
    }
    match (args.output.output, token(&secret)) {
        (Output::Json, token) => report::print_json(&json!({"enabled": token.is_some(), "token": token})),
        (Output::Text, Some(token)) => report::print(&token),
        (Output::Text, None) => {
            report::message(global, "The admin token is disabled until you run `bko-install cluster token --enable`.");
            Ok(())
        }
    }
}

pub(super) async fn read(cluster: &kube::Client) -> Outcome<Secret> {
    let secrets = Api::<Secret>::namespaced(cluster.clone(), NAMESPACE);
    let secret = ask(&format!("read Secret {NAMESPACE}/{SECRET}"), secrets.get_opt(SECRET)).await?;
    secret.ok_or_else(|| no_console(format!("Secret {NAMESPACE}/{SECRET} does not exist")))
}

pub(super) fn no_console(error: String) -> Failure {
    failed(error).hint(
        "install the console with `bko-install cluster init --set console.enabled=true`; \
         for a first installation on one server, use `--profile server` instead",
    )
}

/// None while it is disabled.
pub(super) fn token(secret: &Secret) -> Option<String> {
    let data = secret.data.as_ref().filter(|data| !data.contains_key("disabled"))?;
    Some(String::from_utf8_lossy(data.get("token")?.0.trim_ascii()).into_owned()).filter(|token| !token.is_empty())
}

/// A merge patch of the Secret's data. A token that was disabled never comes back.
fn change(args: &TokenArgs, is_enabled: bool, new: &str) -> Outcome<Option<Value>> {
    let bytes = |text: &str| ByteString(text.into());
    if args.disable {
        return Ok(Some(json!({"token": bytes(new), "disabled": bytes("true")})));
    }
    if !is_enabled && !args.enable {
        let failure =
            failed("the admin token is disabled").hint("create a new one with `bko-install cluster token --enable`");
        return Err(Failure { code: Code::Refused, ..failure });
    }
    Ok((args.rotate || !is_enabled).then(|| json!({"token": bytes(new), "disabled": null})))
}

#[expect(clippy::disallowed_methods, reason = "the shell draws tokens")]
fn random() -> Outcome<String> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes)?;
    Ok(hex::encode(bytes))
}

pub(super) async fn ask<T>(what: &str, request: impl Future<Output = kube::Result<T>>) -> Outcome<T> {
    let answer = tokio::time::timeout(TIMEOUT, request).await.map_err(|_| "the API server does not answer".to_owned());
    let answer = answer.and_then(|answer| answer.map_err(|error| plain(&error).to_string()));
    answer.map_err(|why| failed(format!("cannot {what}: {why}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_enable_ends_a_disabling_and_never_with_the_old_token() {
        let of = |flag: &str, is_enabled| {
            let [rotate, disable, enable] = ["rotate", "disable", "enable"].map(|name| name == flag);
            let args = TokenArgs { rotate, disable, enable, output: OutputArgs { output: Output::Text } };
            change(&args, is_enabled, "new").map_err(|failure| failure.code)
        };
        let new = |disabled: Option<&str>| Ok(Some(json!({"token": "bmV3", "disabled": disabled})));
        let flags = ["", "rotate", "enable", "disable"];
        assert_eq!(flags.map(|flag| of(flag, true)), [Ok(None), new(None), Ok(None), new(Some("dHJ1ZQ=="))]);
        let refused = Err(Code::Refused);
        assert_eq!(flags.map(|flag| of(flag, false)), [refused.clone(), refused, new(None), new(Some("dHJ1ZQ=="))]);
    }

    #[test]
    fn the_hint_to_install_names_the_profile_for_one_server() {
        assert!(no_console(String::new()).hint.unwrap().contains("`--profile server`"));
    }
}
