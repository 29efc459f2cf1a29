//! The sign-in before an app: who passes, and what the app is told.

use anyhow::{Context as _, Result, ensure};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use bko_apps_core::edge::{NAMESPACE, SleepState, annotation, route_name};
use bko_testkit::browser::Browser;
use bko_testkit::{eventually, sign_in};
use reqwest::{Method, RequestBuilder};
use ring::signature::{ED25519, UnparsedPublicKey};
use serde_json::{Value, json};

use super::{PASSWORD, URL, add_person, as_admin, browser, token};
use crate::apps::edge::{Project, ask, claim_every_identity, is_at_zero, traefik};
use bko_testkit::apps::world::{World, all, items, text};

/// It stays awake.
pub(super) const CLOSED: &str = "closed";
/// She may open the apps, by her team.
const VERA: &str = "vera@example.org";
/// He has no role at first.
const OTTO: &str = "otto@example.org";

pub(super) async fn story(world: &World) -> Result<()> {
    let (closed, dozing) = (Project { world, name: CLOSED }, Project { world, name: "dozing" });
    let people = closed.stage("people and a team", async {
        add_person(world, VERA, "--name 'Vera V'").await?;
        add_person(world, OTTO, "").await?;
        as_admin(world, &format!("bko-install teams create staff {VERA}")).await
    });
    people.await?;
    let (awake, asleep) = tokio::join!(Box::pin(of_an_awake_app(closed)), Box::pin(of_a_sleeping_app(dozing)));
    all([awake, asleep])
}

async fn of_an_awake_app(app: Project<'_>) -> Result<()> {
    close(app, json!({})).await?;
    let browser = browser(app.world)?;
    all([
        app.stage("others get 401", others_get_401(app)).await,
        app.stage("a browser signs in and returns", a_browser_returns(app, &browser)).await,
        app.stage("no claimed identity, and not our cookie", only_our_word_arrives(app, &browser)).await,
        app.stage("a person's token", a_token_passes(app, &browser)).await,
        a_role_opens_and_its_loss_closes(app).await,
    ])
}

async fn of_a_sleeping_app(app: Project<'_>) -> Result<()> {
    close(app, json!({"sleep": {"after": "10s", "resuming": "wait"}})).await?;
    let browser = browser(app.world)?;
    all([
        app.stage("the sign-in comes before waking", only_a_person_wakes(app, &browser)).await,
        app.stage("identified", anybody_passes_and_a_person_is_named(app, &browser)).await,
    ])
}

async fn close(app: Project<'_>, web: Value) -> Result<()> {
    app.start(web, json!({})).await?;
    app.stage("access authenticated", async {
        let script =
            format!("bko-install members set staff user -a {0}; bko-install app access authenticated -a {0}", app.name);
        as_admin(app.world, &script).await?;
        traefik::answers(app.world, &app.world.internet.pebble.root, &app.host(), 401).await
    })
    .await
}

/// With the browser's cookies, as a script of its page would ask.
fn fetch(app: Project<'_>, browser: &Browser) -> Result<RequestBuilder> {
    Ok(browser.request(Method::GET, &app.url("/").parse()?))
}

async fn is_refused(request: RequestBuilder, want: u16) -> Result<()> {
    let answer = request.send().await?;
    ensure!(answer.status() == want, "want {want}, got {}: {}", answer.status(), answer.text().await?);
    Ok(())
}

async fn others_get_401(app: Project<'_>) -> Result<()> {
    let (client, url) = (app.world.internet.visitor()?.build()?, app.url("/"));
    for (what, request) in [
        ("a form", client.post(&url).header("Accept", "text/html").body("a=b")),
        ("claimed headers", claim_every_identity(client.get(&url))),
        ("a wrong token", client.get(&url).bearer_auth("shp_wrong_wrong")),
        ("a wrong cookie", client.get(&url).header("Cookie", "__Host-shpyrd_edge=wrong")),
    ] {
        is_refused(request, 401).await.context(what)?;
    }
    Ok(())
}

async fn a_browser_returns(app: Project<'_>, browser: &Browser) -> Result<()> {
    let url = app.url("/a/b?c=d&e=f");
    let page = sign_in::by_password(browser, &url, VERA, PASSWORD).await?.is(200)?;
    ensure!(page.url.as_str() == url, "{page}");
    let headers = serde_json::from_str::<Value>(&page.body)?["headers"].take();
    for (name, want) in [("User", VERA), ("Email", VERA), ("Name", "Vera V"), ("Teams", "staff"), ("Roles", "user")] {
        ensure!(headers[format!("X-Shpyrd-{name}")] == json!([want]), "want {name} {want:?} in {headers}");
    }
    let claims = verified(app.world, &headers).await?;
    ensure!(claims["iss"] == URL && claims["aud"] == app.name && claims["email"] == VERA, "{claims}");
    ensure!(claims["teams"] == json!(["staff"]) && claims["roles"] == json!(["user"]), "{claims}");
    let left = claims["exp"].as_i64().context("it never ends")? - jiff::Timestamp::now().as_second();
    ensure!((1..=300).contains(&left), "it lasts {left} s more");
    Ok(())
}

