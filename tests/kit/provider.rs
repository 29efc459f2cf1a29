//! Gitea as an OpenID provider. A person's groups are their organisations.

use std::net::Ipv4Addr;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use crate::browser::{Browser, Page};
use crate::gitea::Gitea;

/// Of everybody there.
pub const PASSWORD: &str = "canary-provider-4Tz";

pub struct Provider {
    gitea: Gitea,
}

impl Provider {
    pub async fn start(ip: Ipv4Addr) -> Result<Self> {
        Ok(Self { gitea: tokio::task::spawn_blocking(move || Gitea::start_provider(ip)).await?? })
    }

    pub fn issuer(&self) -> String {
        self.gitea.url()
    }

    /// The authority of its certificate, in PEM.
    pub fn ca(&self) -> &str {
        self.gitea.ca.as_deref().unwrap_or_default()
    }

    async fn call(&self, method: &str, path: &str, body: Value) -> Result<Value> {
        let (status, answer) = self.gitea.api(method, path, body).await?;
        ensure!(status < 300, "Gitea answers {method} {path} with {status}: {answer}");
        Ok(answer)
    }

    /// Makes the console at this address a client. Returns its id and its secret.
    pub async fn register(&self, console: &str) -> Result<(String, String)> {
        let callback = format!("{console}/auth/callback");
        let client = json!({"name": "console", "confidential_client": true, "redirect_uris": [callback]});
        let client = self.call("POST", "user/applications/oauth2", client).await?;
        let field = |name: &str| client[name].as_str().map(str::to_owned).with_context(|| format!("no {name}"));
        Ok((field("client_id")?, field("client_secret")?))
    }

    /// Adds `NAME@example.org`, in a new group.
    pub async fn add(&self, name: &str, group: &str) -> Result<()> {
        let email = format!("{name}@example.org");
        let person = json!({"username": name, "email": email, "password": PASSWORD, "must_change_password": false});
        self.call("POST", "admin/users", person).await?;
        self.call("POST", "orgs", json!({"username": group})).await?;
        let team = json!({"name": "all", "permission": "read", "units": ["repo.code"]});
        let team = self.call("POST", &format!("orgs/{group}/teams"), team).await?;
        self.call("PUT", &format!("teams/{}/members/{name}", team["id"]), Value::Null).await.map(drop)
    }

    pub async fn remove_from(&self, name: &str, group: &str) -> Result<()> {
        self.call("DELETE", &format!("orgs/{group}/members/{name}"), Value::Null).await.map(drop)
    }

    /// From the console's page that asks who signs in, through those of Gitea, to wherever the console leads then.
    pub async fn sign_in(&self, browser: &Browser, page: &Page, name: &str) -> Result<Page> {
        let page = browser.click(page, "/auth/oidc").await?.is(200)?;
        let mut way = page.way.clone();
        let mut page = browser.submit(&page, &[("user_name", name), ("password", PASSWORD)]).await?;
        // It asks only the first time.
        if page.url.path() == "/login/oauth/authorize" {
            way.append(&mut page.way);
            page = browser.submit(&page, &[("granted", "true")]).await?;
        }
        way.append(&mut page.way);
        Ok(Page { way, ..page })
    }
}
