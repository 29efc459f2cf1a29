//! Log drains: the real forwarder, played logs, and real receivers.

mod cuts;
mod hosted;
mod store;
mod syslog_ng;
mod world;

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps::logs::ops::drains::{self, NewDrain};
use bko_apps_core::project::{self, FORWARDER};
use bko_testkit::receivers::{Https, Mode};
use bko_testkit::{Cluster, Part, Test, eventually, test};
use futures::FutureExt as _;
use kube::ResourceExt as _;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use self::world::{Project, gets};
use bko_testkit::apps::platform::path;

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(every_format_gets_each_line_as_one_message),
        test!(store::stored_logs_are_searched_as_text_within_one_app),
        test!(a_receiver_that_hangs_delays_no_other_and_loses_nothing).variant(),
        test!(restarts_and_streams_that_end_or_stall_make_no_gap).variant(),
        test!(a_refused_line_is_announced_and_blocks_no_other).variant(),
        test!(cuts::a_line_at_which_the_receiver_hangs_up_is_announced_and_blocks_no_other).variant(),
        test!(cuts::a_receiver_that_is_down_or_unsteady_loses_nothing).only_in(Part::Soak),
        test!(cuts::a_request_that_is_cut_off_is_halved_too).only_in(Part::Soak),
        test!(credentials_reach_only_their_receiver).guard(),
        test!(headers_come_from_a_name_in_either_form_and_another_form_fails_its_drain_alone).variant(),
        test!(an_address_that_is_not_allowed_is_not_dialled).guard(),
        test!(a_project_of_an_earlier_release_is_told_what_to_run).variant(),
        test!(a_killed_forwarder_loses_nothing_and_announces_what_the_node_has_lost).variant().serial(),
        test!(syslog_ng::every_line_arrives_in_both_framings).only_in(Part::Integrations),
        test!(syslog_ng::a_token_arrives_as_structured_data_and_nowhere_else).only_in(Part::Integrations),
        test!(syslog_ng::a_framing_that_it_refuses_is_named_and_loses_nothing).only_in(Part::Integrations),
        test!(syslog_ng::a_line_beyond_a_lowered_limit_blocks_no_other).only_in(Part::Integrations),
        test!(hosted::each_recipe_brings_a_line_with_its_own_time).only_in(Part::Integrations),
        test!(hosted::lines_wait_while_loki_blocks_them).only_in(Part::Integrations),
        test!(hosted::what_axiom_fails_is_a_gap_and_the_rest_is_stored_once).only_in(Part::Integrations),
    ]
}

fn numbered(numbers: std::ops::Range<u32>) -> Vec<String> {
    numbers.map(|number| format!("line {number}")).collect()
}

async fn every_format_gets_each_line_as_one_message(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "drain-formats").await?;
    let (rsyslog, loki) = (&project.world.rsyslog, Https::start(Mode::Take).await?);
    let all = project.receiver("all", Mode::Take).await?;
    project.drain("loki", json!({"url": loki.url, "format": "loki", "processes": ["web"]})).await?;
    for input in ["tcp", "tls"] {
        project.drain(input, json!({"url": rsyslog.url(input), "processes": ["web"]})).await?;
    }
    let (web, worker) = (project.pod("web-a", "web").await?, project.pod("worker-a", "worker").await?);
    worker.print(["of the worker"]);
    gets(|| all.records(), &["of the worker"]).await?;
    let (long, forged) = ("x".repeat(40 << 10), "a\r38 <0>1 - - other web.9 - - forged\", \"gap\": true}");
    web.print([long.as_bytes(), forged.as_bytes(), b"a\xffb", b"", b"same", b"same"]);
    let wanted = [&long, forged, "a\u{fffd}b", "", "same", "same"];

    let records = gets(|| all.records(), &[&["of the worker"], &wanted[..]].concat()).await?;
    let fields = ["project", "process", "instance", "pod"].map(|field| &records[1][field]);
    ensure!(fields == ["drain-formats", "web", "web.1", "web-a"], "{fields:?}");
    for input in ["tcp", "tls"] {
        // With the header of this pod, a frame has room for so many bytes.
        let pieces = Vec::from_iter(long.as_bytes().chunks(8027).map(|piece| &long[..piece.len()]));
        let wanted = [&pieces[..], &wanted[1..]].concat();
        let records = gets(|| rsyslog.records(project.name, input), &wanted).await.context(input)?;
        ensure!(records.iter().all(|record| record["instance"] == "web.1"));
    }
    let entries = || {
        let streams = loki.records()?.into_iter().filter_map(|push| push["streams"].as_array().cloned()).flatten();
        Ok(streams.map(|stream| json!({"labels": stream["stream"], "msg": stream["values"][0][1]})).collect())
    };
    let labels = json!({"service_name": project.name, "project": project.name, "process": "web", "instance": "web.1"});
    ensure!(gets(entries, &wanted).await?.iter().all(|entry| entry["labels"] == labels));

    let status = project.status("tls", |status| status.sent == 11).await?;
    ensure!(status.phase.as_deref() == Some("Active") && status.last_delivery_at.is_some() && status.gaps == 0);
    ensure!(project.metric("lines_total", "tls").await? == "11");
    // While another drain writes twice, this one is at rest.
    let version = project.drains.get("tls").await?.resource_version();
    for sent in [8, 9] {
        worker.print(["more"]);
        project.status("all", |status| status.sent == sent).await?;
    }
    ensure!(project.drains.get("tls").await?.resource_version() == version, "a drain at rest was written");
    Ok(())
}

