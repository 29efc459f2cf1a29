//! Apps call public addresses from inside the cluster, under enforced network policies, and get no further than a visitor.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::edge::{ADMIN_PORT, CONSOLE_LABEL, NAMESPACE};
use bko_testkit::{Node, eventually, load_balancer};
use futures::future::try_join_all;
use serde_json::{Value, json};

use crate::apps::edge::{self, PLAIN, Project, ask};
use crate::apps::{console, policies};
use bko_testkit::apps::internet::{DOMAIN, PUBLIC};
use bko_testkit::apps::world::{CLIENTS, ECHO, World, all, items, mentions, name, write};

const CALLER: &str = "caller";
const INTERNAL: &str = "hidden";
const BUILT: &str = "built";

pub(crate) async fn apps_reach_public_addresses_and_nothing_behind_them(node: Arc<Node>) -> Result<()> {
    let world = &World::new(node).await?;
    let _enforcer = policies::enforce(world).await?;
    if let Err(error) = world.stage("init on an empty cluster", world.install()).await {
        eprintln!("{}", world.state().await);
        return Err(error);
    }
    let [plain, caller, internal, built] = [PLAIN, CALLER, INTERNAL, BUILT].map(|name| Project { world, name });
    tokio::try_join!(plain.start(json!({}), json!({})), world.stage("the console", console::answers(world)))?;
    let calls = async {
        tokio::try_join!(
            caller.stage("a release command calls", deploy_caller(caller)),
            internal.stage("deploy", deploy_internal(internal)),
        )?;
        all([
            caller.stage("processes and runs call", every_instance_calls(caller)).await,
            caller.stage("nothing else has opened", nothing_else_is_open(caller)).await,
            caller.stage("an earlier policy is replaced", an_earlier_policy_is_replaced(caller)).await,
        ])
    };
    let (calls, build) = tokio::join!(Box::pin(calls), built.stage("a build step calls", a_build_step_calls(built)));
    let forged = plain.stage("forwarded headers", edge::no_forged_header_passes(plain)).await.map(drop);
    let connect = plain.stage("CONNECT", edge::connect_is_refused(plain)).await;
    let proxied = plain.stage("behind a trusted proxy", a_proxy_chooses_only_the_client(plain)).await;
    all([calls, build, forged, connect, proxied])
}

/// A command that asks the load balancer for a path of `LABEL.DOMAIN`. The cluster's DNS does not know these hosts.
fn curl(label: &str, path: &str) -> String {
    let (host, address) = (format!("{label}.{DOMAIN}"), load_balancer::ADDRESS);
    format!("curl -sS --insecure --max-time 20 --resolve {host}:443:{address} https://{host}{path}")
}

