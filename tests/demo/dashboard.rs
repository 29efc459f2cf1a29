//! The demo's ways into the dashboard: a link for a person, and a screenshot. IO: a port of the host, and commands.

use anyhow::{Context as _, Result};
use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::get;
use bko_testkit::in_time;
use bko_testkit::process::output;
use bko_testkit::story::Story;
use serde_json::json;
use uuid::Uuid;

use crate::{ports, shell};

/// Returns a link that signs a browser in to the dashboard at `url`, for as long as the demo runs.
///
/// The link of `cluster dashboard` works once and for a minute, and nobody may be watching when the demo gets here. So
/// each visit uses a new one. The path is a secret, since every user of the host can connect to the port.
pub(crate) async fn serve_link(url: String) -> Result<String> {
    let listener = ports::listen_beside_dashboard()?;
    let path = format!("/{}", Uuid::new_v4().simple());
    let link = format!("http://localhost:{}{path}", listener.local_addr()?.port());
    let router = Router::new().route(&path, get(open)).with_state(url);
    tokio::spawn(axum::serve(listener, router).into_future());
    Ok(link)
}

/// Browsers send a cookie of `localhost` to all of its ports, so the dashboard receives the one that is set here.
async fn open(State(url): State<String>) -> Response {
    match sign_in(&url).await {
        Ok(cookie) => ([(header::SET_COOKIE, cookie)], Redirect::to(&format!("{url}/ui/"))).into_response(),
        Err(error) => (StatusCode::BAD_GATEWAY, format!("cannot sign in: {error:#}\n")).into_response(),
    }
}

/// Submits the form of a new one-time link, and returns the `Set-Cookie` of the answer.
async fn sign_in(url: &str) -> Result<String> {
    let script = format!(
        "bko-install cluster dashboard --no-open | curl --fail --silent --show-error --dump-header - \
         --header 'Origin: {url}' --data-urlencode code@- {url}/auth/link"
    );
    let answer = in_time("a sign-in link", output(shell::command("", &script)?)).await??;
    let cookie = answer.lines().find_map(|line| line.strip_prefix("set-cookie: "));
    cookie.map(str::to_owned).context("the console has set no cookie")
}

/// Saves the app's page, as an owner sees it.
pub(crate) async fn screenshot(url: &str, file: &str) -> Result<()> {
    let (email, password) = ("you@example.com", "only-for-this-picture");
    let add_owner = format!(
        "token=$(bko-install cluster token)
        export SHPYRD_TOKEN=$token SHPYRD_URL={url}
        echo {password} | bko-install people add {email} --password --role owner"
    );
    output(shell::command("", &add_owner)?).await?;
    let hosts = json!({"localhost": "127.0.0.1"});
    let given = json!({"url": url, "hosts": hosts, "app": "hello", "email": email, "password": password, "path": file});
    Story::new("screenshot-app", &given)?.tell().await
}
