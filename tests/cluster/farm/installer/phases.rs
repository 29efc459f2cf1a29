//! What follows the installation: address, DNS records, certificate. The tests play the cloud and the controller.

use std::net::{Ipv4Addr, UdpSocket};
use std::os::unix::process::ExitStatusExt as _;

use bko_testkit::pebble::Dns;
use k8s_openapi::api::core::v1::Service;
use kube::api::{Patch, PatchParams};
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt as _, BufReader, Lines};
use tokio::process::ChildStdout;

use super::*;

const EDGE: &str = "bko-apps-edge";
const GATEWAY: &str = "buildkit-operator-gateway";

/// A run of `init`, and the events that it has printed so far.
struct Running {
    child: Child,
    lines: Lines<BufReader<ChildStdout>>,
    events: Vec<Value>,
}

impl Running {
    fn start(mut init: Command) -> anyhow::Result<Self> {
        let mut child = init.arg("--output=json").spawn()?;
        let lines = BufReader::new(child.stdout.take().context("no output")?).lines();
        Ok(Self { child, lines, events: Vec::new() })
    }

    /// Reads up to the next event with this text.
    async fn until(&mut self, text: &str) -> anyhow::Result<&Value> {
        loop {
            let line = in_time(&format!("the run says {text}"), self.lines.next_line()).await??;
            let line = line.with_context(|| format!("the run ended without {text}: {}", json!(self.events)))?;
            self.events.push(serde_json::from_str(&line)?);
            if line.contains(text) {
                return self.events.last().context("no event");
            }
        }
    }

    /// Its events after the last level, each as its name and phase.
    fn phases(&self) -> Vec<String> {
        let after = self.events.rsplit(|event| event["event"] == "level-ready").next().unwrap_or_default();
        let words = |event: &Value| ["event", "phase"].map(|key| event[key].as_str().unwrap_or_default()).join(" ");
        after.iter().map(|event| words(event).trim().to_owned()).collect()
    }

    async fn kill(&mut self) -> anyhow::Result<()> {
        self.child.start_kill()?;
        assert_eq!(self.child.wait().await?.signal(), Some(9), "{}", json!(self.events));
        Ok(())
    }

    /// Returns the records of its result.
    async fn succeeds(&mut self) -> anyhow::Result<Value> {
        let records = self.until(r#""event":"installed""#).await?["dnsRecords"].clone();
        assert_eq!(in_time("the run ends", self.child.wait()).await??.code(), Some(0));
        Ok(records)
    }
}

async fn give_address(services: &Api<Service>, name: &str, ingress: Value) -> anyhow::Result<()> {
    let status = json!({"status": {"loadBalancer": {"ingress": [ingress]}}});
    services.patch_status(name, &PatchParams::default(), &Patch::Merge(status)).await?;
    Ok(())
}

async fn write_certificate_record(farm: &Farm, state: &str, message: &str) -> anyhow::Result<()> {
    let data = json!({"host": "shpyrd.apps.example.test", "state": state, "message": message});
    let record = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "console-tls"}, "data": data});
    let maps: Api<ConfigMap> = Api::namespaced(farm.client(), EDGE);
    maps.patch("console-tls", &PatchParams::apply("played"), &Patch::Apply(record)).await?;
    Ok(())
}

