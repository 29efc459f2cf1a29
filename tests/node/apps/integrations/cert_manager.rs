//! The real cert-manager signs for the farm, a host and the wildcard. BIND holds the zone, and Pebble is the authority.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::edge::{CONSOLE_LABEL, NAMESPACE, WILDCARD};
use bko_testkit::pki::Authority;
use bko_testkit::process::Process;
use bko_testkit::service::program;
use bko_testkit::{ADDRESS, DEADLINE, Node, eventually, https, load_balancer};
use serde_json::{Value, json};

use crate::apps::edge::{Project, traefik};
use bko_testkit::apps::internet::DOMAIN;
use bko_testkit::apps::world::{ECHO, HOME, World, all, mentions, text, write};

const APP: &str = "shop";
const HOST: &str = "www.example.com";
const DNS_PORT: u16 = 5353;
const WEBHOOK_PORT: u16 = 10260;
/// The name of the key by which BIND takes updates, and that key.
const KEY: (&str, &str) = ("acme", "b25seSB0aGlzIHRlc3Qga25vd3MgdGhpcyBUU0lHIGtleQ==");

pub(crate) async fn certificates_are_issued_and_renewed(node: Arc<Node>) -> Result<()> {
    World::tell(node, async |world: &World| {
        let (_bind, _manager) = (bind(world).await?, world.stage("cert-manager", cert_manager(world)).await?);
        let told = Box::pin(story(world)).await;
        if told.is_err() {
            let script =
                "set +e; kubectl get clusterissuers,certificates,certificaterequests,orders,challenges -A -o wide
                kubectl -n bko-apps-edge get configmaps -l shpyrd.io/certificate -o jsonpath='{.items[*].data}'; true";
            eprintln!("{}", world.sh("", script).await?);
        }
        told
    })
    .await
}

async fn story(world: &World) -> Result<()> {
    write_solver("misspelt")?;
    world.install_small("--values dns.yaml --set certs.mode=cert-manager --set identity.seedSecret=seed").await?;
    let (built, issued) = tokio::join!(
        world.stage("a build with the farm's certificates", build(world)),
        world.stage("a wrong solver is told, and mended", mend_the_solver(world)),
    );
    all([built, issued])?;
    let first = world.stage("one wildcard serves all", one_wildcard(world)).await?;
    let (host, renewed) = tokio::join!(
        world.stage("a host by HTTP-01", a_host_by_http(world)),
        world.stage("the wildcard is renewed", renew(world, &first)),
    );
    all([host, renewed])
}

/// It answers for `example.com` alone. Pebble's questions are led to it.
async fn bind(world: &World) -> Result<Process> {
    let (name, secret) = KEY;
    let settings = format!(
        "options {{
            directory \"{HOME}/bind\"; pid-file none; session-keyfile none;
            listen-on port {DNS_PORT} {{ {ADDRESS}; }}; listen-on-v6 {{ none; }};
            recursion no; notify no; dnssec-validation no;
        }};
        controls {{ }};
        key {name} {{ algorithm hmac-sha256; secret \"{secret}\"; }};
        zone example.com {{
            type primary; file \"zone\";
            update-policy {{ grant {name} name _acme-challenge.{DOMAIN}. TXT; }};
        }};"
    );
    let records = format!("@ SOA ns admin 1 60 60 60 1\n@ NS ns\nns A {ADDRESS}\n{HOST}. A {}", load_balancer::ADDRESS);
    write("bind/named.conf", settings)?;
    write("bind/zone", format!("$TTL 1\n{records}\n"))?;
    let mut command = program("named");
    command.args(["-g", "-n", "1", "-c"]).arg(format!("{HOME}/bind/named.conf"));
    let server = Process::spawn("bind", command)?;
    server.wait_until(DEADLINE, async || std::net::TcpStream::connect((ADDRESS, DNS_PORT)).is_ok()).await?;
    let asked = world.internet.pebbles_dns.address().port();
    for protocol in ["udp", "tcp"] {
        let rule = format!("-d {ADDRESS} -p {protocol} --dport {asked} -j DNAT --to {ADDRESS}:{DNS_PORT}");
        world.sh("", &format!("iptables --wait -t nat -I OUTPUT {rule}")).await?;
    }
    Ok(server)
}

