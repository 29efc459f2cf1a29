//! The verbs `app domains` and `app maintenance`, by somebody who has nothing but the Role `bko-developer`.

use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::config::{CONFIG_MAP, NAMESPACE};
use bko_apps_core::edge::{self, provided};
use bko_testkit::pebble::Dns;
use bko_testkit::{Cluster, Test, test};
use serde_json::{Value, json};

use crate::apps::developer::Developer;
use crate::apps::edge::{ADDRESS, DOMAIN, Edge};
use bko_testkit::apps::project::text;

const HOST: &str = "www.typed.example";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(a_developer_adds_hosts_and_certificates_behind_the_edge).serial(),
        test!(what_needs_the_edge_is_refused_without_it).variant(),
    ]
}

async fn result(developer: &Developer, words: &str) -> Result<Value> {
    Ok(serde_json::from_str(&developer.app(&format!("{words} --json")).await?)?)
}

/// Runs a verb that must end with this code, and with these words in its error or hint.
async fn fails(developer: &Developer, words: &str, code: i32, part: &str) -> Result<()> {
    let output = tokio::process::Command::from(developer.command(&format!("{words} --json"))?).output().await?;
    let said: Value = serde_json::from_slice(&output.stdout).with_context(|| format!("{words}: {output:?}"))?;
    let is_told = [&said["message"], &said["hint"]].into_iter().any(|line| text(line).contains(part));
    ensure!(output.status.code() == Some(code) && is_told, "{words}: {said}");
    Ok(())
}

async fn spec(developer: &Developer) -> Result<Value> {
    Ok(developer.project.get("App", &developer.project.name).await?["spec"].take())
}

async fn what_needs_the_edge_is_refused_without_it(cluster: Arc<Cluster>) -> Result<()> {
    let developer = Developer::of(&cluster, "edgeless").await?;
    let before = spec(&developer).await?;
    for (words, part) in [
        ("domains add https://a.example/", "as in a.example"),
        ("domains add a.example *.a.example", "is a wildcard"),
        ("domains add a.example", "apps.routing.mode"),
        ("domains add a.example --issuer acme", "needs the platform's edge"),
        ("domains remove a.example", "is not a custom domain"),
        ("maintenance on", "needs the platform's edge"),
    ] {
        fails(&developer, words, 2, part).await?;
    }
    ensure!(result(&developer, "domains list").await? == json!([]));
    ensure!(result(&developer, "maintenance off").await? == json!({"app": "edgeless", "maintenance": false}));
    ensure!(spec(&developer).await? == before);
    Ok(())
}

async fn a_developer_adds_hosts_and_certificates_behind_the_edge(cluster: Arc<Cluster>) -> Result<()> {
    let (dns, folder) = (Dns::start(Ipv4Addr::LOCALHOST.into())?, tempfile::tempdir()?);
    dns.set_default_address(&ADDRESS.to_string()).await?;
    dns.set_alias(HOST, &format!("typed.{DOMAIN}")).await?;
    let test = async |edge: &Edge| {
        let (owner, rival) = (Developer::of(&cluster, "typed").await?, Developer::of(&cluster, "typed-rival").await?);
        let metadata = json!({"name": CONFIG_MAP, "namespace": NAMESPACE});
        let data = json!({"config.json": json!(edge.config).to_string()});
        edge.platform
            .put(&json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}))
            .await?;
        let steps = async {
            tokio::try_join!(Box::pin(deploy(&owner, "")), Box::pin(deploy(&rival, "")))?;
            Box::pin(hosts(&owner, &rival)).await?;
            Box::pin(own_certificates(&owner, folder.path())).await?;
            Box::pin(a_later_deploy(edge, &owner, folder.path())).await
        };
        let outcome = steps.await;
        edge.platform.publish_config().await?;
        outcome
    };
    Edge::run(&cluster, &dns, json!({}), test).await
}

