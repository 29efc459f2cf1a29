//! `cluster verify` on all families: it passes, cleans up after a kill, and names the cause of each planted fault.

use std::net::IpAddr;
use std::process::Stdio;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::installation::{BUILDS, OPERATOR};
use bko_testkit::pebble::Dns;
use bko_testkit::process::Process;
use bko_testkit::s3::{BUCKET, CREDENTIALS, S3};
use bko_testkit::{ADDRESS, Node, load_balancer};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};

use crate::apps::policies;
use bko_testkit::apps::internet::PUBLIC;
use bko_testkit::apps::world::{SMALL, World, all, items, mentions, text, write};

/// A user's app, whose name looks like that of a scratch app.
const BYSTANDER: &str = "verify-0123456789";
const POLICY_RULE: &str = "FORWARD -t mangle -m conntrack --ctstate NEW -j NFQUEUE --queue-num 100";

pub(crate) async fn it_passes_and_names_each_planted_fault(node: Arc<Node>) -> Result<()> {
    let s3 = S3::start(node.tools(), ADDRESS).await?;
    World::tell(node, async |world| story(world, &s3).await).await
}

async fn story(world: &World, s3: &S3) -> Result<()> {
    let enforcer = policies::enforce(world).await?;
    install(world, s3).await?;
    let bystander = "kubectl -n app-verify-0123456789 get app,secret -o custom-columns=UID:.metadata.uid";
    let before = world.sh("", &format!("bko-install app create {BYSTANDER} >/dev/null 2>&1; {bystander}")).await?;
    let told = [
        world.stage("it passes", passes(world, s3)).await,
        world.stage("a kill", a_kill_leaves_nothing(world, s3)).await,
        world.stage("a stopped controller", a_stopped_controller(world)).await,
        world.stage("four faults before the app runs", early_faults(world)).await,
        world.stage("four faults around a running app", late_faults(world, enforcer)).await,
        world.stage("nothing is left", nothing_is_left(world, s3)).await,
    ];
    all(told)?;
    ensure!(world.sh("", bystander).await? == before, "the user's app has changed");
    Ok(())
}

async fn install(world: &World, s3: &S3) -> Result<()> {
    write("s3.env", CREDENTIALS.map(|(name, value)| format!("{name}={value}\n")).concat())?;
    let script = "age-keygen -o key.txt 2>/dev/null; kubectl create namespace bko-backup >/dev/null
        kubectl -n bko-backup create secret generic s3 --from-env-file=s3.env >/dev/null; age-keygen -y key.txt";
    let recipient = world.sh("", script).await?;
    let values = json!({
        "backup": {
            "url": format!("s3://{BUCKET}/one"), "endpoint": format!("http://{}", s3.address), "secret": "s3",
            "recipients": [recipient.trim()],
        },
        "delivery": {"enabled": true},
    });
    write("families.yaml", values.to_string())?;
    tokio::try_join!(provide_images(world), publish(world, "buildkit-rootless.tar", "/buildkit"))?;
    world.install_small("--values families.yaml").await
}

/// Provides the base image of the scratch app, and the images that back up its volume.
pub(crate) async fn provide_images(world: &World) -> Result<()> {
    let base = publish(world, "postgres.tar", "/postgres/17");
    tokio::try_join!(base, world.import("restic.tar"), world.import("rclone.tar")).map(drop)
}

/// Pushes an archive to the node's registry, which stands for Docker Hub, as this entry of the default images.
async fn publish(world: &World, archive: &str, entry: &str) -> Result<()> {
    let images: Value = bko_base::yaml::from_str(&std::fs::read_to_string("manifests/images.yaml")?)?;
    let image = text(images.pointer(entry).context("there is no such default image")?);
    world.node.push(&world.node.archive(archive)?, image.trim_start_matches("docker.io/")).await.map(drop)
}

