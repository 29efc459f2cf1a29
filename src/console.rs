//! The console as the installer sees it. It serves every family and belongs to none, so it is joined here.

pub(crate) mod backup;
mod database;
pub(crate) mod installation;
mod metrics;
mod provider;
mod tunnel;
mod verbs;

use std::process::ExitCode;

use bko_core::bundle::embedded::Folder;
use bko_core::family::Family;
use bko_core::manifest::Rendered;
use bko_core::value::Format;
use bko_engine::cli::Global;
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
    health,
    next_steps: |_, rendered, _| Box::pin(async { next_steps(rendered) }),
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
    bko_core::dns::is_name(host) && !port.starts_with('+') && port.parse::<u16>().is_ok_and(|port| port != 0)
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
fn next_steps(rendered: &Rendered) -> NextSteps {
    let Some(settings) = settings(rendered).and_then(|text| serde_json::from_str::<Value>(text).ok()) else {
        return NextSteps::default();
    };
    let public = settings["url"].as_str().filter(|url| !url.is_empty());
    let url = public.unwrap_or("http://127.0.0.1:8082");
    let forward = format!("{url} while `kubectl -n {NAMESPACE} port-forward service/console 8082` runs");
    let mut lines = vec![
        ("console", public.map_or(forward, str::to_owned)),
        ("dashboard", "`bko-install cluster dashboard`".to_owned()),
        ("sign in", format!("`bko-install cluster token | bko-install login {url} --token-stdin`")),
    ];
    if database::is_given(rendered) {
        lines.push(("owner", first_owner(&settings)));
    }
    NextSteps { lines, fields: public.map(|url| ("console", url.into())).into_iter().collect() }
}

/// Without a provider, a person who has no password cannot sign in.
fn first_owner(settings: &Value) -> String {
    let password = if settings["oidc"].is_null() && settings["passwords"] == true { " --password" } else { "" };
    format!("`bko-install people add EMAIL --role owner{password}` then makes the first person")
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