async fn deploy(developer: &Developer, flags: &str) -> Result<Value> {
    let report = result(developer, &format!("deploy --image {}{flags}", developer.project.image("1").await?)).await?;
    ensure!(report["url"] == format!("https://{}.{DOMAIN}", developer.project.name), "{report}");
    ensure!(["ready", "wildcard"].contains(&text(&report["domains"][0]["certificate"])), "{report}");
    Ok(report)
}

async fn hosts(owner: &Developer, rival: &Developer) -> Result<()> {
    let added = result(owner, "domains add WWW.Typed.example. --wait --timeout 1m").await?;
    ensure!(added[0]["host"] == HOST && added[0]["served"] == true && added[0]["certificate"] == "ready", "{added}");

    fails(rival, &format!("domains add free.typed.example {HOST}"), 5, "belongs to another project").await?;
    ensure!(spec(rival).await?["domains"].is_null());

    let printed = rival.app("domains add new.typed.example").await?;
    ensure!(printed.contains("CNAME") && printed.contains(&format!("typed-rival.{DOMAIN}")), "{printed}");
    let info = rival.app("info").await?;
    ensure!(info.contains("new.typed.example: "), "{info}");
    fails(rival, "domains add new.typed.example --wait --timeout 1ms", 4, "not served with a certificate").await
}

/// Writes a certificate for a host and its key, and returns the flags that name them.
fn pair(folder: &Path, host: &str, last_year: i32) -> Result<[String; 2]> {
    let (key, mut params) = (rcgen::KeyPair::generate()?, rcgen::CertificateParams::new([host.to_owned()])?);
    params.not_after = rcgen::date_time_ymd(last_year, 1, 1);
    let [chain_file, key_file] = ["crt", "key"].map(|ending| folder.join(format!("{last_year}.{ending}")));
    std::fs::write(&chain_file, params.self_signed(&key)?.pem())?;
    std::fs::write(&key_file, key.serialize_pem())?;
    Ok([format!("--certificate {}", chain_file.display()), format!("--key {}", key_file.display())])
}

async fn own_certificates(owner: &Developer, folder: &Path) -> Result<()> {
    let (first, second, foreign) =
        (pair(folder, HOST, 2090)?, pair(folder, HOST, 2091)?, pair(folder, "a.example", 2092)?);
    fails(owner, &format!("domains add {HOST} {} {}", first[0], second[1]), 2, "key").await?;
    fails(owner, &format!("domains add {HOST} {}", foreign.join(" ")), 2, HOST).await?;
    ensure!(owner.project.get("Secret", &edge::certificate_name("typed", HOST)).await.is_err());
    for (flags, year) in [(first, "2090"), (second, "2091")] {
        let added = result(owner, &format!("domains add {HOST} {}", flags.join(" "))).await?;
        ensure!(text(&added[0]["notAfter"]).starts_with(year), "{added}");
    }
    Ok(())
}

async fn a_later_deploy(edge: &Edge, owner: &Developer, folder: &Path) -> Result<()> {
    let (file, before) = (folder.join("shpyrd.yaml"), spec(owner).await?);
    std::fs::write(&file, "env: {A: a}")?;
    ensure!(result(owner, "maintenance on").await?["maintenance"] == true);
    ensure!(deploy(owner, &format!(" --file {}", file.display())).await?["maintenance"] == true);
    let ingress = edge.serves(&owner.project, &[HOST]).await?;
    ensure!(ingress["metadata"]["annotations"].to_string().contains(provided::MAINTENANCE), "{ingress}");
    ensure!(spec(owner).await?["tls"] == before["tls"]);

    ensure!(result(owner, &format!("domains remove {HOST}")).await?["removed"] == json!([HOST]));
    edge.serves(&owner.project, &[]).await?;
    let secret = owner.project.get("Secret", &edge::certificate_name("typed", HOST)).await?;
    ensure!(text(&secret["data"]["tls.key"]).is_empty() && spec(owner).await?["tls"].is_null());
    Ok(())
}