async fn a_receiver_that_hangs_delays_no_other_and_loses_nothing(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "drain-hang").await?;
    let (hangs, takes) = (project.receiver("hangs", Mode::Hang).await?, project.receiver("takes", Mode::Take).await?);
    let (pod, lines) = (project.pod("web-a", "web").await?, numbered(0..3000));
    pod.print(&lines[..1]);
    hangs.is_asked(0).await?;
    pod.print(&lines[1..]);
    gets(|| takes.records(), &lines).await?;
    ensure!(takes.seen.lock().unwrap().bodies.iter().all(|body| body.lines().count() <= 500));
    let status = project.status("hangs", |status| status.phase.is_some()).await?;
    ensure!(status.sent == 0 && status.phase.as_deref() != Some("Active"), "{status:?}");
    hangs.set(Mode::Take);
    gets(|| hangs.records(), &lines).await?;
    project.status("hangs", |status| (status.sent, status.gaps) == (3000, 0) && status.errors > 0).await.map(drop)
}

async fn restarts_and_streams_that_end_or_stall_make_no_gap(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "drain-streams").await?;
    let (receiver, pod) = (project.receiver("a", Mode::Take).await?, project.pod("web-a", "web").await?);
    let mut wanted = Vec::new();
    let mut arrive = async |lines: &[&'static str]| {
        wanted.extend_from_slice(lines);
        gets(|| receiver.records(), &wanted).await.map(drop)
    };
    pod.print(["first"]);
    arrive(&["first"]).await?;
    pod.rotate();
    pod.print(["rotated", "rotated"]);
    arrive(&["rotated", "rotated"]).await?;
    pod.cut();
    pod.print(["cut"]);
    arrive(&["cut"]).await?;
    pod.stall();
    pod.print(["stalled"]);
    arrive(&["stalled"]).await?;
    pod.print(["last words"]);
    pod.restart().await?;
    pod.print(["restarted"]);
    arrive(&["last words", "restarted"]).await?;

    let release = project.pod("release-a", "release").await?;
    release.print(["migrated"]);
    release.exit().await?;
    arrive(&["migrated"]).await?;
    release.delete().await?;
    let is_forgotten = |positions: &String| !positions.contains("release-a");
    let status = project.status("a", |it| it.sent == 8 && it.positions.as_ref().is_some_and(is_forgotten)).await?;
    ensure!(status.gaps == 0, "{status:?}");
    arrive(&[]).await
}