/// Its definitions, its process and its webhooks, and the Secret with BIND's key.
async fn cert_manager(world: &World) -> Result<Process> {
    let folder = world.node.tools().file("../integrations/cert-manager");
    let setup = format!(
        "kubectl create -f {:?}; kubectl wait --for condition=Established crd --all
        kubectl create namespace cert-manager
        kubectl -n cert-manager create secret generic dns --from-literal key={}",
        folder.join("crds"),
        KEY.1
    );
    world.sh("", &setup).await?;
    Authority::new(Path::new(HOME), "webhook-ca")?.sign("webhook", ("", "webhook"), &[ADDRESS])?;
    let mut command = Command::new(folder.join("cert-manager"));
    command.env("KUBECONFIG", world.node.kubeconfig()).args([
        format!("-dns={ADDRESS}:{DNS_PORT}"),
        format!("-solver-image={}/{ECHO}", world.node.registry_address()),
        format!("-port={WEBHOOK_PORT}"),
        format!("-certificate={HOME}/webhook.crt"),
        format!("-key={HOME}/webhook.key"),
    ]);
    let manager = Process::spawn("cert-manager", command)?;
    manager.wait_until(DEADLINE, async || std::net::TcpStream::connect((ADDRESS, WEBHOOK_PORT)).is_ok()).await?;
    let authority = world.sh("", "base64 -w0 webhook-ca.crt").await?;
    for (kind, path, operations, resources) in [
        ("MutatingWebhookConfiguration", "mutate", &["CREATE"][..], "certificaterequests"),
        ("ValidatingWebhookConfiguration", "validate", &["CREATE", "UPDATE"][..], "*/*"),
    ] {
        let groups = ["cert-manager.io", "acme.cert-manager.io"];
        let webhook = json!({
            "name": "webhook.cert-manager.io", "admissionReviewVersions": ["v1"], "sideEffects": "None",
            "timeoutSeconds": 30,
            "clientConfig": {"url": format!("https://{ADDRESS}:{WEBHOOK_PORT}/{path}"), "caBundle": authority},
            "rules": [{"apiGroups": groups, "apiVersions": ["v1"], "operations": operations, "resources": [resources]}],
        });
        let object = json!({
            "apiVersion": "admissionregistration.k8s.io/v1", "kind": kind,
            "metadata": {"name": "cert-manager"}, "webhooks": [webhook],
        });
        write("webhook.json", object.to_string())?;
        world.sh("", "kubectl create -f webhook.json").await?;
    }
    Ok(manager)
}

fn write_solver(key_name: &str) -> Result<()> {
    let solver = json!({
        "nameserver": format!("{ADDRESS}:{DNS_PORT}"), "tsigKeyName": key_name, "tsigAlgorithm": "HMACSHA256",
        "tsigSecretSecretRef": {"name": "dns", "key": "key"},
    });
    write("dns.yaml", json!({"edge": {"certificates": {"dns01": {"rfc2136": solver}}}}).to_string())
}

/// It passes the routing API, a daemon and the registry, and the node pulls the result.
async fn build(world: &World) -> Result<()> {
    write(&format!("{APP}/Dockerfile"), format!("FROM {}/{ECHO}\n", world.node.registry_address()))?;
    write(&format!("{APP}/shpyrd.yaml"), json!({"name": APP, "processes": {"web": {}}}).to_string())?;
    world.ends(0, APP, &format!("bko-install app create {APP}; bko-install app deploy --working-tree")).await?;
    let issuers = "kubectl get secrets -A -o jsonpath='{range .items[*]}{.metadata.name}=\
        {.metadata.annotations.cert-manager\\.io/issuer-name} {end}'";
    let signed = ["buildkit-operator-api", "buildkit-daemon", "bko-apps-registry"]
        .map(|name| format!("{name}-certs=buildkit-operator-ca"));
    mentions(&world.sh("", issuers).await?, &signed.each_ref().map(String::as_str))
}

