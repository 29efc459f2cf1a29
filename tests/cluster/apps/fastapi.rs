//! The real FastAPI and uvicorn, with the environment that the controller gives a pod.

use std::net::Ipv4Addr;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::service::{Service, finish};
use bko_testkit::{Cluster, Part, Test, test};
use serde_json::{Value, json};
use tokio::task::spawn_blocking;

use bko_testkit::apps::project::{Project, text};

const APP: &str = r#"from fastapi import FastAPI, Request

app = FastAPI()

@app.get("/notes/")
def notes(request: Request):
    return [str(request.url_for("notes")), request.client.host]
"#;

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(a_stock_app_writes_https_links).only_in(Part::Integrations)]
}

async fn a_stock_app_writes_https_links(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "fastapi").await?;
    let spec = json!({"image": project.image("1").await?});
    project.patch("App", &project.name, json!({"spec": spec})).await?;
    project.live(1).await?;
    let env = project.pod("web", 1).await?["spec"]["containers"][0]["env"].take();

    let seen = spawn_blocking(move || visit(&env)).await??;
    ensure!(seen == r#"https://notes.test/notes/ ["https://notes.test/notes/","203.0.113.7"]"#, "{seen}");
    let bare = spawn_blocking(|| visit(&Value::Null)).await??;
    ensure!(bare.starts_with("http://notes.test/notes/ "), "uvicorn trusts this test without the environment: {bare}");
    Ok(())
}

/// Starts the app, and returns the target of its redirect and its page for requests with the edge's headers.
fn visit(env: &Value) -> Result<String> {
    let mut service = Service::reserve(Ipv4Addr::LOCALHOST)?;
    service.write("main.py", APP)?;
    let address = service.address();
    let mut uvicorn = Command::new(std::env::var("BKO_CACHE")? + "/integrations/fastapi/venv/bin/uvicorn");
    uvicorn.args(["main:app", "--port", &address.port().to_string(), "--app-dir"]).arg(service.folder());
    for variable in env.as_array().into_iter().flatten() {
        uvicorn.env(text(&variable["name"]), text(&variable["value"]));
    }
    service.start(&uvicorn)?;

    let mut curl = Command::new("curl");
    // By default uvicorn trusts 127.0.0.1, from which the edge never connects.
    curl.args(["--silent", "--noproxy", "*", "--interface", "127.0.0.2", "--write-out", "%{redirect_url} "]);
    for header in ["Host: notes.test", "X-Forwarded-Proto: https", "X-Forwarded-For: 203.0.113.7"] {
        curl.args(["--header", header]);
    }
    curl.args([format!("http://{address}/notes"), format!("http://{address}/notes/")]);
    Ok(finish(&mut curl)?.trim().to_owned())
}
