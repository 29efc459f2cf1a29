//! Where credentials come from: a login for one host, Docker's configuration, and the helpers that it names.
//!
//! `docker_credential` decodes the entries. Helpers are run here, because they need a time limit and a cleaned
//! environment, and because a configuration out of a Secret must never start a program.
#![expect(clippy::disallowed_methods, reason = "shell: reads Docker's configuration")]

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{Read as _, Seek as _};
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::Duration;
use std::{fmt, io};

use bko_base::printable;
use docker_credential::DockerCredential;
use serde::Deserialize;
use serde_json::Value;
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;

use crate::manifest::nullable;
use crate::reference::{DOCKER_HUB, canonical};
use crate::{Error, Repository};

const HELPER_LIMIT: Duration = Duration::from_secs(10);

/// What answers a challenge.
#[derive(Clone)]
#[cfg_attr(test, derive(Debug, PartialEq))]
pub(crate) enum Login {
    Anonymous,
    Password(String, String),
    /// An OAuth 2 refresh token.
    Identity(String),
}

/// The credentials of one user. The default is anonymous.
#[derive(Clone, Default)]
pub struct Credentials {
    login: Option<(String, Login)>,
    auths: BTreeMap<String, Value>,
    file: Option<PathBuf>,
    hidden: Vec<OsString>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Config {
    #[serde(deserialize_with = "nullable")]
    auths: BTreeMap<String, Value>,
    creds_store: Option<String>,
    #[serde(deserialize_with = "nullable")]
    cred_helpers: BTreeMap<String, String>,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").finish_non_exhaustive()
    }
}

impl Credentials {
    /// A user and a password or token, for one host.
    pub fn basic(host: &str, user: &str, password: &str) -> Self {
        Self { login: Some((canonical(host), Login::Password(user.into(), password.into()))), ..Self::default() }
    }

    /// Falls back to Docker's `config.json`, which is read when a registry asks. Its helpers run without the
    /// environment variables `hidden`.
    #[must_use]
    pub fn or_docker(self, file: Option<PathBuf>, hidden: Vec<OsString>) -> Self {
        Self { file, hidden, ..self }
    }

    /// The entries of a pull secret's `.dockerconfigjson`, if it is valid. Helpers in it are ignored.
    pub fn from_pull_secret(json: &[u8]) -> Option<Self> {
        Some(Self { auths: bko_base::json::from_slice::<Config>(json).ok()?.auths, ..Self::default() })
    }

    /// Whether a pull secret has an entry for this repository.
    pub fn covers(&self, repository: &Repository) -> bool {
        entry(&self.auths, repository).is_some()
    }

    /// The user and the password for a repository. An identity token is none, since a kubelet cannot use it.
    ///
    /// # Errors
    /// Docker's configuration cannot be read, or its helper fails.
    pub async fn password(&self, repository: &Repository) -> Result<Option<(String, String)>, Error> {
        Ok(match self.find(repository).await? {
            Login::Password(user, password) => Some((user, password)),
            Login::Anonymous | Login::Identity(_) => None,
        })
    }

    /// The login for a repository, or why its source failed.
    pub(crate) async fn find(&self, repository: &Repository) -> Result<Login, Error> {
        if let Some((_, login)) = self.login.as_ref().filter(|(host, _)| host == repository.host()) {
            return Ok(login.clone());
        }
        let config = self.file.as_deref().map(read).transpose()?.unwrap_or_default();
        let own = config.cred_helpers.iter().find(|(key, name)| !name.is_empty() && fit(key, repository).is_some());
        let stored = entry(&self.auths, repository).or_else(|| entry(&config.auths, repository));
        match (own, stored, config.creds_store.as_ref().filter(|name| !name.is_empty())) {
            (Some((_, helper)), ..) | (None, None, Some(helper)) => self.ask(helper, repository.host()).await,
            (None, stored, _) => Ok(stored.unwrap_or(Login::Anonymous)),
        }
    }

    async fn ask(&self, helper: &str, host: &str) -> Result<Login, Error> {
        let program = format!("docker-credential-{helper}");
        let failed = |why: String| Error::Configure(format!("{program:?} gave no credentials for \"{host}\": {why}"));
        if helper.contains(['/', '\\']) {
            return Err(failed("expected the name of a program, not a path".into()));
        }
        let server = if host == DOCKER_HUB { "https://index.docker.io/v1/" } else { host };
        let output = tokio::time::timeout(HELPER_LIMIT, self.run(&program, server)).await;
        let output = output.map_err(|_| failed("no answer in time".into()))?.map_err(|e| failed(e.to_string()))?;
        let answer: Value = bko_base::json::from_slice(&output.stdout).unwrap_or_default();
        match (answer["Username"].as_str(), answer["Secret"].as_str()) {
            (_, Some("")) => Ok(Login::Anonymous),
            (Some("<token>"), Some(token)) => Ok(Login::Identity(token.into())),
            (Some(user), Some(password)) => Ok(Login::Password(user.into(), password.into())),
            _ if output.stdout.starts_with(b"credentials not found") => Ok(Login::Anonymous),
            _ => Err(failed(complaint(&output))),
        }
    }

