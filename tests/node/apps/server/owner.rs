//! The platform's first owner, who signs up with the link that an installation prints.

use anyhow::{Context as _, Result, ensure};
use bko_testkit::browser::Browser;
use bko_testkit::{eventually, sign_in};

use crate::apps::console::{PASSWORD, URL};
use bko_testkit::apps::world::{World, mentions};

const OWNER: &str = "owner@example.org";

/// Only a terminal is shown the link. The line must have no single quote.
pub(crate) fn at_a_terminal(line: &str) -> String {
    format!("script --quiet --return --command 'stty cols 200 rows 50; {line}' /dev/null")
}

pub(crate) async fn the_link_works_once(world: &World, printed: &str) -> Result<()> {
    let form = format!("{URL}/auth/owner");
    let rest = printed.rsplit_once(&format!("{form}#")).with_context(|| format!("no link in:\n{printed}"))?.1;
    let code = rest.split(|letter: char| !letter.is_ascii_graphic()).next().unwrap_or_default();
    mentions(&world.sh("", "bko-install cluster owner-link").await?, &[&format!("{form}#")])?;
    let (first, second) = (browser(world)?, browser(world)?);
    let page = first.open(&form).await?.is(200)?;
    let typed = |email| [("code", code), ("email", email), ("password", PASSWORD), ("again", PASSWORD)];
    let home = first.submit(&page, &typed(OWNER)).await?.is(200)?;
    ensure!(home.url.path().starts_with("/ui/"), "{home}");
    second.submit(&page, &typed("second@example.org")).await?.is(409)?;
    world.exits(5, "", "bko-install cluster owner-link").await?;
    world.exits(5, "", &format!("bko-install cluster reset-two-factor {OWNER}")).await?;
    let logs = "for namespace in bko-console bko-apps-edge; do
            kubectl -n $namespace get pods -o name | xargs -n 1 kubectl -n $namespace logs --all-containers
        done";
    ensure!(!world.sh("", logs).await?.contains(code), "a log has the code");
    Ok(())
}

pub(crate) async fn signs_in(world: &World) -> Result<()> {
    let (browser, form) = (browser(world)?, format!("{URL}/auth/signin"));
    eventually("the console has found its database", async || browser.open(&form).await?.is(200)).await?;
    let home = sign_in::by_password(&browser, &form, OWNER, PASSWORD).await?.is(200)?;
    ensure!(home.url.path().starts_with("/ui/"), "{home}");
    Ok(())
}

fn browser(world: &World) -> Result<Browser> {
    Ok(Browser::new(world.internet.visitor()?.build()?))
}
