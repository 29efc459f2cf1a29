//! What an operator relies on: the admin token, and that the console has few rights.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use bko_testkit::executable::executable;
use bko_testkit::service::program;
use bko_testkit::{Cluster, Test, process, test};
use serde_json::{Value, json};

use bko_testkit::api::actors::keep;
use bko_testkit::api::actors::{column, mentions};
use bko_testkit::api::console::{Console, Setup};
use bko_testkit::api::installation::{ADMIN_TOKEN, Installation, NAMESPACE, account, apply, settings};
use bko_testkit::apps::export::export;
use bko_testkit::apps::platform::path;
use bko_testkit::apps::project::text;

const SECRET: &str = "/api/v1/namespaces/bko-console/secrets/shpyrd-admin-token";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(the_console_runs_beside_the_farm_alone_without_a_database),
        test!(the_console_writes_only_in_projects).guard(),
        test!(no_account_reads_the_secrets_of_the_whole_cluster).guard(),
        // All consoles share it.
        test!(the_admin_token_is_replaced_and_disabled).guard().serial(),
    ]
}

async fn the_console_runs_beside_the_farm_alone_without_a_database(cluster: Arc<Cluster>) -> Result<()> {
    let mut setup = Setup::new(&cluster, "farm").await?;
    let objects = export("default", &[&json!({"console": {"enabled": true}})]).await?;
    apply(&Vec::from_iter(objects.iter().filter_map(as_rights_of_another_account))).await?;
    setup.settings = settings(&objects)?;
    setup.account = account(setup.installation.platform, "console-alone").await?;
    let (namespace, key) = (text(&setup.settings["parts"]["farm"]["namespace"]), "p0123456789abcdef");
    apply(&[json!({
        "apiVersion": "buildkit-operator.socialgouv.github.io/v1alpha1", "kind": "BuildProject",
        "metadata": {"name": key, "namespace": namespace},
        "spec": {"key": key, "arch": "amd64", "repo": "example.org/shop"},
    })])
    .await?;
    let console = &setup.start().await?;
    let admin = console.nobody.with("X-Shpyrd-Token", ADMIN_TOKEN);
    let listed = async {
        let (all, one) =
            (admin.get("/api/farm/projects").await?, admin.get(&format!("/api/farm/projects/{key}")).await?);
        ensure!(column(&all["projects"], "key") == [key], "{all}");
        mentions(&one.to_string(), &["example.org/shop"])
    };
    let refused = async |line: &str, why, part: &str| mentions(&admin.refused(line, Value::Null, why).await?, &[part]);
    console.all([
        listed.await,
        refused("GET /api/projects", (404, "NotFound"), "not installed").await,
        refused("GET /api/teams", (503, "DatabaseUnavailable"), "not configured").await,
        console.nobody.refused("GET /api/farm/projects", Value::Null, (401, "Unauthenticated")).await.map(drop),
    ])
}

/// The console's account, roles and bindings under other names, since the cluster has those of a whole platform.
fn as_rights_of_another_account(object: &Value) -> Option<Value> {
    let (kind, mut object) = (text(&object["kind"]), object.clone());
    let is_own = ["console", NAMESPACE].contains(&text(&object["metadata"]["name"]));
    for pointer in ["/metadata/name", "/roleRef/name", "/subjects/0/name"] {
        if let Some(Value::String(name)) = object.pointer_mut(pointer) {
            name.push_str("-alone");
        }
    }
    (is_own && (kind.contains("Role") || kind == "ServiceAccount")).then_some(object)
}

