//! What a person does to sign in at the console.

use std::process::Stdio;

use anyhow::{Context as _, Result, ensure};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::process::Command;

use crate::browser::{Browser, Page};
use crate::in_time;

/// Opens an address that leads to the console's form, and fills that.
pub async fn by_password(browser: &Browser, url: &str, email: &str, password: &str) -> Result<Page> {
    let form = browser.open(url).await?.is(200)?;
    ensure!(form.url.path() == "/auth/signin", "want the form, got {form}");
    browser.submit(&form, &[("email", email), ("password", password)]).await
}

/// Runs `bko-install login`, and decides about its code in a browser that is signed in: `approve` or `deny`.
/// Returns whether the command has succeeded, and all that it printed.
pub async fn login(mut command: Command, browser: &Browser, decision: &str) -> Result<(bool, String)> {
    let mut child =
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true).spawn()?;
    let (mut errors, mut said) = (BufReader::new(child.stderr.take().context("no pipe")?), String::new());
    while !said.contains("/auth/device") {
        ensure!(in_time("login shows a code", errors.read_line(&mut said)).await?? > 0, "login has ended: {said}");
    }
    let word = |fits: fn(&str) -> bool| said.split_whitespace().find(|word| fits(word)).with_context(|| said.clone());
    let code = word(|word| word.len() == 9 && word.find('-') == Some(4))?;
    let page = browser.open(word(|word| word.contains("/auth/device"))?).await?.is(200)?;
    ensure!(page.body.contains(code), "the page does not show {code}: {page}");
    browser.submit(&page, &[("decision", decision)]).await?.is(200)?;
    in_time("login ends", errors.read_to_string(&mut said)).await??;
    let output = child.wait_with_output().await?;
    Ok((output.status.success(), said + &String::from_utf8_lossy(&output.stdout)))
}