/// Waits until the wildcard's record has this state.
async fn record(world: &World, state: &str) -> Result<Value> {
    eventually(&format!("the wildcard is {state}"), async || {
        let data = world.get(&format!("/api/v1/namespaces/{NAMESPACE}/configmaps/{WILDCARD}")).await?["data"].take();
        ensure!(data["state"] == state, "{data}");
        Ok(data)
    })
    .await
}

async fn check(world: &World) -> Result<String> {
    world.sh("", "bko-install cluster check 2>&1 | grep -A2 edge-certificate: || true").await
}

async fn mend_the_solver(world: &World) -> Result<()> {
    let failed = record(world, "failed").await?;
    ensure!(failed["reason"] == "Stalled" && !text(&failed["message"]).contains("DNS update"), "{failed}");
    mentions(&check(world).await?, &["fail  edge-certificate", "is not issued", "DNS update failed"])?;
    write_solver(KEY.0)?;
    world.init("--values dns.yaml").await?;
    record(world, "ready").await.map(drop)
}

/// The certificate that each pod of the edge has for the app and for the console.
async fn served(world: &World) -> Result<Vec<u8>> {
    let mut found = Vec::new();
    for address in traefik::addresses(world).await? {
        for label in [APP, CONSOLE_LABEL] {
            let host = format!("{label}.{DOMAIN}");
            let stream = https::connect(&world.internet.pebble.root, address, &host, "http/1.1").await?;
            found.push(stream.get_ref().1.peer_certificates().and_then(<[_]>::first).context("none")?.to_vec());
        }
    }
    found.dedup();
    ensure!(found.len() == 1, "there are several certificates");
    Ok(found.remove(0))
}

async fn one_wildcard(world: &World) -> Result<Vec<u8>> {
    let app = Project { world, name: APP };
    app.serves(&app.host()).await?;
    let validated = world.internet.pebble.validated();
    ensure!(validated.len() == 1 && validated[0].trim_start_matches("*.") == DOMAIN, "Pebble has seen {validated:?}");
    eventually("every name has the same certificate", async || served(world).await).await
}

async fn a_host_by_http(world: &World) -> Result<()> {
    let app = Project { world, name: APP };
    world.internet.dns.set_alias(HOST, &app.host()).await?;
    world.sh(APP, &format!("bko-install app domains add {HOST} --issuer cert-manager")).await?;
    app.serves(HOST).await?;
    let issued = format!("kubectl -n {NAMESPACE} get certificates -o jsonpath='{{.items[*].spec.dnsNames}}'");
    mentions(&world.sh("", &issued).await?, &[HOST])
}

/// The condition is the one that cert-manager sets when the time has come, and `cmctl renew` before that.
async fn renew(world: &World, first: &[u8]) -> Result<()> {
    let pods = format!(
        "kubectl -n {NAMESPACE} get pods -l app.kubernetes.io/name=bko-edge \
        -o jsonpath='{{.items[*].status.containerStatuses[*].containerID}}'"
    );
    let (containers, before) = (world.sh("", &pods).await?, record(world, "ready").await?);
    let condition = json!({"type": "Issuing", "status": "True", "reason": "ManuallyTriggered"});
    let patch = json!([{"op": "add", "path": "/status/conditions/-", "value": condition}]);
    let verb = format!("kubectl -n {NAMESPACE} patch certificate {WILDCARD} --subresource status --type json");
    world.sh("", &format!("{verb} -p '{patch}'")).await?;
    eventually("the edge has a new wildcard", async || {
        let after = record(world, "ready").await?;
        ensure!(text(&after["notAfter"]) > text(&before["notAfter"]) && after["message"].is_null(), "{after}");
        ensure!(served(world).await? != first, "it has the old one");
        Ok(())
    })
    .await?;
    ensure!(!containers.is_empty() && world.sh("", &pods).await? == containers, "the edge has restarted");
    mentions(&check(world).await?, &["ok    edge-certificate", "is valid until"])
}
