//! Identities of CI providers against a real API server.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};

use anyhow::{Context, ensure};
use bko_farm_core::api::BuildProject;
use bko_farm_core::key::Project;
use bko_farm_core::tenancy::{OWNER_ID, REPOSITORY_ID};
use bko_testkit::Cluster;
use bko_testkit::issuer::{Issuer, Key};
use bko_testkit::server::{self, KEY, Server};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Service};
use kube::api::PostParams;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::farm::lifecycle::{told, until_told};
use crate::farm::routes::{Farm, farm};
use crate::farm::waiting::{until_object, until_true};

struct Jobs {
    issuer: Issuer,
    key: Key,
}

impl Jobs {
    async fn new() -> Self {
        let key = Key::curve("k1", "ES256");
        Self { issuer: Issuer::start(&[&key]).await, key }
    }

    fn token(&self, claims: &Value) -> String {
        self.key.token(&self.issuer.claims(claims))
    }

    fn pull(&self, number: u32) -> String {
        self.token(&json!({"ref": format!("refs/pull/{number}/merge"), "event_name": "pull_request"}))
    }

    /// A server that knows the issuer's keys.
    async fn server(&self, cluster: &Cluster, flags: &[&str]) -> anyhow::Result<Server> {
        self.server_with(cluster, flags, &[]).await
    }

    async fn server_with(&self, cluster: &Cluster, flags: &[&str], env: &[(&str, &str)]) -> anyhow::Result<Server> {
        let providers = json!([self.issuer.provider("github")]).to_string();
        let everybody = ("BUILDKIT_OPERATOR_OIDC_REPO_ALLOWLIST", "*");
        let env = [&[("BUILDKIT_OPERATOR_OIDC_PROVIDERS", providers.as_str()), everybody], env].concat();
        let server = Server::with(cluster, flags, &env).await?;
        let probe = json!({"key": "p0000000000000000", "buildId": "0123456789abcdef"});
        let token = self.token(&json!({}));
        let knows = async || Ok(server.post_as(Some(&token), "/complete", &probe).await?.0 != 503);
        until_true("the server knows the issuer's keys", knows).await?;
        Ok(server)
    }
}

pub(crate) async fn two_pull_requests_of_one_repository_get_two_daemons(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "pulls").await?;
    let jobs = Jobs::new().await;
    let server = jobs.server(&cluster, &farm.flags(&["--fork-idle-seconds=3", "--cache-volume-gi=7"])).await?;
    let body = json!({"repo": "github.com/victim/secret", "arch": "amd64"});
    let route = async |token: String| -> anyhow::Result<Value> {
        let (status, answer) = server.post_as(Some(&token), "/route", &body).await?;
        ensure!(status == 200, "{status} {answer}");
        Ok(answer)
    };
    let canonical = route(jobs.token(&json!({}))).await?;
    ensure!(canonical["key"] == KEY, "{canonical}");
    let (seven, eight) = (route(jobs.pull(7)).await?, route(jobs.pull(8)).await?);
    ensure!(seven["key"] == format!("fork7-{KEY}") && eight["key"] == format!("fork8-{KEY}"), "{seven} {eight}");
    ensure!(route(jobs.pull(7)).await?["endpoint"] == seven["endpoint"], "one pull request has one daemon");

    // All that is true of a fork is true of these.
    let mut names = server::names::<StatefulSet>(&cluster, &farm.namespace).await?;
    names.sort();
    let want = [format!("buildkitd-fork7-{KEY}"), format!("buildkitd-fork8-{KEY}"), format!("buildkitd-{KEY}")];
    ensure!(names == want, "{names:?}");
    ensure!(server::names::<Service>(&cluster, &farm.namespace).await?.len() == 3);
    let sets = kube::Api::<StatefulSet>::namespaced(cluster.client(), &farm.namespace);
    let set = serde_json::to_value(sets.get(&want[0]).await?)?;
    let labels = &set["spec"]["template"]["metadata"]["labels"];
    ensure!(labels["buildkit-operator.socialgouv.github.io/untrusted"] == "true", "{labels}");
    ensure!(set["spec"]["persistentVolumeClaimRetentionPolicy"]["whenDeleted"] == "Delete", "{set}");
    let projects = kube::Api::<BuildProject>::namespaced(cluster.client(), &farm.namespace);
    let project = projects.get(&format!("fork7-{KEY}")).await?;
    ensure!(project.spec.repo == "github.com/acme/shop" && project.spec.idle_timeout_sec == 3, "{:?}", project.spec);
    ensure!(project.spec.cache_volume_gi == 7, "a fork is as large as what it is forked from");

    // Each ends its own, and only its own; then both are reaped with their caches.
    let complete = async |token: &str, answer: &Value| -> anyhow::Result<u16> {
        let body = json!({"key": answer["key"], "buildId": answer["buildId"]});
        Ok(server.post_as(Some(token), "/complete", &body).await?.0)
    };
    ensure!(complete(&jobs.pull(8), &seven).await? == 403);
    ensure!(complete(&jobs.pull(8), &canonical).await? == 403);
    ensure!(complete(&jobs.pull(8), &eight).await? == 204);
    let eight = format!("fork8-{KEY}");
    until_object(projects, &eight, "reaped", |project| project.is_none()).await?;
    let claims = async || server::names::<PersistentVolumeClaim>(&cluster, &farm.namespace).await;
    until_true("its cache goes", async || Ok(claims().await?.len() <= 2)).await?;
    let status = server::status(&cluster, &farm.namespace, &format!("fork7-{KEY}")).await.context("no fork of 7")?;
    ensure!(status.inflight.len() == 2, "the other pull request's builds go on: {status:?}");
    Ok(())
}