    async fn run(&self, program: &str, server: &str) -> io::Result<Output> {
        let mut command = Command::new(program);
        for name in &self.hidden {
            command.env_remove(name);
        }
        // An agent that the helper leaves running would keep a pipe open.
        let mut errors = tempfile::tempfile().ok();
        command.stderr(errors.as_ref().and_then(|file| file.try_clone().ok()).map_or(Stdio::null(), Stdio::from));
        command.arg("get").stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut child = command.spawn()?;
        if let Some(mut input) = child.stdin.take() {
            // A helper may answer without reading.
            let _ = input.write_all(server.as_bytes()).await;
        }
        let mut output = child.wait_with_output().await?;
        if let Some(file) = &mut errors {
            file.rewind()?;
            file.take(4096).read_to_end(&mut output.stderr)?;
        }
        Ok(output)
    }
}

/// Why a helper gave no login. The output of one that succeeded, and any JSON, may hold the secret.
fn complaint(output: &Output) -> String {
    let first = |bytes: &Vec<u8>| {
        let text = String::from_utf8_lossy(bytes);
        let line = text.lines().map(str::trim).find(|line| !line.is_empty())?;
        (!line.contains("{\"") && !line.starts_with('{')).then(|| printable::line(line, 300))
    };
    match [&output.stdout, &output.stderr].into_iter().find_map(first) {
        _ if output.status.success() => "its answer has no Username and Secret".to_owned(),
        Some(line) => format!("{line} ({})", output.status),
        None => output.status.to_string(),
    }
}

fn read(file: &Path) -> Result<Config, Error> {
    let failed = |why: String| Error::Configure(format!("cannot read credentials from {file:?}: {why}"));
    match bko_runtime::file::read(file) {
        // The parser's message may quote a secret.
        Ok(json) => bko_base::json::from_slice(&json).map_err(|e| failed(format!("line {} is not valid", e.line()))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Config::default()),
        Err(error) => Err(failed(error.to_string())),
    }
}

/// The most specific entry for a repository.
fn entry(auths: &BTreeMap<String, Value>, repository: &Repository) -> Option<Login> {
    let fitting = auths.iter().filter_map(|(key, entry)| Some((fit(key, repository)?, decode(entry)?)));
    fitting.max_by_key(|(rank, _)| *rank).map(|(_, login)| login)
}

fn decode(entry: &Value) -> Option<Login> {
    let mut entry = entry.as_object()?.clone();
    entry.retain(|_, value| value.as_str() != Some(""));
    let alone = format!(r#"{{"auths":{{"it":{}}}}}"#, Value::Object(entry));
    Some(match docker_credential::get_credential_from_reader(alone.as_bytes(), "it").ok()? {
        DockerCredential::IdentityToken(token) => Login::Identity(token),
        DockerCredential::UsernamePassword(user, password) => Login::Password(user, password),
    })
}

/// How well a key fits. As for the kubelet, it may have a scheme, `*` within labels of the host, and a path.
fn fit(key: &str, repository: &Repository) -> Option<(usize, bool)> {
    let key = key.split_once("://").map_or(key, |(_, rest)| rest).trim_end_matches('/');
    let (host, path) = key.split_once('/').unwrap_or((key, ""));
    let (host, path) = (canonical(host), if matches!(path, "v1" | "v2") { "" } else { path });
    let (pattern, labels) = (host.split('.'), repository.host().split('.'));
    let same = pattern.clone().count() == labels.clone().count() && pattern.zip(labels).all(|(p, l)| fits_label(p, l));
    let within = path.is_empty() || format!("{}/", repository.path()).starts_with(&format!("{path}/"));
    (same && within).then_some((path.len(), !host.contains('*')))
}

/// The last label carries the port, which a part of a name does not stand for.
fn fits_label(pattern: &str, label: &str) -> bool {
    let [(glob, wanted), (name, port)] = [pattern, label].map(|text| text.split_once(':').unwrap_or((text, "")));
    let Some((first, rest)) = glob.split_once('*') else { return pattern == label };
    let (middle, last) = rest.rsplit_once('*').unwrap_or(("", rest));
    let inner = name.strip_prefix(first).and_then(|name| name.strip_suffix(last));
    let left = inner.and_then(|inner| middle.split('*').try_fold(inner, |left, part| Some(left.split_once(part)?.1)));
    pattern == "*" || (wanted == port && left.is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_entry_serves_its_own_repositories_and_a_secret_starts_no_program() {
        let json = serde_json::json!({"credsStore": "absent", "credHelpers": {"r.io": "absent"}, "auths": {
            "https://index.docker.io/v1/": {"auth": "bWU6d2l0aDpjb2xvbg=="},
            "r.io": {"username": "all", "password": "p", "auth": ""},
            "r.io/team": {"username": "team", "password": "p"},
            "*.cloud.io": {"identitytoken": "t"},
            "empty.io": {},
        }});
        let credentials = Credentials::from_pull_secret(json.to_string().as_bytes()).unwrap();
        let password = |user: &str, password: &str| Login::Password(user.into(), password.into());
        for (name, want) in [
            ("alpine", password("me", "with:colon")),
            ("r.io/team/app", password("team", "p")),
            ("r.io/teams/app", password("all", "p")),
            ("eu.cloud.io/app", Login::Identity("t".into())),
            ("eu.cloud.io.evil.io/app", Login::Anonymous),
            ("r.io:5000/app", Login::Anonymous),
            ("empty.io/app", Login::Anonymous),
        ] {
            assert_eq!(credentials.find(&name.parse().unwrap()).await.unwrap(), want, "{name}");
        }
    }
}
