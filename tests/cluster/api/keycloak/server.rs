//! Keycloak in its mode for production, with one realm in memory.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::ROOT;
use bko_testkit::pki::Authority;
use bko_testkit::process::{self, Process};
use serde_json::{Value, json};

use bko_testkit::api::actors::{PASSWORD, email};
use bko_testkit::api::client::http;
use bko_testkit::apps::project::text;

const HOST: &str = "127.0.2.1";
const URL: &str = "https://127.0.2.1:8443";
const REALM: &str = "acme";

pub(super) struct Keycloak {
    /// The authority of its certificate, in PEM.
    pub(super) ca: String,
    http: reqwest::Client,
}

pub(super) fn issuer() -> String {
    format!("{URL}/realms/{REALM}")
}

impl Keycloak {
    /// It ends with the sandbox. The realm has the group `/acme/ops`.
    pub(super) async fn start() -> Result<Self> {
        let (installed, home) = (std::env::var("BKO_CACHE")? + "/integrations/keycloak", format!("{ROOT}/keycloak"));
        // It writes into its own folder.
        let mut copy = Command::new("cp");
        copy.args(["--recursive", &installed, &home]);
        process::output(copy).await.context("run `tests/tools/install.sh integrations keycloak`")?;
        Authority::new(Path::new(&home), "ca")?.sign("tls", ("", "keycloak"), &[HOST])?;
        let ca = std::fs::read_to_string(format!("{home}/ca.crt"))?;

        let mut command = Command::new(format!("{home}/bin/kc.sh"));
        command.args(["start", "--optimized", "--cache=local", "--http-host", HOST, "--hostname", URL]);
        command.arg(format!("--https-certificate-file={home}/tls.crt"));
        command.arg(format!("--https-certificate-key-file={home}/tls.key"));
        command.env("KC_BOOTSTRAP_ADMIN_USERNAME", "admin").env("KC_BOOTSTRAP_ADMIN_PASSWORD", PASSWORD);
        command.env("JAVA_OPTS_APPEND", "-XX:TieredStopAtLevel=1");
        let (process, keycloak) = (Process::spawn("keycloak", command)?, Self { http: http(&ca)?, ca });
        process.wait_until(Duration::from_secs(400), async || keycloak.admin_token().await.is_ok()).await?;

        let groups = json!([{"name": "acme", "subGroups": [{"name": "ops"}]}]);
        keycloak.send("POST", "", json!({"realm": REALM, "enabled": true, "groups": groups})).await?;
        Ok(keycloak)
    }

    /// It lasts a minute.
    async fn admin_token(&self) -> Result<String> {
        let request = self.http.post(format!("{URL}/realms/master/protocol/openid-connect/token"));
        let form = format!("grant_type=password&client_id=admin-cli&username=admin&password={PASSWORD}");
        let answer = request.header("Content-Type", "application/x-www-form-urlencoded").body(form).send().await?;
        let tokens: Value = answer.error_for_status()?.json().await?;
        Ok(text(&tokens["access_token"]).to_owned())
    }

    /// Gives the answer, or the id of what was made.
    async fn send(&self, method: &str, path: &str, body: Value) -> Result<Value> {
        let request = self.http.request(method.parse()?, format!("{URL}/admin/realms{path}"));
        let request = if body.is_null() { request } else { request.json(&body) };
        let answer = request.bearer_auth(self.admin_token().await?).send().await?;
        let (status, place) = (answer.status(), answer.headers().get("location").cloned());
        let said = answer.text().await?;
        ensure!(status.is_success(), "Keycloak answers {method} {path} with {status}: {said}");
        Ok(match place {
            Some(place) => json!(place.to_str()?.rsplit('/').next()),
            None => serde_json::from_str(&said).unwrap_or_default(),
        })
    }

    /// Calls the realm's admin API. `line` is such as `POST users`.
    pub(super) async fn call(&self, line: &str, body: Value) -> Result<Value> {
        let (method, path) = line.split_once(' ').context("no method")?;
        self.send(method, &format!("/{REALM}/{path}"), body).await
    }

    pub(super) async fn get(&self, path: &str) -> Result<Value> {
        self.call(&format!("GET {path}"), Value::Null).await
    }

    /// Adds `NAME@example.org` to the group. Returns the user's path.
    pub(super) async fn add(&self, name: &str, is_verified: bool) -> Result<String> {
        let user = json!({
            "username": name, "email": email(name), "emailVerified": is_verified, "firstName": name, "lastName": "Müller",
            "enabled": true, "groups": ["/acme/ops"], "credentials": [{"type": "password", "value": PASSWORD}],
        });
        Ok(format!("users/{}", text(&self.call("POST users", user).await?)))
    }
}