/// A proxy that knows CONNECT alone; says where it was asked to.
async fn proxy(asked: Arc<Mutex<Vec<String>>>) -> anyhow::Result<SocketAddr> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let asked = asked.clone();
            tokio::spawn(async move {
                let mut head = Vec::new();
                while !head.ends_with(b"\r\n\r\n") {
                    head.push(client.read_u8().await?);
                }
                let head = String::from_utf8_lossy(&head);
                let target = head.split(' ').nth(1).unwrap_or_default().to_owned();
                let mut server = TcpStream::connect(&target).await?;
                asked.lock().unwrap().push(target);
                client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
                tokio::io::copy_bidirectional(&mut client, &mut server).await
            });
        }
    });
    Ok(address)
}

pub(crate) async fn keys_are_fetched_through_the_proxy_but_for_what_is_excepted(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let farm = farm(&cluster, "proxied").await?;
    for (except, through) in [("", true), ("127.0.0.0/8,localhost", false)] {
        let jobs = Jobs::new().await;
        let asked = Arc::<Mutex<Vec<String>>>::default();
        let address = format!("http://{}", proxy(asked.clone()).await?);
        let env = [("HTTPS_PROXY", address.as_str()), ("NO_PROXY", except)];
        let server = jobs.server_with(&cluster, &farm.flags(&[]), &env).await?;
        let (status, answer) =
            server.post_as(Some(&jobs.token(&json!({}))), "/prewarm", &json!({"arch": "amd64"})).await?;
        ensure!(status == 202, "{status} {answer}");
        let asked = asked.lock().unwrap().clone();
        let asks = |target: &String| jobs.issuer.url.starts_with(&format!("https://{target}/"));
        ensure!(asked.iter().any(asks) == through, "{asked:?} {}", jobs.issuer.url);
    }
    Ok(())
}

pub(crate) async fn a_job_ends_its_own_builds_on_every_replica(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "jobs").await?;
    let jobs = Jobs::new().await;
    let one = jobs.server(&cluster, &farm.flags(&[])).await?;
    let two = jobs.server(&cluster, &farm.flags(&[])).await?;
    let (own, other) = (jobs.token(&json!({})), jobs.token(&json!({"repository": "acme/other"})));
    let (status, answer) = one.post_as(Some(&own), "/route", &json!({"arch": "amd64"})).await?;
    ensure!(status == 200, "{answer}");
    let body = json!({"key": answer["key"], "buildId": answer["buildId"]});
    // The other replica has not made the project: it must not take it for unknown.
    ensure!(two.post_as(Some(&other), "/complete", &body).await?.0 == 403);
    ensure!(server::status(&cluster, &farm.namespace, KEY).await.context("no project")?.inflight.len() == 1);
    ensure!(two.post_as(Some(&own), "/complete", &body).await?.0 == 204);
    ensure!(server::status(&cluster, &farm.namespace, KEY).await.context("no project")?.inflight.is_empty());
    Ok(())
}

pub(crate) async fn a_rotated_token_is_accepted_without_a_restart(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "rotate").await?;
    let folder = tempfile::tempdir()?;
    let write = |name: &str, text: &str| std::fs::write(folder.path().join(name), text);
    write("token", "one\n")?;
    let path = folder.path().display().to_string();
    // Any variable keeps the server from being started as open.
    let env = [("BUILDKIT_OPERATOR_ADMIN_TOKEN", "root-tok")];
    let server = Server::with(&cluster, &farm.flags(&["--auth-token-dir", &path]), &env).await?;
    let accepted = async |token: &str| -> anyhow::Result<bool> {
        let body = json!({"repo": "acme/rotate", "arch": "amd64"});
        match server.post_as(Some(token), "/prewarm", &body).await?.0 {
            202 => Ok(true),
            401 => Ok(false),
            other => anyhow::bail!("{other}"),
        }
    };
    ensure!(accepted("one").await? && !accepted("two").await?);
    write("previous", "one")?;
    write("token", "two")?;
    until_true("the new token is accepted", async || accepted("two").await).await?;
    ensure!(accepted("one").await?, "the previous one is accepted too");
    Ok(())
}