async fn deploy(app: Project<'_>, mut file: Value, flags: &str) -> Result<String> {
    for process in file["processes"].as_object_mut().context("it has no processes")?.values_mut() {
        process["resources"] =
            json!({"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 1, "memory": "64Mi"}});
    }
    (file["name"], file["rollout"]) = (json!(app.name), json!({"watch": "0s"}));
    write(&format!("{}/shpyrd.yaml", app.name), file.to_string())?;
    app.world.sh(app.name, &format!("bko-install app create {}; bko-install app deploy {flags}", app.name)).await
}

/// The deploy fails unless its release command gets an answer.
async fn deploy_caller(app: Project<'_>) -> Result<()> {
    let processes = json!({
        "web": {"command": "echo itself >/tmp/index.html; exec httpd -f -p $PORT -h /tmp"},
        "worker": {"command": "sleep 3600"},
        "release": {"command": format!("{} --fail", curl(PLAIN, "/ok"))},
    });
    let image = format!("--image {}/{CLIENTS}", app.world.node.registry_address());
    deploy(app, json!({"processes": processes}), &image).await?;
    app.serves(&app.host()).await
}

async fn deploy_internal(app: Project<'_>) -> Result<()> {
    let image = format!("--image {}/{ECHO}", app.world.node.registry_address());
    deploy(app, json!({"exposure": "internal", "processes": {"web": {}}}), &image).await.map(drop)
}

async fn a_build_step_calls(app: Project<'_>) -> Result<()> {
    let (hub, call) = (app.world.node.registry_address(), curl(PLAIN, "/"));
    write(&format!("{BUILT}/Dockerfile"), format!("FROM {hub}/{CLIENTS}\nRUN {call} --fail >/tmp/answer\n"))?;
    deploy(app, json!({"processes": {"web": {"command": "httpd -f -p $PORT"}}}), "--working-tree").await?;
    mentions(&app.world.sh(BUILT, "bko-install app shell web -- cat /tmp/answer").await?, &[r#""project":"plain""#])
}

/// Runs a script in an instance of a process type.
async fn inside(app: Project<'_>, process: &str, script: &str) -> Result<String> {
    let pods = app.world.pods(app.name, process).await?;
    let pod = pods.first().with_context(|| format!("{process} has no instance"))?;
    app.world.node.exec(&format!("app-{}", app.name), name(pod), ["sh", "-ec", script]).await
}

async fn every_instance_calls(app: Project<'_>) -> Result<()> {
    let redirect = format!("curl -sS --max-time 20 --include http://{}/", load_balancer::ADDRESS);
    let script = [curl(CALLER, "/"), curl(PLAIN, "/"), curl(CONSOLE_LABEL, "/.well-known/jwks.json"), redirect];
    let (script, answers) = (script.join(" && "), ["itself", r#""project":"plain""#, "Ed25519", "HTTP/1.1 301"]);
    for process in ["web", "worker"] {
        mentions(&inside(app, process, &script).await?, &answers)?;
    }
    mentions(&app.world.sh(CALLER, &format!("bko-install app run --no-input -- '{script}'")).await?, &answers)
}

async fn nothing_else_is_open(app: Project<'_>) -> Result<()> {
    let world = app.world;
    for (label, path) in [(INTERNAL, "/"), (CONSOLE_LABEL, "/edge/wake"), (CALLER, "/api/http/routers")] {
        let status = inside(app, "web", &format!("{} -o /dev/null -w '%{{http_code}}'", curl(label, path))).await?;
        ensure!(status.trim() == "404", "{label} answers {status} for {path}");
    }
    let claims = "-H X-Shpyrd-User:forged -H X-Forwarded-For:forged -H X-Forwarded-Host:forged";
    let seen = inside(app, "web", &format!("{} {claims}", curl(PLAIN, "/"))).await?;
    ensure!(seen.contains("X-Forwarded-For") && !seen.contains("forged"), "{seen}");

    let pod = async |namespace: &str, label: &str| {
        let list = world.get(&format!("/api/v1/namespaces/{namespace}/pods?labelSelector={label}")).await?;
        items(&list["items"]).first().cloned().with_context(|| format!("{namespace} has no pod with {label}"))
    };
    let edge = pod(NAMESPACE, "app.kubernetes.io/name%3Dbko-edge").await?;
    let console = pod("bko-console", "app.kubernetes.io/name%3Dbko-console").await?;
    let web = "shpyrd.io/process%3Dweb";
    let (caller, plain, hidden) =
        (pod("app-caller", web).await?, pod("app-plain", web).await?, pod("app-hidden", web).await?);
    let ways = [
        (&edge, 8443, true),
        (&edge, ADMIN_PORT, false),
        (&console, 8080, false),
        (&console, 8082, false),
        (&plain, 8080, false),
        (&hidden, 8080, false),
    ];
    let is_as_wanted = async |(to, port, want): (&Value, u16, bool)| {
        ensure!(policies::connects(world, &caller, to, port).await? == want, "{}:{port}: want {want}", name(to));
        Ok(())
    };
    try_join_all(ways.map(is_as_wanted)).await.map(drop)
}

/// A project of an earlier release has a policy without the edge, which no command of its owner brings up to date.
async fn an_earlier_policy_is_replaced(app: Project<'_>) -> Result<()> {
    let path = format!("/apis/networking.k8s.io/v1/namespaces/app-{CALLER}/networkpolicies/{CALLER}");
    let policy = app.world.get(&path).await?;
    let rules = items(&policy["spec"]["egress"]);
    let earlier = Vec::from_iter(rules.iter().filter(|rule| !rule.to_string().contains(NAMESPACE)));
    ensure!(earlier.len() + 1 == rules.len(), "{policy}");
    let patch = json!({"metadata": {"annotations": null}, "spec": {"egress": earlier}});
    app.world
        .sh("", &format!("kubectl -n app-{CALLER} patch networkpolicy {CALLER} --type merge -p '{patch}'"))
        .await?;
    eventually("the rule is back", async || {
        ensure!(app.world.get(&path).await?["spec"] == policy["spec"], "it is not");
        mentions(&inside(app, "web", &curl(CALLER, "/")).await?, &["itself"])
    })
    .await
}

/// The test plays a proxy that passes every header of its visitor on.
async fn a_proxy_chooses_only_the_client(app: Project<'_>) -> Result<()> {
    app.world.init(&format!("{PUBLIC} --set edge.trustedProxies=0.0.0.0/0")).await?;
    eventually("only the new pods of the edge are left", async || {
        let pods = app.world.sh("", &format!("kubectl -n {NAMESPACE} get pods")).await?;
        ensure!(!pods.contains("Terminating"), "{pods}");
        Ok(())
    })
    .await?;
    app.serves(&app.host()).await?;
    let request = app.world.internet.visitor()?.build()?.get(app.url("/")).header("X-Forwarded-For", "192.0.2.1");
    mentions(&ask(request).await?["headers"]["X-Forwarded-For"].to_string(), &["192.0.2.1, "])?;
    edge::no_forged_header_passes(app).await.map(drop)
}
