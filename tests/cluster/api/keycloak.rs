//! Keycloak as the provider, set up as the manual says.

mod server;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::browser::{Browser, Page};
use bko_testkit::{Cluster, Part, Test, repository, test};
use serde_json::{Value, json};

use self::server::{Keycloak, issuer};
use bko_testkit::api::actors::{PASSWORD, email, mentions};
use bko_testkit::api::client::http;
use bko_testkit::api::console::{Console, Setup};
use bko_testkit::apps::project::text;

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(people_sign_in_and_out_at_keycloak).only_in(Part::Integrations).limit(Duration::from_secs(900))]
}

async fn people_sign_in_and_out_at_keycloak(cluster: Arc<Cluster>) -> Result<()> {
    let (setup, keycloak) = tokio::try_join!(Setup::with_database(&cluster, "keycloak"), Keycloak::start())?;
    let realm = Realm::with_console(&keycloak, setup, "groups", "/acme/ops").await?;
    realm.console.explained(realm.a_group_gives_a_team().await.context("the team of a group"))?;
    realm.console.all([
        realm.an_unverified_address_is_refused().await.context("an unverified address"),
        realm.a_new_key_counts_at_once().await.context("a rotated key"),
        realm.every_kind_of_key_signs().await.context("other algorithms"),
        realm.signing_out_ends_both_sessions().await.context("signing out"),
        a_role_gives_a_team(&cluster, &keycloak).await.context("the team of a role"),
    ])
}

/// A console that is a client of Keycloak.
struct Realm<'a> {
    keycloak: &'a Keycloak,
    console: Console,
    /// Its path in Keycloak's API.
    client: String,
}

/// The one item of a list with this name.
fn named<'a>(list: &'a Value, name: &str) -> Result<&'a Value> {
    list.as_array().into_iter().flatten().find(|it| it["name"] == name).with_context(|| format!("no {name} in {list}"))
}

impl<'a> Realm<'a> {
    /// Imports the manual's client. The team `ops` follows this group of this claim.
    async fn with_console(keycloak: &'a Keycloak, mut setup: Setup, claim: &str, group: &str) -> Result<Self> {
        let manual = std::fs::read_to_string(repository().join("docs/console/sign-in.md"))?;
        let recipe = manual.split("### Keycloak").nth(1).and_then(|rest| rest.split("```").nth(1));
        let recipe = recipe.context("the manual has no client")?.trim_start_matches("json");
        let mut client: Value =
            serde_json::from_str(&recipe.replace("https://shpyrd.DOMAIN", text(&setup.settings["url"])))?;
        client["clientId"] = json!(claim);
        let client = format!("clients/{}", text(&keycloak.call("POST clients", client).await?));
        let secret = keycloak.get(&format!("{client}/client-secret")).await?;
        setup.settings["oidc"] = json!({
            "issuer": issuer(), "clientId": claim, "clientSecretFile": setup.write("secret", text(&secret["value"]))?,
            "scopes": ["openid", "email", "profile"], "groupsClaim": claim, "caBundle": keycloak.ca,
        });
        let console = setup.start().await?;
        console.admin.send("POST /api/teams", json!({"name": "ops", "groups": [group]})).await?;
        console.admin.send("POST /api/workspace/grants", json!({"team": "ops", "role": "platform-admin"})).await?;
        Ok(Self { keycloak, console, client })
    }

    /// Presses the provider's button on the console's page.
    async fn press(&self, browser: &Browser) -> Result<Page> {
        let page = browser.open(&format!("{}/auth/signin?next=/api/me", self.console.url)).await?.is(200)?;
        browser.click(&page, "/auth/oidc").await
    }

    /// In a new browser, with the password.
    async fn attempt(&self, name: &str) -> Result<(Browser, Page)> {
        let browser = Browser::new(http(&self.keycloak.ca)?);
        let form = self.press(&browser).await?.is(200)?;
        let page = browser.submit(&form, &[("username", name), ("password", PASSWORD)]).await?;
        Ok((browser, page))
    }

    /// The same for somebody who must then be in these teams.
    async fn sign_in(&self, name: &str, teams: &[&str]) -> Result<Browser> {
        let (browser, page) = self.attempt(name).await?;
        let page = page.is(200)?;
        let me: Value = serde_json::from_str(&page.body).with_context(|| page.to_string())?;
        ensure!(me["teams"] == json!(teams), "want the teams {teams:?}: {me}");
        mentions(&page.body, &[&email(name), "Müller"]).map(|()| browser)
    }