fn projects(cluster: &Cluster, farm: &Farm) -> kube::Api<BuildProject> {
    kube::Api::namespaced(cluster.client(), &farm.namespace)
}

/// A project that somebody else has made; returns when the server knows it.
async fn made(cluster: &Cluster, farm: &Farm, server: &Server, key: &str, fields: Value) -> anyhow::Result<()> {
    let mut spec = json!({"key": key, "arch": "amd64", "resources": {}, "tier": "warm"});
    spec.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    let project: BuildProject = serde_json::from_value(json!({
        "apiVersion": "buildkit-operator.socialgouv.github.io/v1alpha1", "kind": "BuildProject",
        "metadata": {"name": key}, "spec": spec,
    }))?;
    projects(cluster, farm).create(&PostParams::default(), &project).await?;
    until_true("the server knows it", async || Ok(server.get(&format!("/projects/{key}")).await?.0 == 200)).await
}

pub(crate) async fn a_key_that_is_anothers_is_refused_and_told_beside_its_project(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let farm = farm(&cluster, "contest").await?;
    let server = Server::start(&cluster, &farm.flags(&[])).await?;
    made(&cluster, &farm, &server, KEY, json!({"repo": "github.com/victim/payments", "target": "release"})).await?;
    for (path, untrusted) in [("/route", false), ("/prewarm", false), ("/route", true), ("/prewarm", true)] {
        let body = json!({"repo": server::REPO, "arch": "amd64", "untrusted": untrusted});
        let (status, answer) = server.post(path, &body).await?;
        let told = answer.to_string().contains(&format!("the key {KEY} belongs to another project"));
        ensure!(status == 409 && told, "{path} {untrusted}: {status} {answer}");
    }
    let told_once = until_told(&cluster, &farm, "KeyContested").await?;
    ensure!(told_once["KeyContested"] == 1, "{told_once:?}");
    let series = "buildkit_operator_denied_total{reason=\"contested\"}";
    ensure!((server.metric(series).await? - 4.0).abs() < 0.1);
    let there = projects(&cluster, &farm).get(KEY).await?;
    ensure!(there.spec.repo == "github.com/victim/payments" && there.status_or_default().inflight.is_empty());
    ensure!(server::names::<BuildProject>(&cluster, &farm.namespace).await? == [KEY]);

    // What a predecessor has made is taken as it is, however it spelled and whatever it left out.
    for (name, fields) in [
        ("", json!({"repo": "github.com/acme/adopted0", "target": "default"})),
        ("", json!({"repo": "https://GitHub.com/Acme/adopted1.git"})),
        ("web", json!({"repo": "github.com/acme/adopted2", "target": "default"})),
        ("", json!({"target": "default"})),
    ] {
        let repo = fields["repo"].as_str().unwrap_or("github.com/acme/adopted3").to_owned();
        let key = Project::new(&repo, name, "", "amd64", false)?.key().to_string();
        made(&cluster, &farm, &server, &key, fields).await?;
        let body = json!({"repo": repo, "name": name, "arch": "amd64"});
        let (status, answer) = server.post("/prewarm", &body).await?;
        ensure!(status == 202 && answer["key"] == key, "{body}: {status} {answer}");
    }
    ensure!(told(&cluster, &farm).await?["KeyContested"] == 1);
    Ok(())
}