async fn line(world: &World, flags: &str) -> Result<String> {
    let gateway = world.address(OPERATOR, "buildkit-operator-gateway").await?;
    let dns = if flags.contains("--dns-server") {
        String::new()
    } else {
        format!("--dns-server {}", world.internet.dns.address())
    };
    // The user's own variables must not reach the build.
    Ok(format!(
        "export SSL_CERT_FILE=roots.pem BUILDKIT_OPERATOR_GATEWAY_IP={gateway} BUILDKIT_OPERATOR_BUILDD_URL=none
        exec bko-install cluster verify --timeout 4m {dns} {flags}"
    ))
}

/// The report of a run that must end with this code.
async fn verify(world: &World, code: i32, flags: &str) -> Result<Value> {
    let ended = world.shell("", &line(world, &format!("--json {flags}")).await?)?.output().await?;
    let (printed, progress) = (String::from_utf8_lossy(&ended.stdout), String::from_utf8_lossy(&ended.stderr));
    let report: Value = serde_json::from_str(&printed).with_context(|| format!("{printed}{progress}"))?;
    items(&report["steps"]).iter().for_each(|step| eprintln!("    {step}"));
    ensure!(ended.status.code() == Some(code), "it ended with {}, want {code}:\n{printed}", ended.status);
    ensure!(!printed.contains(CREDENTIALS[1].1) && !printed.contains("canary-"), "a secret is in {printed}");
    Ok(report)
}

fn steps<'a>(report: &'a Value, verdict: &str) -> Vec<&'a str> {
    items(&report["steps"]).iter().filter(|it| it["verdict"] == verdict).map(|it| text(&it["step"])).collect()
}

/// Exactly these steps have failed, each with these words, and none by its time running out.
fn names(report: &Value, faults: &[(&str, &[&str])]) -> Result<()> {
    let failed = steps(report, "fail");
    ensure!(failed == Vec::from_iter(faults.iter().map(|(step, _)| *step)), "these have failed: {failed:?}");
    let failed = items(&report["steps"]).iter().filter(|step| step["verdict"] == "fail");
    all(failed.zip(faults).map(|(step, (_, words))| {
        let said = format!("{}\n{}", text(&step["message"]), text(&step["hint"]));
        ensure!(!said.contains("did not finish within") && !said.contains("still waiting for"), "{said}");
        mentions(&said, words)
    }))
}

async fn passes(world: &World, s3: &S3) -> Result<()> {
    let report = verify(world, 0, "").await?;
    let want = "installation scratch farm delivery console sign-in project deploy dns certificate https database row \
                policies backup restore rehearsal volume removal";
    ensure!(steps(&report, "ok").join(" ") == want, "{report}");
    nothing_is_left(world, s3).await
}

async fn nothing_is_left(world: &World, s3: &S3) -> Result<()> {
    let script = format!(
        "kubectl get namespaces,ingresses,services,secrets,configmaps,jobs,pods,rolebindings -A -o name |
            {{ grep verify- || true; }} | {{ grep -v {BYSTANDER} || true; }}
        kubectl -n {BUILDS} get buildprojects,statefulsets,pods,pvc -o name
        kubectl -n bko-backup get jobs,deployments -l shpyrd.io/dump-of -o name
        find {:?} -type f '(' -path '*/databases/*' -o -path '*/logs/*' -o -path '*/volumes/*' ')'",
        s3.objects
    );
    let left = world.sh("", &script).await?;
    ensure!(left.is_empty(), "these are left:\n{left}");
    Ok(())
}

async fn a_kill_leaves_nothing(world: &World, s3: &S3) -> Result<()> {
    let mut run = world.shell("", &line(world, "--only apps").await?)?.stderr(Stdio::piped()).spawn()?;
    let mut progress = BufReader::new(run.stderr.take().context("no output")?).lines();
    while !progress.next_line().await?.context("it has ended before its database")?.contains("database") {}
    run.kill().await?;
    ensure!(nothing_is_left(world, s3).await.is_err(), "the kill has left nothing to remove");
    let report = verify(world, 0, "--clean").await?;
    ensure!(steps(&report, "ok") == ["leftovers"], "{report}");
    nothing_is_left(world, s3).await
}

/// Runs `verify` between two scripts, of which the second mends what the first has broken.
async fn broken(world: &World, plant: &str, flags: &str, mend: &str) -> Result<Value> {
    world.sh("", plant).await?;
    let report = verify(world, 1, flags).await;
    world.sh("", mend).await?;
    report
}