    async fn a_group_gives_a_team(&self) -> Result<()> {
        let user = self.keycloak.add("kim", true).await?;
        let kim = self.console.cookie_of(&self.sign_in("kim", &["ops"]).await?)?;
        kim.get("/api/teams").await?;
        // Keycloak leaves the claim out for somebody without a group.
        let group = self.keycloak.get("group-by-path/acme/ops").await?;
        self.keycloak.call(&format!("DELETE {user}/groups/{}", text(&group["id"])), Value::Null).await?;
        self.sign_in("kim", &[]).await?;
        self.console.turns(&kim, "/api/teams", 200, 403).await
    }

    async fn an_unverified_address_is_refused(&self) -> Result<()> {
        self.keycloak.add("uma", false).await?;
        mentions(&self.attempt("uma").await?.1.is(403)?.body, &["has not verified your email address"])
    }

    async fn a_new_key_counts_at_once(&self) -> Result<()> {
        const KEYS: &str = "org.keycloak.keys.KeyProvider";
        let keycloak = self.keycloak;
        keycloak.add("rita", true).await?;
        let earlier = self.console.cookie_of(&self.sign_in("rita", &["ops"]).await?)?;
        let before = keycloak.get("keys").await?;
        let new = json!({"name": "new", "providerId": "rsa-generated", "providerType": KEYS, "config": {"priority": ["200"]}});
        keycloak.call("POST components", new).await?;
        ensure!(keycloak.get("keys").await?["active"]["RS256"] != before["active"]["RS256"], "the old key signs on");
        self.sign_in("rita", &["ops"]).await.context("beside the old key")?;
        let all = keycloak.get(&format!("components?type={KEYS}")).await?;
        keycloak
            .call(&format!("DELETE components/{}", text(&named(&all, "rsa-generated")?["id"])), Value::Null)
            .await?;
        self.sign_in("rita", &["ops"]).await.context("without the old key")?;
        earlier.get("/api/me").await.map(drop)
    }

    /// Keycloak makes a key when the first token needs it.
    async fn every_kind_of_key_signs(&self) -> Result<()> {
        self.keycloak.add("eve", true).await?;
        for algorithm in ["PS256", "ES256", "ES384", "EdDSA", "RS256"] {
            let change = json!({"attributes": {"id.token.signed.response.alg": algorithm}});
            self.keycloak.call(&format!("PUT {}", self.client), change).await?;
            self.sign_in("eve", &["ops"]).await.context(algorithm)?;
        }
        Ok(())
    }

    async fn signing_out_ends_both_sessions(&self) -> Result<()> {
        let user = self.keycloak.add("sam", true).await?;
        let browser = self.sign_in("sam", &["ops"]).await?;
        let sign_out = async || {
            let session = self.console.cookie_of(&browser)?;
            let question = browser.open(&format!("{}/auth/signout", self.console.url)).await?.is(200)?;
            let page = browser.submit(&question, &[]).await?.is(200)?;
            self.console.turns(&session, "/api/me", 200, 401).await.map(|()| page)
        };
        sign_out().await?;
        // Keycloak's own session has gone on, so it asks for no password.
        mentions(&self.press(&browser).await?.is(200)?.body, &[&email("sam")])?;

        let question = browser.click(&sign_out().await?, "/logout").await?.is(200)?;
        browser.submit(&question, &[("confirmLogout", "Logout")]).await?.is(200)?;
        let sessions = self.keycloak.get(&format!("{user}/sessions")).await?;
        ensure!(sessions == json!([]), "Keycloak still has {sessions}");
        let form = self.press(&browser).await?.is(200)?;
        ensure!(form.url.as_str().starts_with(&issuer()) && form.body.contains("name=\"password\""), "{form}");
        Ok(())
    }
}

async fn a_role_gives_a_team(cluster: &Cluster, keycloak: &Keycloak) -> Result<()> {
    let setup = Setup::with_database(cluster, "keycloak_roles").await?;
    // Everybody has this role.
    let realm = Realm::with_console(keycloak, setup, "realm_access.roles", "default-roles-acme").await?;
    keycloak.add("rob", true).await?;
    realm.sign_in("rob", &[]).await.context("with the stock mapper")?;

    let scopes = keycloak.get("client-scopes").await?;
    let scope = named(&scopes, "roles")?;
    let mut mapper = named(&scope["protocolMappers"], "realm roles")?.clone();
    mapper["config"]["id.token.claim"] = json!("true");
    let line = format!("PUT client-scopes/{}/protocol-mappers/models/{}", text(&scope["id"]), text(&mapper["id"]));
    keycloak.call(&line, mapper).await?;
    realm.sign_in("rob", &["ops"]).await.map(drop)
}