pub(crate) async fn a_repository_is_known_by_its_ids_and_anothers_needs_the_printed_command(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let farm = farm(&cluster, "ids").await?;
    let jobs = Jobs::new().await;
    let env = [("BUILDKIT_OPERATOR_ADMIN_TOKEN", "root-tok")];
    let (one, two) = (
        jobs.server_with(&cluster, &farm.flags(&[]), &env).await?,
        jobs.server_with(&cluster, &farm.flags(&[]), &env).await?,
    );
    let api = projects(&cluster, &farm);
    let pins = async |key: &str| -> anyhow::Result<(Option<String>, Option<String>)> {
        let annotations = api.get(key).await?.metadata.annotations.unwrap_or_default();
        Ok((annotations.get(REPOSITORY_ID).cloned(), annotations.get(OWNER_ID).cloned()))
    };
    let some = |repository: &str, owner: &str| (Some(repository.to_owned()), Some(owner.to_owned()));
    let ids = |repository: &str, owner: &str| json!({"repository_id": repository, "repository_owner_id": owner});
    let ask = async |server: &Server, claims: &Value| {
        server.post_as(Some(&jobs.token(claims)), "/prewarm", &json!({"arch": "amd64"})).await
    };
    let pull = |claims: Value| {
        let mut all = json!({"ref": "refs/pull/7/merge", "event_name": "pull_request"});
        all.as_object_mut().unwrap().extend(claims.as_object().unwrap().clone());
        all
    };

    // One that is there is pinned by the first token that has ids, and by no pull request's.
    ensure!(ask(&one, &json!({})).await?.0 == 202 && pins(KEY).await? == (None, None));
    ensure!(ask(&one, &pull(ids("74", "65"))).await?.0 == 202 && pins(KEY).await? == (None, None));
    ensure!(pins(&format!("fork7-{KEY}")).await? == some("74", "65"), "a fork is its own");
    ensure!(ask(&one, &ids("74", "65")).await?.0 == 202 && pins(KEY).await? == some("74", "65"));
    // A new one begins with them.
    let other = json!({"repository": "acme/other", "repository_id": "5", "repository_owner_id": "65"});
    let (status, answer) = ask(&one, &other).await?;
    ensure!(status == 202 && pins(answer["key"].as_str().unwrap_or_default()).await? == some("5", "65"), "{answer}");

    // On every replica, whatever it has seen.
    let command = format!("bko-install accept {KEY} --namespace {}", farm.namespace);
    for server in [&one, &two] {
        for claims in [ids("99", "65"), ids("74", "12"), pull(ids("99", "12"))] {
            let (status, answer) = ask(server, &claims).await?;
            ensure!(status == 403 && answer.to_string().contains(&command), "{claims}: {status} {answer}");
        }
        ensure!(ask(server, &ids("74", "65")).await?.0 == 202 && ask(server, &json!({})).await?.0 == 202);
    }
    until_told(&cluster, &farm, "RepositoryChanged").await?;
    ensure!(pins(KEY).await? == some("74", "65"));

    // The command, as it would be run.
    for was_pinned in [true, false] {
        let mut accept = tokio::process::Command::new(bko_testkit::executable::executable()?);
        accept.args(command.split(' ').skip(1)).arg("--json").env_clear().env("KUBECONFIG", cluster.kubeconfig());
        let output = bko_testkit::in_time("accept", accept.kill_on_drop(true).output()).await??;
        let printed = serde_json::from_slice::<Value>(&output.stdout).ok();
        ensure!(printed == Some(json!({"key": KEY, "pinned": was_pinned})), "{output:?}");
    }
    until_true("it is accepted", async || Ok(ask(&two, &ids("99", "65")).await?.0 == 202)).await?;
    ensure!(pins(KEY).await? == some("99", "65"));
    until_true("the other is refused", async || Ok(ask(&one, &ids("74", "65")).await?.0 == 403)).await?;
    Ok(())
}

pub(crate) async fn a_repository_has_so_many_projects_however_many_are_asked_for_at_once(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let farm = farm(&cluster, "bound").await?;
    let server = Server::start(&cluster, &farm.flags(&["--max-projects-per-repository=5"])).await?;
    let ask = |n: usize, untrusted: bool| {
        let body = json!({"repo": server::REPO, "target": format!("t{n}"), "arch": "amd64", "untrusted": untrusted});
        let server = &server;
        async move { anyhow::Ok((n, server.post("/prewarm", &body).await?)) }
    };
    let answers = futures::future::try_join_all((0..30).map(|n| ask(n, false))).await?;
    let made: Vec<_> = answers.iter().filter(|(_, (status, _))| *status == 202).map(|(n, _)| *n).collect();
    let told = |answer: &Value| answer.to_string().contains("projects.maxPerRepository");
    ensure!(made.len() == 5, "{answers:?}");
    ensure!(
        answers.iter().all(|(_, (status, answer))| *status == 202 || (*status == 403 && told(answer))),
        "{answers:?}"
    );
    ensure!(server::names::<BuildProject>(&cluster, &farm.namespace).await?.len() == 5);
    ensure!(ask(made[0], false).await?.1.0 == 202, "what is there is had");
    // Forks are bounded apart: those of what is there, and one of what is not.
    for n in &made[..4] {
        ensure!(ask(*n, true).await?.1.0 == 202);
    }
    let strangers = futures::future::try_join_all((100..110).map(|n| ask(n, true))).await?;
    let statuses: Vec<_> = strangers.iter().map(|(_, (status, _))| *status).collect();
    ensure!(statuses.iter().filter(|status| **status == 202).count() == 1, "{statuses:?}");
    ensure!(statuses.iter().all(|status| [202, 429].contains(status)), "{statuses:?}");
    ensure!(server::names::<BuildProject>(&cluster, &farm.namespace).await?.len() == 10);
    let other = json!({"repo": "github.com/acme/other", "arch": "amd64"});
    ensure!(server.post("/prewarm", &other).await?.0 == 202, "another repository");
    Ok(())
}