/// Kills a first run while it installs, and a second while it waits for the address. Returns their writes.
async fn killed_twice(farm: &Farm, init: impl Fn() -> Command) -> anyhow::Result<Vec<Write>> {
    let killed = Run::of(init().args(["--stop-after=level:rc0", SHORT_LOCK]).output()).await?;
    assert_eq!(killed.signal, Some(9), "{}\n{}", killed.out, killed.err);
    let mut run = Running::start(init())?;
    run.until(r#""phase":"address""#).await?;
    assert!(!json!(run.events).to_string().contains("is not waited for"), "{}", json!(run.events));
    assert_eq!(farm.record().await?.context("no record")?["state"], "installed");
    assert!(farm.lease().await?.is_none(), "the lock is held while the run waits");
    run.kill().await?;
    farm.writes().await
}

/// A run without the records ends at its deadline or by Ctrl-C, and says what is missing.
async fn gives_up_on_dns(init: impl Fn() -> Command) -> anyhow::Result<()> {
    let words = ["everything is installed", "has no record", "*.apps.example.test. A 192.0.2.1", "same command again"];
    run_out_of_time(3, &words, async |timeout| Run::of(init().arg(timeout).output()).await).await?.expect(4);
    let mut run = Running::start(init())?;
    run.until("has no record").await?;
    let pid = Pid::from_raw(i32::try_from(run.child.id().context("no process")?)?).context("no process")?;
    kill_process(pid, Signal::INT)?;
    let failed = run.until(r#""event":"failed""#).await?;
    assert!(failed["exitCode"] == 130 && words.iter().all(|text| failed.to_string().contains(text)), "{failed}");
    Ok(())
}

/// Only the edge is installed, whose namespace no other test has.
pub(crate) async fn the_edge_is_finished_after_a_kill_in_each_phase(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let (farm, dns) = (Farm::new(cluster, "phases"), Dns::start(Ipv4Addr::LOCALHOST.into())?);
    let _pods = FakeKubelet::start(farm.client(), EDGE, Duration::ZERO);
    let services: Api<Service> = Api::namespaced(farm.client(), EDGE);
    let init = || {
        let mut init = bko_install();
        init.args(["cluster", "init", "--profile=apps", "--image", IMAGE, "--skip-checks"]).args(farm.sets());
        init.args(["--only=namespaces", "--only=edge-ns", "--only=edge", "--kubeconfig"])
            .arg(farm.cluster.kubeconfig());
        init.arg("--set=apps.routing.domain=apps.example.test,edge.certificates.acme.email=ops@example.test");
        init.arg(format!("--dns-server={}", dns.address())).stdout(Stdio::piped()).kill_on_drop(true);
        init
    };
    let written = killed_twice(&farm, init).await?;

    let mut run = Running::start(init())?;
    run.until(r#""phase":"address""#).await?;
    give_address(&services, "bko-edge", json!({"ip": "192.0.2.1"})).await?;
    let records = json!([{"name": "*.apps.example.test", "type": "A", "value": "192.0.2.1"}]);
    assert_eq!(run.until("dns-records").await?["records"], records);
    run.until("*.apps.example.test has no record").await?;
    run.kill().await?;
    assert_eq!(run.phases(), ["phase address", "phase-done address", "dns-records", "phase dns"]);
    gives_up_on_dns(init).await?;

    dns.set_default_address("192.0.2.9").await?;
    write_certificate_record(&farm, "failed", "too many orders").await?;
    let mut run = Running::start(init())?;
    run.until("*.apps.example.test resolves to 192.0.2.9").await?;
    // Several looks, which must not be told again.
    tokio::time::sleep(Duration::from_secs(2)).await;
    dns.set_default_address("192.0.2.1").await?;
    run.until("shpyrd.apps.example.test: too many orders").await?;
    run.kill().await?;
    assert_eq!(run.phases(), ["dns-records", "phase dns", "phase-done dns", "phase certificate"]);

    let mut run = Running::start(init())?;
    run.until(r#""phase":"certificate""#).await?;
    write_certificate_record(&farm, "ready", "").await?;
    assert_eq!(run.succeeds().await?, records);
    assert!(run.events.iter().any(|event| event["event"] == "up-to-date"), "{}", json!(run.events));
    assert_eq!(farm.writes().await?, written);

    // An upgrade behind a CDN.
    dns.set_default_address("192.0.2.9").await?;
    let upgrade = Run::of(init().arg("--set=edge.replicas=1").output()).await?.expect(0).out;
    assert!(upgrade.contains("dns      *.apps.example.test. A 192.0.2.1\n"), "{upgrade}");
    assert!(!upgrade.contains("waiting for the DNS"), "{upgrade}");
    services.delete("bko-edge", &Default::default()).await?;
    Ok(())
}

pub(crate) async fn the_gateway_waits_for_dns_only_when_asked(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let (farm, dns) = (Farm::new(cluster, "wait-dns"), Dns::start(Ipv4Addr::LOCALHOST.into())?);
    let services: Api<Service> = Api::namespaced(farm.client(), &farm.names.operator);
    let values = "--set=gateway.service.type=LoadBalancer,gateway.domains=builds.example.test";
    let init = || farm.command("init", &[values, "--wait-dns", &format!("--dns-server={}", dns.address())]);
    let written = killed_twice(&farm, init).await?;
    give_address(&services, GATEWAY, json!({"hostname": "lb.example.test"})).await?;

    let silent = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
    silent.set_nonblocking(true)?;
    let unasked = farm.init(&[values, &format!("--dns-server={}", silent.local_addr()?)]).await?.expect(0);
    assert!(unasked.out.contains("dns      *.builds.example.test. CNAME lb.example.test.\n"), "{}", unasked.out);
    assert!(silent.recv(&mut [0; 512]).is_err(), "DNS was asked");

    let mut run = Running::start(init())?;
    run.until("*.builds.example.test has no record").await?;
    run.kill().await?;
    // Both names lead there, as with a provider that flattens aliases.
    dns.set_default_address("192.0.2.1").await?;
    let records = Running::start(init())?.succeeds().await?;
    assert_eq!(records, json!([{"name": "*.builds.example.test", "type": "CNAME", "value": "lb.example.test"}]));
    assert_eq!(farm.writes().await?, written);
    services.delete(GATEWAY, &Default::default()).await?;
    Ok(())
}
