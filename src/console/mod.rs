//! The console as the installer sees it. It serves every family and belongs to none, so it is joined here.

pub(crate) mod backup;
mod database;
pub(crate) mod installation;
mod metrics;
mod provider;
mod tls;
pub(crate) mod tunnel;
mod undo;
mod verbs;

use std::io::IsTerminal as _;
use std::process::ExitCode;

use bko_base::value::Format;
use bko_core::bundle::embedded::Folder;
use bko_core::family::Family;
use bko_core::manifest::Rendered;
use bko_core::profile::Values;
use bko_engine::cli::Global;
use bko_engine::cli::exit::{Code, Failure};
use bko_engine::cli::platform::{Extension, Health, NextSteps, Roles, Run, Verbs};
use bko_engine::cluster::Cluster;
use include_dir::include_dir;
use serde_json::Value;

use self::database::NAMESPACE;

/// The console, as a part of an executable.
pub(crate) const CONSOLE: Extension = Extension {
    verbs: Some(bko_api_client::VERBS),
    cluster_verbs: Some(Verbs::of::<verbs::Verb>()),
    roles: Some(Roles::of::<ServerArgs>(&[bko_api_server::ROLE])),
    preflight: Some(|cluster, rendered| {
        Box::pin(async move { Ok(Vec::from_iter(tls::check(cluster, rendered).await)) })
    }),
    health,
    next_steps: |cluster, rendered, values| Box::pin(next_steps(cluster, rendered, values)),
    undo: Some(|cluster, target| Box::pin(undo::undo(cluster, target))),
    ..Extension::new(FAMILY)
};

/// Run the console, which serves the API, signs people in and answers the edge's questions
#[derive(clap::Args)]
#[group(skip)]
struct ServerArgs {
    #[command(flatten)]
    flags: bko_api_server::Flags,
}

impl Run for ServerArgs {
    fn run(self, global: &Global) -> ExitCode {
        self.flags.serve(crate::PARTS, global)
    }
}

static FOLDERS: [Folder; 4] = [
    ("manifests/console", include_dir!("$CARGO_MANIFEST_DIR/manifests/console")),
    ("manifests/console-ns", include_dir!("$CARGO_MANIFEST_DIR/manifests/console-ns")),
    ("manifests/console-policy", include_dir!("$CARGO_MANIFEST_DIR/manifests/console-policy")),
    ("manifests/control-plane-db", include_dir!("$CARGO_MANIFEST_DIR/manifests/control-plane-db")),
];

/// It has no custom resources, and so no group.
const FAMILY: Family = Family {
    formats: &[Format::text("origin", "an address such as https://console.example.com, without a path", |text| {
        Ok(is_origin(text))
    })],
    requirements: database::requirements,
    check: database::check,
    data: Some(database::DATA),
    data_namespace: Some(NAMESPACE),
    ..Family::new("console", "", &FOLDERS)
};

fn is_origin(text: &str) -> bool {
    let Some(rest) = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://")) else { return false };
    let rest = rest.strip_suffix('/').unwrap_or(rest);
    let (host, port) = rest.split_once(':').unwrap_or((rest, "443"));
    bko_base::dns::is_name(host) && !port.starts_with('+') && port.parse::<u16>().is_ok_and(|port| port != 0)
}

/// The text of the console's `settings.json`.
fn settings(rendered: &Rendered) -> Option<&str> {
    let mut maps =
        rendered.objects.iter().filter(|object| object.component == "console" && object.id.kind == "ConfigMap");
    maps.find_map(|map| map.body["data"]["settings.json"].as_str())
}

fn health<'a>(cluster: &'a Cluster, rendered: &'a Rendered) -> Health<'a> {
    Box::pin(async move {
        let mut findings = bko_backup_cluster::absence(cluster, rendered).await?;
        findings.extend(provider::check(settings(rendered).unwrap_or_default()).await);
        Ok(findings)
    })
}

/// Where the console is, and how the first person gets in.
async fn next_steps(cluster: &Cluster, rendered: &Rendered, values: &Values) -> NextSteps {
    let Some(settings) = settings(rendered).and_then(|text| serde_json::from_str::<Value>(text).ok()) else {
        return NextSteps::default();
    };
    let public = settings["url"].as_str().filter(|url| !url.is_empty());
    let url = public.unwrap_or("http://127.0.0.1:8082");
    let forward = format!("{url} while `kubectl -n {NAMESPACE} port-forward service/console 8082` runs");
    let has_link = values.get("console.ownerLink") == Some(&Value::Bool(true))
        && public.is_some()
        && settings["passwords"] == true
        && database::is_given(rendered);
    let by_token = format!("`bko-install cluster token | bko-install login {url} --token-stdin`");
    let mut lines = vec![
        ("console", public.map_or(forward, str::to_owned)),
        ("dashboard", "`bko-install cluster dashboard`".to_owned()),
        ("sign in", if has_link { format!("`bko-install login {url}`") } else { by_token }),
    ];
    if has_link {
        let told = sign_up(cluster).await.unwrap_or_else(|failure| without_link(&failure));
        lines.extend(told.into_iter().map(|line| ("owner", line)));
    } else if database::is_given(rendered) {
        lines.push(("owner", first_owner(&settings)));
    }
    NextSteps { lines, fields: public.map(|url| ("console", url.into())).into_iter().collect() }
}

/// Nothing once there is an owner. Whatever is no terminal may be a log, and gets no link.
async fn sign_up(cluster: &Cluster) -> Result<Vec<String>, Failure> {
    if bko_api_client::has_owner(cluster.client()).await? {
        return Ok(Vec::new());
    }
    if !std::io::stdout().is_terminal() {
        return Ok(vec!["`bko-install cluster owner-link` prints the one-time link on which you sign up".to_owned()]);
    }
    let (url, seconds) = bko_api_client::owner_link(cluster.client()).await?;
    let minutes = seconds / 60;
    Ok(vec![url, format!("sign up there within {minutes} minutes; `bko-install cluster owner-link` prints another")])
}

/// A refusal says that an owner has come, or that somebody has disabled the admin token.
fn without_link(failure: &Failure) -> Vec<String> {
    let why = failure.error.iter().filter(|_| failure.code != Code::Refused);
    why.map(|why| {
        format!("if there is no owner yet, run `bko-install cluster owner-link`; creating the link failed: {why}")
    })
    .collect()
}

/// Without a provider, a person who has no password cannot sign in.
fn first_owner(settings: &Value) -> String {
    let password = if settings["oidc"].is_null() && settings["passwords"] == true { " --password" } else { "" };
    format!("`bko-install people add EMAIL --role owner{password}` then adds the first owner")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_first_owner_gets_a_password_if_that_is_the_way_to_sign_in() {
        let has_flag = |passwords: bool, oidc: Value| {
            first_owner(&json!({"passwords": passwords, "oidc": oidc})).contains("--role owner --password`")
        };
        assert_eq!(
            [has_flag(true, Value::Null), has_flag(true, json!({})), has_flag(false, Value::Null)],
            [true, false, false]
        );
    }
}
