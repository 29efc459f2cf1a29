//! A person with an authenticator app. The app is written from RFC 6238, and shares no code with the console.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::browser::{Browser, Page};
use bko_testkit::sign_in::by_password;
use ring::hmac;
use serde_json::{Value, json};

use bko_testkit::api::actors::keep;
use bko_testkit::api::actors::{PASSWORD, browser, email};
use bko_testkit::api::client::Client;
use bko_testkit::api::console::Console;
use bko_testkit::apps::project::text;

pub(crate) struct Authenticator {
    /// In Base32.
    pub(super) key: String,
    last_step: i64,
}

fn current_step() -> i64 {
    jiff::Timestamp::now().as_second() / 30
}

impl Authenticator {
    pub(crate) fn new(key: &str) -> Self {
        Self { key: key.into(), last_step: 0 }
    }

    fn code_at(&self, step: i64) -> String {
        let value = |letter| "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567".find(letter).unwrap();
        let bits = String::from_iter(self.key.chars().map(|letter: char| format!("{:05b}", value(letter))));
        let key = Vec::from_iter((0..bits.len() / 8).map(|at| u8::from_str_radix(&bits[at * 8..][..8], 2).unwrap()));
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, &key), &step.to_be_bytes());
        let (tag, offset) = (tag.as_ref(), usize::from(tag.as_ref()[19] & 15));
        let number = u32::from_be_bytes(tag[offset..offset + 4].try_into().unwrap()) & 0x7fff_ffff;
        format!("{:06}", number % 1_000_000)
    }

    /// A valid code that it has not given before. The third in a row waits for the clock.
    pub(crate) async fn next_code(&mut self) -> String {
        while self.last_step > current_step() {
            tokio::time::sleep(Duration::from_millis(250)).await;
        }
        self.last_step = current_step().max(self.last_step + 1);
        self.code_at(self.last_step)
    }

    /// A code that is not valid in the next minutes.
    pub(super) fn wrong_code(&self) -> String {
        let valid = Vec::from_iter((-2..20).map(|offset| self.code_at(current_step() + offset)));
        (0..100).map(|number| format!("{number:06}")).find(|code| !valid.contains(code)).unwrap()
    }
}

pub(super) struct Account {
    pub(super) email: String,
    /// The session that has set it up.
    pub(super) session: Client,
    pub(super) app: Authenticator,
    pub(super) recovery_codes: Vec<String>,
}

pub(super) fn recovery_codes(answer: &Value) -> Result<Vec<String>> {
    let codes = answer["recoveryCodes"].as_array().context("no recovery codes")?;
    ensure!(codes.len() == 10, "{} recovery codes", codes.len());
    Ok(Vec::from_iter(codes.iter().map(|code| keep(text(code)).to_owned())))
}

impl Account {
    /// A new person with two-factor authentication.
    pub(super) async fn new(console: &Console, name: &str) -> Result<Self> {
        Self::enrol(console.person(name).await?, name).await
    }

    pub(super) async fn enrol(session: Client, name: &str) -> Result<Self> {
        let setup = session.send("POST /api/me/two-factor/setup", json!({"password": PASSWORD})).await?;
        let mut app = Authenticator::new(text(&setup["key"]));
        session.refused("POST /api/me/two-factor", json!({"code": app.wrong_code()}), (400, "Invalid")).await?;
        ensure!(session.get("/api/me/two-factor").await?["enabled"] == false, "a wrong code has turned it on");
        let enabled = session.send("POST /api/me/two-factor", json!({"code": app.next_code().await})).await?;
        Ok(Self { email: email(name), session, app, recovery_codes: recovery_codes(&enabled)? })
    }

    /// Enters the password in a new browser, which must then be asked for a code.
    pub(super) async fn challenge(&self, console: &Console) -> Result<(Browser, Page)> {
        let (browser, form) = (browser()?, format!("{}/auth/signin?next=/api/me", console.url));
        let page = by_password(&browser, &form, &self.email, PASSWORD).await?.is(200)?;
        ensure!(page.url.path() == "/auth/two-factor", "no code is asked for: {page}");
        ensure!(console.cookie_of(&browser).is_err(), "the password alone has given a session");
        Ok((browser, page))
    }

    /// Enters the password and this code in a new browser, which must then get this status.
    pub(super) async fn sign_in(&self, console: &Console, code: &str, status: u16) -> Result<Browser> {
        let (browser, form) = self.challenge(console).await?;
        let page = browser.submit(&form, &[("code", code)]).await?.is(status)?;
        ensure!(console.cookie_of(&browser).is_ok() == (status == 200), "{page}");
        ensure!(status != 200 || page.url.path() == "/api/me" && page.body.contains(&self.email), "{page}");
        Ok(browser)
    }
}
