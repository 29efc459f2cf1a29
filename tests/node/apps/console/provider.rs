//! Gitea as the provider, on the node: one of its groups opens a closed app.

use anyhow::{Result, ensure};
use bko_testkit::browser::Browser;
use bko_testkit::provider::Provider;
use bko_testkit::{ADDRESS, eventually, https};
use serde_json::{Value, json};

use super::identity::CLOSED;
use super::{URL, as_admin};
use crate::apps::edge::Project;
use bko_testkit::apps::internet::{PUBLIC, balancer};
use bko_testkit::apps::world::{World, write};

/// It changes the installation, so it runs last.
pub(super) async fn story(world: &World) -> Result<()> {
    let app = Project { world, name: CLOSED };
    let provider = app.stage("init with a provider", install(world)).await?;
    app.stage("a sign-in at Gitea", async {
        provider.add("gil", "acme").await?;
        let script =
            format!("bko-install teams create acme --group acme; bko-install members set acme user -a {CLOSED}");
        as_admin(world, &script).await?;
        let roots = format!("{}\n{}", world.internet.pebble.root, provider.ca());
        let browser = Browser::new(https::client(&roots, balancer(0))?.build()?);
        let form = browser.open(&app.url("/there")).await?.is(200)?;
        let page = provider.sign_in(&browser, &form, "gil").await?.is(200)?;
        let seen: Value = serde_json::from_str(&page.body)?;
        let told = ["X-Shpyrd-Email", "X-Shpyrd-Teams"].map(|name| &seen["headers"][name][0]);
        ensure!(seen["uri"] == "/there" && told == ["gil@example.org", "acme"], "{page}");
        Ok(())
    })
    .await
}

async fn install(world: &World) -> Result<Provider> {
    let provider = Provider::start(ADDRESS.parse()?).await?;
    let (id, secret) = provider.register(URL).await?;
    world.sh("", &format!("kubectl -n bko-console create secret generic gitea --from-literal secret={secret}")).await?;
    let scopes = ["openid", "email", "profile", "groups"];
    let oidc = json!({
        "issuer": provider.issuer(), "clientId": id, "clientSecret": "gitea", "scopes": scopes,
        "caBundle": provider.ca(),
    });
    write("provider.yaml", json!({"console": {"oidc": oidc}}).to_string())?;
    world.init(&format!("{PUBLIC} --values provider.yaml")).await?;
    // The old pod does not know the provider.
    let look = async || {
        let pods =
            world.sh("", "kubectl -n bko-console get pods -l app.kubernetes.io/name=bko-console -o name").await?;
        ensure!(pods.lines().count() == 1, "{pods}");
        Ok(())
    };
    eventually("the console has one pod", look).await.map(|()| provider)
}
