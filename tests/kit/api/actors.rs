//! What most tests begin with: people who are signed in, a project that runs, and the command line.

use std::process::Stdio;
use std::sync::Mutex;

use crate::browser::Browser;
use crate::executable::executable;
use crate::{Cluster, ROOT, in_time, sign_in};
use anyhow::{Context as _, Result, bail, ensure};
use serde_json::{Value, json};
use tokio::process::Command;

use crate::api::client::{Client, http, note};
use crate::api::console::Console;
use crate::apps::project::{Project, text};

/// Of everybody.
pub const PASSWORD: &str = "canary-password-8Hq";

/// The secrets that the product has made for tests. A last test searches for them.
pub static KEPT: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// Notes a secret, without the id that a token begins with.
pub fn keep(secret: &str) -> &str {
    KEPT.lock().unwrap().push(secret[secret.len().saturating_sub(24)..].into());
    secret
}

pub fn email(name: &str) -> String {
    format!("{name}@example.org")
}

pub fn browser() -> Result<Browser> {
    Ok(Browser::new(http("")?))
}

/// One field of each item of a list or a page.
pub fn column<'a>(list: &'a Value, field: &str) -> Vec<&'a str> {
    let items = list.as_array().or(list["items"].as_array());
    items.into_iter().flatten().map(|item| text(&item[field])).collect()
}

pub fn mentions(printed: &str, parts: &[&str]) -> Result<()> {
    ensure!(parts.iter().all(|part| printed.contains(part)), "want {parts:?} in:\n{printed}");
    Ok(())
}

impl Console {
    /// Adds a person with a password, and returns a browser that has signed in with it.
    pub async fn visitor(&self, name: &str) -> Result<Browser> {
        let (email, browser) = (email(name), browser()?);
        self.admin.send("POST /api/workspace/people", json!({"email": email, "password": PASSWORD})).await?;
        sign_in::by_password(&browser, &format!("{}/auth/signin", self.url), &email, PASSWORD).await?.is(200)?;
        Ok(browser)
    }

    /// A caller with the cookie of a browser's session, that names no origin.
    pub fn cookie_of(&self, browser: &Browser) -> Result<Client> {
        let cookie = browser.cookies(&self.ip).into_iter().find(|(name, _)| name == "shpyrd_session");
        let (name, session) = cookie.context("the browser has no session")?;
        Ok(self.nobody.with("Cookie", format!("{name}={}", keep(&session))))
    }

    /// A new person without a grant, who calls as a page of the console would.
    pub async fn person(&self, name: &str) -> Result<Client> {
        Ok(self.cookie_of(&self.visitor(name).await?)?.with("Origin", &self.url))
    }

    /// Grants a role in a project, or with an empty one on the platform. Returns the grant's path.
    pub async fn grant(&self, name: &str, role: &str, project: &str) -> Result<String> {
        let all =
            if project.is_empty() { "/api/workspace/grants" } else { &format!("/api/projects/{project}/members") };
        let grant = self.admin.send(&format!("POST {all}"), json!({"email": email(name), "role": role})).await?;
        Ok(format!("{all}/{}", text(&grant["id"])))
    }

    /// Makes a token of a person. Returns a caller with it, and its id.
    pub async fn token(&self, person: &Client, wanted: Value) -> Result<(Client, String)> {
        let issued = person.send("POST /api/tokens", wanted).await?;
        Ok((self.nobody.bearer(keep(text(&issued["token"]))), text(&issued["id"]).into()))
    }

    /// Creates a project and deploys an image to it. Returns the handle of that request too.
    pub async fn project(&self, cluster: &Cluster, name: &str) -> Result<(Project, String)> {
        let project = Project::named(cluster, name).await?;
        let deployed = async {
            self.admin.send("POST /api/projects?wait=true", json!({"name": name})).await?;
            self.admin.change(&project, "POST deploy", json!({"image": project.image("1").await?})).await
        };
        let handle = self.explained(deployed.await)?;
        Ok((project, handle))
    }
}

impl Client {
    /// Makes a change such as `POST rollback`, and follows it until it has succeeded. Returns its handle.
    pub async fn change(&self, project: &Project, line: &str, body: Value) -> Result<String> {
        let path = format!("/api/projects/{}", project.name);
        let submitted = self.send(&line.replace(' ', &format!(" {path}/")), body).await?;
        let handle = text(&submitted["handle"]);
        let mut lines = self.follow(&format!("{path}/requests/{handle}")).await?;
        let reported = async {
            while let Some(item) = lines.next().await? {
                ensure!(item["problem"].is_null() && item["report"]["problem"].is_null(), "{item}");
                if item["report"].is_object() {
                    return Ok(handle.to_owned());
                }
            }
            bail!("the stream has ended without a report")
        };
        project.explained(in_time(line, reported).await.flatten().with_context(|| line.to_owned()))
    }
}

/// The command line of somebody who has no kubeconfig, and a home of this name.
pub struct Terminal(pub &'static str);

impl Terminal {
    pub fn command(&self, words: &str) -> Result<Command> {
        let home = format!("{ROOT}/home/{}", self.0);
        std::fs::create_dir_all(&home)?;
        let mut command = Command::new(std::path::absolute(executable()?)?);
        command.args(words.split(' ')).env_clear().env("HOME", &home).current_dir(home);
        command.stdin(Stdio::null()).kill_on_drop(true);
        Ok(command)
    }

    /// Runs `bko-install WORDS`, which must end with this code. Returns its output, then its error output.
    pub async fn exits(&self, code: i32, words: &str) -> Result<String> {
        let output = in_time(words, self.command(words)?.output()).await??;
        let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        note("commands", &printed)?;
        ensure!(output.status.code() == Some(code), "`{words}` ended with {}, want {code}:\n{printed}", output.status);
        Ok(printed)
    }

    /// Runs `login`, and decides about it in a browser. Returns whether it has succeeded, and what it printed.
    pub async fn login(&self, console: &Console, browser: &Browser, decision: &str) -> Result<(bool, String)> {
        let ended = sign_in::login(self.command(&format!("login {}", console.url))?, browser, decision).await?;
        note("commands", &ended.1)?;
        Ok(ended)
    }
}