async fn a_stopped_controller(world: &World) -> Result<()> {
    let scale = "kubectl -n bko-apps scale deployment/bko-apps --replicas";
    let plant =
        format!("kubectl -n bko-apps get deployment/bko-apps -o jsonpath={{.spec.replicas}} >replicas; {scale} 0");
    let mend = format!("{scale} $(cat replicas); kubectl -n bko-apps rollout status deployment/bko-apps");
    let report = broken(world, &plant, "", &mend).await?;
    ensure!(steps(&report, "ok").is_empty(), "it went on: {report}");
    names(&report, &[("installation", &["bko-apps", "scaled to zero"])])
}

/// A firewall, an admission policy, a quota and a storage class that does not exist.
async fn early_faults(world: &World) -> Result<()> {
    let rule = json!({"apiGroups": ["datakit.infoblox.dev"], "apiVersions": ["*"], "operations": ["CREATE"], "resources": ["*"]});
    let validation = json!({"expression": "false", "message": "packages need an approval"});
    let object = |kind: &str, spec: Value| json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": kind, "metadata": {"name": "approval"}, "spec": spec});
    let policy = json!({"matchConstraints": {"resourceRules": [rule]}, "validations": [validation]});
    let binding = json!({"policyName": "approval", "validationActions": ["Deny"]});
    let objects = [object("ValidatingAdmissionPolicy", policy), object("ValidatingAdmissionPolicyBinding", binding)];
    write("approval.json", json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string())?;
    let firewall = format!("OUTPUT -t raw -p tcp -d {} --dport 443 -j DROP", load_balancer::ADDRESS);
    let plant = format!(
        "iptables -A {firewall}; kubectl create -f approval.json
        kubectl -n {BUILDS} create quota full --hard pods=0"
    );
    let mend = format!(
        "iptables -D {firewall}; kubectl delete -f approval.json
        kubectl -n {BUILDS} delete quota full"
    );
    let with_class = async |class: &str| {
        let flags = format!("{PUBLIC} {SMALL} --values families.yaml --set apps.addons.storageClass={class}");
        world.init(&format!("{flags} --skip-checks")).await
    };
    with_class("fast").await?;
    let report = broken(world, &plant, "--only apps,delivery,console", &mend).await;
    with_class("local").await?;
    names(
        &report?,
        &[
            ("delivery", &["packages need an approval"]),
            ("console", &[load_balancer::ADDRESS, "firewalls must open port 443"]),
            ("deploy", &["exceeded quota: full"]),
            ("database", &["\"fast\"", "class"]),
        ],
    )
}

/// No DNS record, an authority that is led elsewhere, a network without policies, and a wrong key of the bucket.
async fn late_faults(world: &World, enforcer: Process) -> Result<()> {
    let empty = Dns::start(ADDRESS.parse::<IpAddr>()?)?;
    // Nothing listens on port 80 of the sandbox itself.
    world.internet.pebbles_dns.set_default_address(ADDRESS).await?;
    world.sh("", &format!("iptables -D {POLICY_RULE}")).await?;
    enforcer.kill()?;
    let key = |key: &str| {
        let change = json!({"stringData": {"AWS_SECRET_ACCESS_KEY": key}});
        format!("kubectl -n bko-backup patch secret s3 -p '{change}'")
    };
    let plant = format!("nft delete table inet kube-network-policies || true; {}", key("canary-wrong"));
    let flags = format!("--only apps --dns-server {}", empty.address());
    let report = broken(world, &plant, &flags, &key(CREDENTIALS[1].1)).await?;
    ensure!(steps(&report, "skip") == ["https", "restore", "rehearsal", "volume"], "{report}");
    names(
        &report,
        &[
            ("dns", &["DNS has no address", "*.apps.example.com"]),
            ("certificate", &["the CA refused the request"]),
            ("policies", &["to the database", "does not enforce NetworkPolicies"]),
            ("backup", &["AWS_SECRET_ACCESS_KEY"]),
        ],
    )
}