async fn a_refused_line_is_announced_and_blocks_no_other(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "drain-refusal").await?;
    let (picky, closed) = (project.receiver("a", Mode::Take).await?, project.receiver("b", Mode::Answer(400)).await?);
    let pod = project.pod("web-a", "web").await?;
    pod.print(["a", "b", "poison", "c"]);
    gets(|| picky.records(), &["a", "b", "GAP", "c"]).await?;
    let status = project.status("a", |status| (status.sent, status.gaps) == (3, 1)).await?;
    ensure!(status.last_gap.as_ref().is_some_and(|gap| gap.contains("400")), "{status:?}");
    project.event("Gap").await?;
    // One that refuses everything has a fault of its own, and no line is dropped for it.
    project.fails("b", "LinesRefused").await?;
    ensure!(project.metric("failing", "b").await? == "1" && project.metric("failing", "a").await? == "0");
    closed.set(Mode::Take);
    gets(|| closed.records(), &["a", "b", "GAP", "c"]).await.map(drop)
}

async fn credentials_reach_only_their_receiver(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "drain-secrets").await?;
    let (platform, receiver) = (project.world.platform, Https::start(Mode::Answer(307)).await?);
    let metadata = json!({"name": project.name, "namespace": project.namespace});
    platform.put(&json!({"apiVersion": "shpyrd.io/v1alpha1", "kind": "App", "metadata": metadata, "spec": {}})).await?;
    let failed = |failure| anyhow::anyhow!("{failure:?}");
    let ctx = bko_apps::ops::Context::new(cluster.client(), project.name, drop).map_err(failed)?;
    let url = format!("{}/canary?key=canary", receiver.url.replace("//", "//u:canary@"));
    ensure!(project.drain("a", json!({"url": url})).await.is_err(), "the API server takes a password in a URL");
    let headers = [("X-Key".into(), "canary".into())].into();
    let new = NewDrain { url, name: Some("a".into()), headers, ..NewDrain::default() };
    let added = drains::add(&ctx, new, false).await.map_err(failed)?;
    let pod = project.pod("web-a", "web").await?;
    pod.print(["a"]);

    project.fails("a", "Redirected").await?;
    let (event, status) = (project.event("Redirected").await?, project.status("a", |_| true).await?);
    let listed = drains::list(&ctx).await.map_err(failed)?;
    let said = json!([added, listed, event, status, project.world.log()?]).to_string();
    ensure!(!said.contains("canary") && !said.contains("dTpjYW5hcnk"), "{said}");
    receiver.set(Mode::Take);
    gets(|| receiver.records(), &["a"]).await?;
    for (path, headers) in &receiver.seen.lock().unwrap().requests {
        ensure!(path == "/canary?key=canary", "a redirect was followed");
        ensure!(headers["x-key"] == "canary" && headers["authorization"] == "Basic dTpjYW5hcnk=");
    }
    let secret = format!("{}/{}", path("Secret", &project.namespace), added.headers_from.context("no Secret")?);
    let owner = platform.get(&secret).await?["metadata"]["ownerReferences"][0]["uid"].clone();
    ensure!(owner == json!(project.drains.get("a").await?.uid()), "the Secret would outlive its drain");
    drains::remove(&ctx, "a").await.map_err(failed)?;
    eventually("its series go", async || project.metric("failing", "a").await.err().map(drop).context("no")).await
}

async fn headers_come_from_a_name_in_either_form_and_another_form_fails_its_drain_alone(
    cluster: Arc<Cluster>,
) -> Result<()> {
    let project = Project::create(&cluster, "drain-forms").await?;
    let (platform, receiver) = (project.world.platform, Https::start(Mode::Take).await?);
    let metadata = |name: &str| json!({"name": name, "namespace": project.namespace});
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata("h"), "stringData": {"X-Key": "k"}});
    platform.put(&secret).await?;
    let put = async |name: &str, from: &Value| {
        let (kind, spec) = ("LogDrain", json!({"url": receiver.url, "headersFrom": from}));
        let drain = json!({"apiVersion": "shpyrd.io/v1alpha1", "kind": kind, "metadata": metadata(name), "spec": spec});
        platform.put(&drain).await
    };
    let wrong = [json!(7), json!(["h"]), json!({"X-Key": "k"}), json!({"name": "h", "namespace": "b"}), json!("../h")];
    for (at, from) in wrong.iter().enumerate() {
        put(&format!("d{at}"), from).await?;
    }
    put("text", &json!("h")).await?;
    put("object", &json!({"name": "h"})).await?;
    project.pod("web-a", "web").await?.print(["a"]);

    gets(|| receiver.records(), &["a", "a"]).await?;
    ensure!(receiver.seen.lock().unwrap().requests.iter().all(|(_, headers)| headers["x-key"] == "k"));
    for name in ["text", "object"] {
        let status = project.status(name, |status| status.sent == 1).await?;
        let endpoint = status.endpoint.context("no endpoint")?;
        ensure!(status.credentials_secret.as_deref() == Some("h") && endpoint.starts_with("https://"), "{endpoint}");
    }
    for (at, from) in wrong.iter().enumerate() {
        let message = project.fails(&format!("d{at}"), "Invalid").await?;
        ensure!(message.starts_with("headersFrom: expected the name of a Secret"), "{from}: {message}");
    }
    Ok(())
}