async fn the_console_writes_only_in_projects(cluster: Arc<Cluster>) -> Result<()> {
    let installation = Installation::shared(&cluster).await?;
    let namespace = |name: &str, app: &str, level: &str| {
        let [enforce, warn] = ["enforce", "warn"].map(|mode| format!("pod-security.kubernetes.io/{mode}"));
        let labels = json!({"shpyrd.io/app": app, enforce: level, warn: level});
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}})
    };
    let role = |namespace: &str, resource: &str| {
        json!({
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role",
            "metadata": {"name": NAMESPACE, "namespace": namespace},
            "rules": [{"apiGroups": [""], "resources": [resource], "verbs": ["get"]}],
        })
    };
    let stranger = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "app-stranger"}});
    apply(&[namespace("app-policy", "policy", "restricted"), stranger]).await?;
    let mut wrong = Vec::new();
    for (verb, object, is_allowed) in [
        ("apply", namespace("app-new", "new", "restricted"), true),
        ("apply", role("app-policy", "secrets"), true),
        ("delete", namespace("app-policy", "policy", "restricted"), true),
        ("apply", namespace("outside", "outside", "restricted"), false),
        ("apply", namespace("app-new", "new", "privileged"), false),
        ("apply", namespace("app-stranger", "stranger", "restricted"), false),
        ("delete", namespace("app-stranger", "stranger", "restricted"), false),
        ("delete", namespace("bko-apps", "apps", "restricted"), false),
        ("apply", role("default", "secrets"), false),
        ("apply", role("app-stranger", "secrets"), false),
        ("apply", role("app-policy", "*"), false),
    ] {
        let (file, mut kubectl) = (tempfile::NamedTempFile::new()?, program("kubectl"));
        std::fs::write(&file, object.to_string())?;
        kubectl.args([verb, "--dry-run=server", "--kubeconfig", &installation.account, "-f"]).arg(file.path());
        kubectl.args(["--server-side", "--force-conflicts", "--validate=false"].iter().filter(|_| verb == "apply"));
        match process::output(kubectl).await {
            Ok(_) if is_allowed => {}
            Err(error) if !is_allowed && error.to_string().contains("ValidatingAdmissionPolicy") => {}
            outcome => wrong.push(format!("{verb} {object}: {outcome:?}")),
        }
    }
    ensure!(wrong.is_empty(), "{}", wrong.join("\n"));
    Ok(())
}

async fn no_account_reads_the_secrets_of_the_whole_cluster(cluster: Arc<Cluster>) -> Result<()> {
    let platform = Installation::shared(&cluster).await?.platform;
    let (accounts, mut asked) = (platform.get(&path("ServiceAccount", "")).await?, Vec::new());
    for account in accounts["items"].as_array().into_iter().flatten() {
        let [namespace, name] = ["namespace", "name"].map(|field| text(&account["metadata"][field]));
        for verb in ["get", "list", "watch"].into_iter().filter(|_| namespace != "kube-system") {
            let user = format!("system:serviceaccount:{namespace}:{name}");
            let review = json!({"spec": {"user": user, "resourceAttributes": {"resource": "secrets", "verb": verb}}});
            let review = platform.send("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", &review).await?;
            ensure!(review["status"]["allowed"] == false, "{review}");
            asked.push(name);
        }
    }
    ensure!(["console", "bko-apps", "bko-delivery", "bko-edge"].iter().all(|name| asked.contains(name)), "{asked:?}");
    Ok(())
}

async fn the_admin_token_is_replaced_and_disabled(cluster: Arc<Cluster>) -> Result<()> {
    let mut setup = Setup::new(&cluster, "rotation").await?;
    // A new token is tried until the console has seen it.
    setup.settings["limits"] = json!({"failuresPerMinute": 1000});
    let console = &setup.start().await?;
    let told = rotate(console).await;
    let first = json!({"data": {"token": BASE64_STANDARD.encode(ADMIN_TOKEN), "disabled": null}});
    console.installation.platform.send("PATCH", SECRET, &first).await?;
    console.explained(told)
}

async fn rotate(console: &Console) -> Result<()> {
    let token = async |flags: &[&str]| {
        let mut command = std::process::Command::new(executable()?);
        command.args(["cluster", "token"]).args(flags);
        Ok::<_, anyhow::Error>(process::output(command).await?.trim().to_owned())
    };
    ensure!(token(&[]).await? == ADMIN_TOKEN, "`cluster token` prints another");
    let second = console.nobody.bearer(keep(&token(&["--rotate"]).await?));
    console.turns(&console.admin, "/api/me", 200, 401).await.context("the first token")?;
    second.get("/api/me").await?;

    token(&["--disable"]).await?;
    console.turns(&second, "/api/me", 200, 401).await.context("the disabled token")?;
    let left = BASE64_STANDARD.decode(text(&console.installation.platform.get(SECRET).await?["data"]["token"]))?;
    let left = console.nobody.bearer(&String::from_utf8(left)?);
    left.refused("GET /api/me", Value::Null, (401, "Unauthenticated")).await.context("what the Secret holds now")?;

    let third = console.nobody.bearer(keep(&token(&["--enable"]).await?));
    console.turns(&third, "/api/me", 401, 200).await.context("the enabled token")?;
    second.refused("GET /api/me", Value::Null, (401, "Unauthenticated")).await.map(drop)
}