/// The claims of the JWT that an app has got, if one of the console's published keys has signed it.
async fn verified(world: &World, headers: &Value) -> Result<Value> {
    let jwt =
        text(&headers["Authorization"][0]).strip_prefix("Bearer ").with_context(|| format!("no JWT in {headers}"))?;
    let (signed, signature) = jwt.rsplit_once('.').context("no signature")?;
    let (head, claims) = signed.split_once('.').context("no claims")?;
    let read = |part| anyhow::Ok(serde_json::from_slice::<Value>(&BASE64_URL_SAFE_NO_PAD.decode(part)?)?);
    let (head, keys) = (read(head)?, world.internet.visitor()?.build()?.get(format!("{URL}/.well-known/jwks.json")));
    let keys = ask(keys).await?;
    let key = items(&keys["keys"]).iter().find(|key| key["kid"] == head["kid"] && head["alg"] == "EdDSA");
    let key =
        BASE64_URL_SAFE_NO_PAD.decode(text(&key.with_context(|| format!("no key for {head} in {keys}"))?["x"]))?;
    let verdict =
        UnparsedPublicKey::new(&ED25519, key).verify(signed.as_bytes(), &BASE64_URL_SAFE_NO_PAD.decode(signature)?);
    ensure!(verdict.is_ok(), "the signature is wrong");
    read(claims)
}

async fn only_our_word_arrives(app: Project<'_>, browser: &Browser) -> Result<()> {
    let ours = browser.cookies(&app.host());
    ensure!(ours.iter().any(|(name, _)| name == "__Host-shpyrd_edge"), "the browser has {ours:?}");
    let alone = ask(claim_every_identity(fetch(app, browser)?)).await?["headers"].take();
    ensure!(alone["X-Shpyrd-User"] == json!([VERA]) && alone["Cookie"].is_null(), "{alone}");
    ensure!(!alone.to_string().contains("claimed"), "{alone}");
    let beside = ask(fetch(app, browser)?.header("Cookie", "own=kept")).await?["headers"].take();
    ensure!(beside["Cookie"] == json!(["own=kept"]), "{beside}");
    Ok(())
}

async fn a_token_passes(app: Project<'_>, browser: &Browser) -> Result<()> {
    let (client, token) = (app.world.internet.visitor()?.build()?, &token(browser).await?);
    for request in
        [client.get(app.url("/")).bearer_auth(token), client.get(app.url("/")).header("X-Shpyrd-Token", token)]
    {
        let headers = ask(request).await?["headers"].take();
        ensure!(!headers.to_string().contains(token), "the app has got the token");
        ensure!(verified(app.world, &headers).await?["email"] == VERA, "{headers}");
    }
    Ok(())
}

/// The time of the last stage is how long the loss takes to hold.
async fn a_role_opens_and_its_loss_closes(app: Project<'_>) -> Result<()> {
    let browser = browser(app.world)?;
    let members =
        async |verb: String| as_admin(app.world, &format!("bko-install members {verb} -a {}", app.name)).await;
    let turns = async |from: u16, to: u16| {
        let look = async || {
            let status = fetch(app, &browser)?.send().await?.status();
            ensure!(status != from, "it is {status}");
            Ok(status)
        };
        let status = eventually(&format!("the answer is {to}"), look).await?;
        ensure!(status == to, "want {to}, got {status}");
        Ok(())
    };
    app.stage("a role opens it", async {
        sign_in::by_password(&browser, &app.url("/"), OTTO, PASSWORD).await?.is(403)?;
        members(format!("set {OTTO} reader")).await?;
        turns(403, 200).await?;
        members(format!("remove {OTTO}")).await
    })
    .await?;
    app.stage("a lost role is refused", turns(200, 403)).await
}

async fn only_a_person_wakes(app: Project<'_>, browser: &Browser) -> Result<()> {
    is_at_zero(app).await?;
    is_refused(fetch(app, browser)?, 401).await?;
    sign_in::by_password(&super::browser(app.world)?, &app.url("/"), OTTO, PASSWORD).await?.is(403)?;
    // Waking holds a request until an instance answers, so there would be one now.
    let path = format!("/apis/networking.k8s.io/v1/namespaces/{NAMESPACE}/ingresses/{}", route_name(app.name));
    let (route, instances) = (app.world.get(&path).await?, app.instances().await?);
    let state = &route["metadata"]["annotations"][annotation::SLEEP];
    ensure!(state == SleepState::Asleep.as_str() && instances.is_empty(), "it is {state}, with {instances:?}");
    let page = sign_in::by_password(browser, &app.url("/"), VERA, PASSWORD).await?.is(200)?;
    ensure!(serde_json::from_str::<Value>(&page.body)?["headers"]["X-Shpyrd-User"] == json!([VERA]), "{page}");
    Ok(())
}

async fn anybody_passes_and_a_person_is_named(app: Project<'_>, browser: &Browser) -> Result<()> {
    as_admin(app.world, &format!("bko-install app access identified -a {}", app.name)).await?;
    app.serves(&app.host()).await?;
    let stranger = ask(claim_every_identity(app.world.internet.visitor()?.build()?.get(app.url("/")))).await?;
    ensure!(!stranger["headers"].to_string().to_lowercase().contains("shpyrd"), "{stranger}");
    let known = ask(fetch(app, browser)?).await?;
    ensure!(known["headers"]["X-Shpyrd-User"] == json!([VERA]), "{known}");
    Ok(())
}

/// For while the console is down.
pub(crate) async fn a_closed_app_stays_closed(world: &World) -> Result<()> {
    let app = Project { world, name: CLOSED };
    app.stage("without the console", async {
        ensure!(!app.instances().await?.is_empty(), "it has no instance that could answer");
        let answer = claim_every_identity(world.internet.visitor()?.build()?.get(app.url("/"))).send().await?;
        ensure!(answer.status().is_server_error(), "{}: {}", answer.status(), answer.text().await?);
        Ok(())
    })
    .await
}
