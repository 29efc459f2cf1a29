//! Sites and public ports: a developer cannot open what an admin has closed, or has not granted.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::{Cluster, Test, test};
use serde_json::json;

use bko_testkit::api::actors::{Terminal, mentions};
use bko_testkit::api::console::Console;
use bko_testkit::apps::project::Project;

const PATH: &str = "/api/projects/broker";
const FORBIDDEN: (u16, &str) = (403, "Forbidden");

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(only_an_admin_opens_a_site_or_a_port)]
}

async fn only_an_admin_opens_a_site_or_a_port(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "entrances").await?;
    let (project, _) = console.project(&cluster, "broker").await?;
    console.explained(open(&cluster, console, &project).await)
}

async fn open(cluster: &Cluster, console: &Console, project: &Project) -> Result<()> {
    let (developer, image) = (console.person("dana").await?, project.image("1").await?);
    console.grant("dana", "developer", "broker").await?;
    let (deploy, grant) = (format!("POST {PATH}/deploy"), format!("POST {PATH}/ports/grant"));
    let web = json!({"sites": {"admin": {"port": 9001}}, "publicPorts": [{"port": 1883}]});
    let body = json!({"image": image, "settings": {"processes": {"web": web}}});
    console.admin.send(&format!("PUT {PATH}/exposure"), json!({"exposure": "internal"})).await?;
    mentions(&developer.refused(&deploy, body.clone(), FORBIDDEN).await?, &["sites.admin", "only an admin"])?;
    console.admin.change(project, "POST deploy", body).await?;

    let run = async |code, words: &str| {
        let words = format!("app {words} --kubeconfig {}", cluster.kubeconfig().display());
        Terminal("entrances").exits(code, &words).await
    };
    mentions(&run(0, "info -a broker").await?, &["admin: ", "app grant-port 1883 --app broker"])?;
    developer.refused(&grant, json!({"port": "1883"}), FORBIDDEN).await?;
    let granted = console.admin.send(&grant, json!({"port": "1883"})).await?;
    ensure!(granted == json!({"ports": ["1883"]}), "{granted}");
    project.until("Service", "tcp--web", "/spec/ports/0/port", json!(1883)).await?;

    // A repair of the project, which is also a step of a restore, keeps the grant.
    run(0, "create broker").await?;
    run(0, "create rival-broker --no-wait").await?;
    let rival = "POST /api/projects/rival-broker/ports/grant";
    let refusal = console.admin.refused(rival, json!({"port": "1883"}), (409, "Refused")).await?;
    mentions(&refusal, &["granted to the app broker"])?;
    mentions(&run(2, "grant-port 6443 -a broker").await?, &["reserved for the API server"])?;

    mentions(&run(0, "revoke-port 1883 -a broker").await?, &["Ports granted to broker: none"])?;
    let waiting = "it is not granted: ask an administrator to run `bko-install app grant-port 1883 --app broker`";
    project.until("App", "broker", "/status/ports/0/message", json!(waiting)).await?;
    ensure!(project.get("Service", "tcp--web").await.is_err(), "the port is still open");
    Ok(())
}
