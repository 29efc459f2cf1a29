//! One's own account: sessions, the password's page, the apps that one may open, and what a provider says.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_api_store::{Hash, Store, Via};
use bko_testkit::browser::{Browser, Page};
use bko_testkit::issuer::{DISCOVERY, Issuer, Key};
use bko_testkit::sign_in::by_password;
use bko_testkit::{Cluster, ROOT, Test, test};
use serde_json::{Value, json};

use bko_testkit::api::actors::{PASSWORD, Terminal, browser, column, email, mentions};
use bko_testkit::api::client::{Answer, Client, http};
use bko_testkit::api::console::{Console, Setup};
use bko_testkit::apps::project::text;

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(who_is_signed_in_looks_after_their_own_account).guard(),
        test!(providers_sign_people_in_as_they_really_answer).variant(),
    ]
}

async fn who_is_signed_in_looks_after_their_own_account(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "account").await?;
    console.all([
        sessions_are_listed_and_ended(console).await.context("sessions"),
        a_browsers_apps_end_with_it(console).await.context("the apps of a session"),
        the_command_line_ends_sessions(console).await.context("the command line"),
        the_page_changes_the_password(console).await.context("the password"),
        a_user_finds_their_apps(console, &cluster).await.context("the apps"),
        a_lockout_names_one_time(console).await.context("a lockout"),
    ])
}

/// A person who exists, in a further browser.
async fn again(console: &Console, name: &str, password: &str) -> Result<Client> {
    let browser = browser()?;
    by_password(&browser, &format!("{}/auth/signin", console.url), &email(name), password).await?.is(200)?;
    Ok(console.cookie_of(&browser)?.with("Origin", &console.url))
}

async fn sessions_are_listed_and_ended(console: &Console) -> Result<()> {
    let (own, stranger) = (console.person("ana").await?, console.person("ben").await?);
    let (second, third) = (again(console, "ana", PASSWORD).await?, again(console, "ana", PASSWORD).await?);
    let (token, _) = console.token(&own, json!({"name": "ci"})).await?;
    let list = own.get("/api/me/sessions").await?;
    let current = [0, 1, 2].map(|index| list["items"][index]["isCurrent"] == true);
    ensure!(column(&list, "kind") == ["browser"; 3] && current == [false, false, true], "{list}");
    ensure!(column(&list, "source") == ["127.0.0.1"; 3], "{list}");

    let end_third = format!("DELETE /api/me/sessions/{}", column(&list, "id")[0]);
    stranger.refused(&end_third, Value::Null, (404, "NotFound")).await?;
    token.refused(&end_third, Value::Null, (403, "Forbidden")).await?;
    own.send(&end_third, Value::Null).await?;
    console.turns(&third, "/api/me", 200, 401).await?;
    second.get("/api/me").await?;

    let ended = own.send("DELETE /api/me/sessions", Value::Null).await?;
    ensure!(ended == json!({"endedSessions": 1}), "{ended}");
    console.turns(&second, "/api/me", 200, 401).await?;
    for untouched in [&own, &stranger, &token] {
        untouched.get("/api/me").await?;
    }
    let trail = console.admin.get("/api/audit?action=endOtherSessions&outcome=ok").await?;
    ensure!(column(&trail, "actor") == [email("ana")], "{trail}");
    Ok(())
}

async fn a_browsers_apps_end_with_it(console: &Console) -> Result<()> {
    let (lost, scope) = (console.visitor("finn").await?, "shop.test/shop");
    let cookie = lost.cookies(&console.ip).into_iter().find(|(name, _)| name == "shpyrd_session");
    let (_, cookie) = cookie.context("the browser has no session")?;
    // No edge runs here, so the test does what the console would do for one.
    let store = Store::new(
        Some(format!("{ROOT}/console-{}.url", console.name).into()),
        bko_testkit::api::console::KEY.as_bytes(),
    )?;
    store.connect().await?;
    let code = store.edge_code(&Hash::of(&cookie), scope, "state").await?.context("no code")?;
    let at_app = store.redeem_edge_code(&code.0, scope, "state").await?.context("no session at the app")?;
    let (at_app, via) = (Hash::of(&at_app.secret.0), Via::Edge(scope.into()));
    ensure!(store.caller(&at_app, &via).await?.is_some(), "the app does not know its visitor");

    let own = again(console, "finn", PASSWORD).await?;
    let list = own.get("/api/me/sessions").await?;
    ensure!(column(&list, "id").len() == 2 && list["items"][1]["hosts"] == json!(["shop.test"]), "{list}");
    ensure!(own.send("DELETE /api/me/sessions", Value::Null).await?["endedSessions"] == 1, "an app is counted");
    ensure!(store.caller(&at_app, &via).await?.is_none(), "the session at the app is left");
    Ok(())
}