/// The forwarder may reach the test's address, and so not its loopback.
async fn an_address_that_is_not_allowed_is_not_dialled(cluster: Arc<Cluster>) -> Result<()> {
    let (project, listener) =
        (Project::create(&cluster, "drain-guard").await?, TcpListener::bind("127.0.0.1:0").await?);
    let (port, allowed) = (listener.local_addr()?.port(), project.receiver("allowed", Mode::Take).await?);
    let hosts = ["https://127.0.0.1", "https://localhost", "https://[::ffff:127.0.0.1]", "syslog://127.0.0.1"];
    for (at, host) in hosts.iter().enumerate() {
        project.drain(&format!("d{at}"), json!({"url": format!("{host}:{port}")})).await?;
    }
    let pod = project.pod("web-a", "web").await?;
    pod.print(["a"]);
    gets(|| allowed.records(), &["a"]).await?;
    for (at, host) in hosts.iter().enumerate() {
        let message = project.fails(&format!("d{at}"), "AddressRefused").await.context(*host)?;
        ensure!(message.contains("apps.drains.allowedNetworks"), "{message}");
    }
    ensure!(listener.accept().now_or_never().is_none(), "it was dialled");
    Ok(())
}

async fn a_project_of_an_earlier_release_is_told_what_to_run(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::with(&cluster, "drain-old", |object| object["metadata"]["name"] != FORWARDER).await?;
    let (receiver, pod) = (project.receiver("a", Mode::Take).await?, project.pod("web-a", "web").await?);
    pod.print(["meanwhile"]);
    ensure!(project.fails("a", "NoAccess").await?.contains("bko-install app create drain-old"));
    for object in project::forwarder_access(project.name) {
        project.world.platform.put(&object).await?;
    }
    gets(|| receiver.records(), &["meanwhile"]).await.map(drop)
}

async fn a_killed_forwarder_loses_nothing_and_announces_what_the_node_has_lost(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "drain-kill").await?;
    let (receiver, mut pods) = (project.receiver("a", Mode::Take).await?, Vec::new());
    for name in ["steady", "crashes", "loops", "rotates", "goes"] {
        pods.push(project.pod(name, name).await?);
    }
    pods.iter().for_each(|pod| pod.print(["stored"]));
    let [steady, crashes, loops, rotates, goes] = &pods[..] else { unreachable!() };
    project.status("a", |status| status.sent == 5).await?;
    let asked = receiver.seen.lock().unwrap().requests.len();
    receiver.set(Mode::Hang);
    steady.print(["under way"]);
    receiver.is_asked(asked).await?;
    project.world.forwarder.kill()?;

    pods.iter().for_each(|pod| pod.print(["meanwhile"]));
    rotates.rotate();
    for pod in [crashes, loops, loops] {
        pod.restart().await?;
    }
    goes.delete().await?;
    pods.iter().for_each(|pod| pod.print(["later"]));
    receiver.set(Mode::Take);
    project.world.forwarder.start_again()?;
    for (pod, wanted) in [
        ("steady", &["stored", "under way", "meanwhile", "later"][..]),
        ("crashes", &["stored", "meanwhile", "later"]),
        ("loops", &["stored", "GAP", "later"]),
        ("rotates", &["stored", "GAP", "later"]),
        ("goes", &["stored", "GAP"]),
    ] {
        let of_pod = || Ok(receiver.records()?.into_iter().filter(|record: &Value| record["pod"] == pod).collect());
        gets(of_pod, wanted).await.context(pod)?;
    }
    project.status("a", |status| (status.sent, status.gaps) == (12, 3)).await.map(drop)
}
