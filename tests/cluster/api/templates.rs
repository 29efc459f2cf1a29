//! A repository at Gitea as the catalogue: on the command line, on pages, and in a deploy.

use std::sync::Arc;

use anyhow::{Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use bko_apps_core::config::{CONFIG_KEY, CONFIG_MAP, NAMESPACE};
use bko_testkit::gitea::{Gitea, USER};
use bko_testkit::{Cluster, ROOT, Test, test};
use serde_json::{Value, json};

use bko_testkit::api::actors::{Terminal, mentions};
use bko_testkit::api::console::Console;
use bko_testkit::apps::project::{Project, text};

const NAME: &str = "templated";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    // It edits the settings of apps, which other tests read.
    vec![test!(a_template_is_listed_reviewed_and_deployed_with_the_rights_of_its_deployer).serial()]
}

/// Makes a public repository with one template, and returns its URL.
async fn publish(image: &str) -> Result<String> {
    let gitea = Gitea::shared();
    let (_, made) = gitea.api("POST", "user/repos", json!({"name": NAME, "auto_init": true})).await?;
    let template = format!(
        "# slogan: A <b>bold</b> \u{202e}blog\n# port: 8080\nservices:\n  blog:\n    image: {image}\n    \
         environment:\n      - SERVICE_URL_BLOG_8080\n      - KEY=${{LICENCE:?}}\n      - HELLO=${{GREETING}}\n"
    );
    let path = format!("repos/{USER}/{NAME}/contents/templates/compose/blog.yaml");
    let (status, answer) = gitea.api("POST", &path, json!({"content": BASE64_STANDARD.encode(template)})).await?;
    ensure!(status == 201, "{path} gives {status}: {answer}");
    Ok(text(&made["html_url"]).to_owned())
}

async fn a_template_is_listed_reviewed_and_deployed_with_the_rights_of_its_deployer(
    cluster: Arc<Cluster>,
) -> Result<()> {
    let (console, project) = (Console::start(&cluster, NAME).await?, Project::named(&cluster, NAME).await?);
    let (platform, image) = (console.installation.platform, project.image("1").await?);
    let path = format!("/api/v1/namespaces/{NAMESPACE}/configmaps/{CONFIG_MAP}");
    let before = platform.get(&path).await?["data"][CONFIG_KEY].take();
    let mut settings: Value = serde_json::from_str(text(&before))?;
    settings["catalogue"] = json!({"repository": publish(&image).await?, "forge": "gitea"});
    platform.send("PATCH", &path, &json!({"data": {CONFIG_KEY: settings.to_string()}})).await?;
    let outcome = Box::pin(use_catalogue(&cluster, &console, &project, &image)).await;
    platform.send("PATCH", &path, &json!({"data": {CONFIG_KEY: before}})).await?;
    console.explained(outcome)
}

async fn use_catalogue(cluster: &Cluster, console: &Console, project: &Project, image: &str) -> Result<()> {
    let (terminal, kubeconfig) = (Terminal(NAME), cluster.kubeconfig().display().to_string());
    let run =
        async |code: i32, words: &str| terminal.exits(code, &format!("app {words} --kubeconfig {kubeconfig}")).await;
    mentions(&run(0, "templates BOLD").await?, &["blog", "A <b>bold</b> \u{fffd}blog"])?;
    ensure!(run(0, "templates wiki --json").await?.trim() == "[]", "another word finds the template");
    mentions(&run(7, "init --template blogg").await?, &["did you mean \"blog\""])?;
    mentions(&run(0, "init --template blog").await?, &[image, "config set LICENCE="])?;
    mentions(&std::fs::read_to_string(format!("{ROOT}/home/{NAME}/shpyrd.yaml"))?, &[NAME, image])?;

    console.admin.send("POST /api/projects?wait=true", json!({"name": NAME})).await?;
    let dana = console.person("dana").await?;
    console.grant("dana", "developer", NAME).await?;
    let list = dana.call("GET /ui/apps/-/templates?q=blog", Value::Null).await?;
    mentions(&list.body, &["template=blog", "&lt;b&gt;bold"])?;
    let review = dana.call(&format!("GET /ui/apps/{NAME}/stack?template=blog"), Value::Null).await?;
    mentions(&review.body, &[image, "templated.apps.example", "var-LICENCE", "var-GREETING"])?;

    let app = format!("/api/projects/{NAME}");
    let deploy = format!("POST {app}/stack");
    let variables = json!({"LICENCE": "canary-config-var"});
    dana.refused(&deploy, json!({"template": "blog", "digest": "other", "variables": variables}), (412, "Outdated"))
        .await?;

    // A developer may not publish a site of an internal app, in whichever way the settings arrive.
    let internal = json!({"settings": {"exposure": "internal", "processes": {"web": {"image": image}}}});
    console.admin.send(&format!("POST {app}/deploy"), internal).await?;
    let service = |name: &str| json!({"image": image, "environment": [format!("SERVICE_URL_{name}_8080")]});
    let compose = json!({"services": {"shop": service("SHOP"), "admin": service("ADMIN")}}).to_string();
    dana.refused(&deploy, json!({"compose": compose, "variables": variables}), (403, "Forbidden")).await?;
    ensure!(dana.get(&format!("{app}/secrets")).await?["names"] == json!([]), "a refused deploy has set a config var");

    let digest = dana.get(&format!("{app}/templates/blog")).await?["digest"].take();
    dana.send(&deploy, json!({"template": "blog", "digest": digest, "variables": variables})).await?;
    let spec = project.get("App", NAME).await?["spec"].take();
    ensure!(spec["exposure"] == "internal" && spec["config"]["LICENCE"].is_object(), "{spec}");
    mentions(&dana.get(&format!("{app}/secrets")).await?.to_string(), &["LICENCE"])
}
