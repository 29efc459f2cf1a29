//! The console's database as a release has left it. `tests/released/README.md` tells how it was recorded.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::{Cluster, Test, eventually, sign_in, test};
use serde_json::Value;

use crate::api::two_factor::Authenticator;
use bko_testkit::api::actors::{browser, column};
use bko_testkit::api::console::{Console, Setup};

const RELEASES: [&str; 3] = ["58f59f6", "d646bee", "ad4338a"];
/// The person with a second factor, in the releases that have a file `totp-key`. She has the owner's password.
const LIN: &str = "lin@example.org";
const OWNER: (&str, &str) = ("ada@example.org", "recorded-password-7Tq");

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(the_database_of_a_release_opens_whole).guard(), test!(the_dump_of_a_release_is_loaded_whole).guard()]
}

fn recorded(release: &str, file: &str) -> Result<String> {
    Ok(std::fs::read_to_string(format!("tests/released/{release}/console/{file}"))?)
}

async fn the_database_of_a_release_opens_whole(cluster: Arc<Cluster>) -> Result<()> {
    for (release, database) in RELEASES.into_iter().zip(["released_tables", "released_tables_2", "released_tables_3"]) {
        let setup = Setup::with_database(&cluster, database).await?;
        let url = setup.database.as_deref().context("no database")?;
        // The server's user may not be able to read the checkout.
        let file = setup.write("sql", &recorded(release, "console.sql")?)?;
        setup.installation.postgres.sql_at(url, &format!("\\i {file}")).await?;
        opens_whole(&setup, release, 200).await.context(release)?;
        if release == "ad4338a" {
            is_migrated_with_a_way_back(&setup, release).await?;
        }
    }
    Ok(())
}

/// The table of lifetimes keeps its rows, and the dump for a rollback has no TOTP key in plain text.
async fn is_migrated_with_a_way_back(setup: &Setup, release: &str) -> Result<()> {
    let url = setup.database.as_deref().context("no database")?;
    let sql = async |statement: &str| setup.installation.postgres.sql_at(url, statement).await;
    assert_eq!(sql("SELECT count(*) FROM bko_console._bko_lifetimes_v1").await?, "3");
    let kept = sql("SELECT convert_from(bytes, 'UTF8') FROM bko_console._bko_dumps WHERE version = 2").await?;
    ensure!(kept.contains(LIN) && !kept.contains(recorded(release, "totp-key")?.trim()), "{kept}");
    Ok(())
}

async fn the_dump_of_a_release_is_loaded_whole(cluster: Arc<Cluster>) -> Result<()> {
    for (release, database) in RELEASES.into_iter().zip(["released_dump", "released_dump_2", "released_dump_3"]) {
        let setup = Setup::with_database(&cluster, database).await?;
        let database = bko_api_store::Database::of(|key| setup.database.clone().filter(|_| key == "url"))?;
        database.load(recorded(release, "console.dump")?.as_bytes(), false).await?;
        // A backup may look at the database before a console has migrated it.
        database.access_hash().await?;
        opens_whole(&setup, release, 401).await.context(release)?;
    }
    Ok(())
}

/// `of_session` is the status that the recorded session must get. A load closes it.
async fn opens_whole(setup: &Setup, release: &str, of_session: u16) -> Result<()> {
    // The recorded credentials would otherwise expire, and this test with them.
    let renew = "UPDATE bko_console.tokens SET expires_at = now() + '1 day'; \
                 UPDATE bko_console.sessions SET expires_at = now() + '1 day'";
    setup.installation.postgres.sql_at(setup.database.as_deref().context("no database")?, renew).await?;
    let console = setup.start().await?;
    console.explained(has_its_people(&console, release, of_session).await)?;
    match recorded(release, "totp-key") {
        Ok(key) => console.explained(has_its_second_factor(setup, &console, key.trim()).await),
        Err(_) => Ok(()),
    }
}

async fn has_its_second_factor(setup: &Setup, console: &Console, key: &str) -> Result<()> {
    let database = bko_api_store::Database::of(|key| setup.database.clone().filter(|_| key == "url"))?;
    eventually("the console has encrypted the key", async || {
        let mut dump = Vec::new();
        database.dump(&mut dump).await?;
        ensure!(!String::from_utf8(dump)?.contains(key), "it is in plain text");
        Ok(())
    })
    .await?;
    // The recording has used up a step of its own time, which may be ahead of this machine's clock.
    let url = setup.database.as_deref().context("no database")?;
    setup.installation.postgres.sql_at(url, "UPDATE bko_console.people SET totp_last_step = 0").await?;
    let (browser, address) = (browser()?, format!("{}/auth/signin?next=/api/me", console.url));
    let form = sign_in::by_password(&browser, &address, LIN, OWNER.1).await?.is(200)?;
    ensure!(form.url.path() == "/auth/two-factor", "no code is asked for: {form}");
    let code = Authenticator::new(key).next_code().await;
    let page = browser.submit(&form, &[("code", code.as_str())]).await?.is(200)?;
    ensure!(page.url.path() == "/api/me" && page.body.contains(LIN), "{page}");
    Ok(())
}

async fn has_its_people(console: &Console, release: &str, of_session: u16) -> Result<()> {
    let people = console.admin.get("/api/workspace/people").await?;
    let mut emails = vec![OWNER.0, "grace@example.org"];
    emails.extend(recorded(release, "totp-key").is_ok().then_some(LIN));
    ensure!(column(&people, "email") == emails, "{people}");
    let teams = console.admin.get("/api/teams").await?;
    ensure!(column(&teams, "name") == ["operations"] && teams.to_string().contains(OWNER.0), "{teams}");
    let grants = console.admin.get("/api/workspace/grants").await?;
    let mut roles = column(&grants, "role");
    roles.sort_unstable();
    ensure!(roles == ["developer", "owner", "viewer"], "{grants}");
    let trail = console.admin.get("/api/audit/verify").await?;
    ensure!(trail["entries"].as_u64() >= Some(5) && trail["brokenAt"].is_null(), "{trail}");

    sign_in::by_password(&browser()?, &format!("{}/auth/signin", console.url), OWNER.0, OWNER.1).await?.is(200)?;
    let saved: Value = serde_json::from_str(&recorded(release, "sign-in.json")?)?;
    let me = console.nobody.bearer(recorded(release, "ci-token")?.trim()).get("/api/me").await?;
    ensure!(me["email"] == OWNER.0, "{me}");
    let session = console.nobody.bearer(saved["token"].as_str().context("no session")?);
    let answer = session.call("GET /api/me", Value::Null).await?;
    ensure!(answer.status == of_session, "{answer}");
    Ok(())
}