async fn the_command_line_ends_sessions(console: &Console) -> Result<()> {
    let (terminal, browser) = (Terminal("account"), console.visitor("cleo").await?);
    ensure!(terminal.login(console, &browser, "approve").await?.0, "the sign-in has failed");
    mentions(&terminal.exits(0, "people show").await?, &[&email("cleo"), "Groups"])?;
    mentions(&terminal.exits(0, "people sessions").await?, &["command line (this one)", "browser"])?;
    mentions(&terminal.exits(2, "people sessions --end shp_1").await?, &["the id of a session"])?;
    mentions(&terminal.exits(0, "people sessions --end-others").await?, &["Signed out 1 other session."])?;
    console.turns(&console.cookie_of(&browser)?, "/api/me", 200, 401).await?;
    let left: Value = serde_json::from_str(&terminal.exits(0, "people sessions --json").await?)?;
    mentions(
        &terminal.exits(0, &format!("people sessions --end {}", text(&left[0]["id"]))).await?,
        &["That was your current session"],
    )?;
    terminal.exits(8, "whoami").await.map(drop)
}

async fn the_page_changes_the_password(console: &Console) -> Result<()> {
    let (browser, new) = (console.visitor("dana").await?, "canary-another-password");
    let person = console.cookie_of(&browser)?.with("Origin", &console.url);
    let (token, _) = console.token(&person, json!({"name": "laptop"})).await?;
    let account = browser.open(&format!("{}/ui/account", console.url)).await?.is(200)?;
    mentions(&account.body, &["Current session", "laptop", "You have no role yet"])?;
    ensure!(person.get("/api/me").await?["hasAssignedPassword"] == true, "the administrator chose the password");
    let form = browser.click(&account, "account/password").await?.is(200)?;
    for (current, again, status, words) in [
        (PASSWORD, "canary-mistyped-password", 400, "passwords do not match"),
        (new, new, 403, "current password is incorrect"),
        (PASSWORD, new, 200, "1 token is revoked"),
    ] {
        let fields = [("current", current), ("password", new), ("again", again), ("revoke", "on")];
        let page = browser.submit(&form, &fields).await?.is(status)?;
        ensure!(page.body.contains(words) && !page.body.contains("canary"), "{page}");
    }
    console.turns(&person, "/api/me", 200, 401).await?;
    console.turns(&token, "/api/me", 200, 401).await?;
    let me = again(console, "dana", new).await?.get("/api/me").await?;
    ensure!(me["hasAssignedPassword"].is_null(), "{me}");
    for path in ["account", "account/password"] {
        let page = console.admin.call(&format!("GET /ui/{path}"), Value::Null).await?;
        ensure!(page.status == 200 && !page.body.contains("field-current"), "{page}");
    }
    Ok(())
}

async fn a_user_finds_their_apps(console: &Console, cluster: &Cluster) -> Result<()> {
    let (_project, _) = console.project(cluster, "account-used").await?;
    let person = console.person("eve").await?;
    ensure!(person.get("/api/me/apps").await? == json!([]), "somebody without a role is shown apps");
    console.grant("eve", "user", "account-used").await?;
    let apps = person.get("/api/me/apps").await?;
    // No edge runs here, and the address of a Service is of no use to a browser.
    ensure!(apps == json!([{"name": "account-used", "urls": [], "maintenance": false, "mayView": false}]), "{apps}");
    for path in ["apps", "apps/-/open"] {
        let page = person.call(&format!("GET /ui/{path}"), Value::Null).await?.body;
        let main = page.split("<main").last().unwrap_or_default();
        ensure!(main.contains("account-used") && !main.contains("No app") && !main.contains("developer"), "{main}");
    }
    Ok(())
}

async fn a_lockout_names_one_time(console: &Console) -> Result<()> {
    let guesser = console.nobody.with("Origin", &console.url);
    let guess = || Answer::to(guesser.request("POST /auth/signin").body("email=nobody@example.org&password=wrong"));
    for _ in 0..5 {
        guess().await?;
    }
    let page = guess().await?;
    ensure!(page.status == 429, "{page}");
    mentions(&page.body, &[&format!("Try again in {} seconds", page.headers["retry-after"].to_str()?)])
}

/// A provider that says of everybody what a test wants. It has no userinfo, although it names an endpoint for that.
struct Played {
    issuer: Issuer,
    key: Key,
    ca: String,
    console: Console,
}

impl Played {
    async fn start(cluster: &Cluster) -> Result<Self> {
        let key = Key::edwards("one");
        let issuer = Issuer::start(&[&key]).await;
        let (url, ca) = (&issuer.url, std::fs::read_to_string(issuer.ca_file.path())?);
        let document = json!({
            "issuer": url, "authorization_endpoint": format!("{url}/authorize"), "token_endpoint": format!("{url}/token"),
            "jwks_uri": format!("{url}/keys"), "userinfo_endpoint": format!("{url}/userinfo"),
        });
        let mut setup = Setup::with_database(cluster, "played").await?;
        setup.settings["oidc"] = json!({"issuer": url, "clientId": "console", "groupsClaim": "roles", "caBundle": ca});
        let played = Self { console: setup.start().await?, issuer, key, ca };
        played.answer(DISCOVERY, &document);
        Ok(played)
    }

    fn answer(&self, path: &str, body: &Value) {
        self.issuer.change(|it| drop(it.paths.insert(path.into(), (200, String::new(), body.to_string()))));
    }

    fn browser(&self) -> Result<Browser> {
        Ok(Browser::new(http(&self.ca)?))
    }

    /// Opens a tab that stays at the provider.
    async fn begin(&self, browser: &Browser, next: &str) -> Result<Page> {
        browser.open(&format!("{}/auth/oidc?next={next}", self.console.url)).await
    }

    /// Leads such a tab back, with an ID token that has these claims.
    async fn finish(&self, browser: &Browser, tab: &Page, mut claims: Value) -> Result<Page> {
        let asked = |name: &str| {
            let found = tab.url.query_pairs().find(|(key, _)| key == name);
            found.map(|(_, value)| value.into_owned()).with_context(|| format!("no {name}: {tab}"))
        };
        (claims["aud"], claims["nonce"], claims["email"]) =
            (json!("console"), json!(asked("nonce")?), json!(email("gil")));
        let tokens = json!({"id_token": self.key.token(&self.issuer.claims(&claims)), "access_token": "access"});
        self.answer("/api/actions/token", &tokens);
        browser.open(&format!("{}/auth/callback?code=1&state={}", self.console.url, asked("state")?)).await
    }

    async fn sign_in(&self, claims: Value) -> Result<Page> {
        let browser = self.browser()?;
        self.finish(&browser, &self.begin(&browser, "/ui/account").await?, claims).await
    }
}

async fn providers_sign_people_in_as_they_really_answer(cluster: Arc<Cluster>) -> Result<()> {
    let played = &Played::start(&cluster).await?;
    played.console.all([
        two_tabs_sign_in(played).await.context("two tabs"),
        the_groups_are_shown(played).await.context("groups"),
        a_refusal_says_what_to_change(played).await.context("refusals"),
    ])
}

async fn two_tabs_sign_in(played: &Played) -> Result<()> {
    let browser = played.browser()?;
    let flows = || browser.cookies(&played.console.ip).iter().filter(|(name, _)| name.contains("oidc")).count();
    let (first, second) = (played.begin(&browser, "/api/me").await?, played.begin(&browser, "/ui/tokens").await?);
    let claims = json!({"email_verified": true, "roles": []});
    played.finish(&played.browser()?, &first, claims.clone()).await?.is(400)?;
    for (tab, path) in [(&second, "/ui/tokens"), (&first, "/api/me")] {
        let page = played.finish(&browser, tab, claims.clone()).await?.is(200)?;
        ensure!(page.url.path() == path, "{page}");
    }
    ensure!(flows() == 0, "a flow that is finished has left its cookie");
    for _ in 0..10 {
        played.begin(&browser, "/").await?;
    }
    ensure!(flows() == 8, "the browser keeps {} flows", flows());
    Ok(())
}

async fn the_groups_are_shown(played: &Played) -> Result<()> {
    // As Entra ID says that an address is verified, and as Zitadel sends roles.
    let roles = json!({"Acme:devs": {"1": "acme.test"}, "ops": {"1": "acme.test"}});
    let own = played.sign_in(json!({"xms_edov": "1", "roles": roles})).await?.is(200)?;
    ensure!(own.body.contains("<code>Acme:devs</code>") && !own.body.contains("account/password"), "{own}");
    let (admin, gil) = (&played.console.admin, email("gil"));
    let person = admin.get(&format!("/api/workspace/people/{gil}")).await?;
    ensure!(person["groups"] == json!(["Acme:devs", "ops"]), "{person}");
    mentions(&admin.call(&format!("GET /ui/people/{gil}"), Value::Null).await?.body, &["<code>Acme:devs</code>"])
}

async fn a_refusal_says_what_to_change(played: &Played) -> Result<()> {
    let unverified = played.sign_in(json!({"email_verified": false, "roles": []})).await?.is(403)?;
    mentions(&unverified.body, &["has not verified", "Authentik"])?;
    let without_groups = played.sign_in(json!({"email_verified": true})).await?.is(503)?;
    mentions(&without_groups.body, &["userinfo", "console.oidc.groupsClaim="])
}
