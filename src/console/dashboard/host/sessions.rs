//! One-time links, and the sessions that they give. Only hashes are kept. IO: one file, which holds the sessions.
#![expect(clippy::disallowed_methods, reason = "shell: reads the clock and its file, and draws secrets")]

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use bko_api::{Outcome, Problem, Reason};
use bko_runtime::lock;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tokio::io::AsyncWriteExt as _;

pub(super) const LINK: Duration = Duration::from_secs(600);
pub(super) const SESSION: Duration = Duration::from_secs(7 * 24 * 3600);
/// Of each kind. The oldest gives way.
const MOST: usize = 64;
const VERSION: u64 = 1;

/// The second at which each ends, by the hash of its secret.
type Secrets = BTreeMap<String, u64>;

pub(super) struct Sessions {
    links: Mutex<Secrets>,
    sessions: Mutex<Secrets>,
    /// None if a later version has written it. It is locked while it is written.
    file: Option<tokio::sync::Mutex<PathBuf>>,
}

/// In seconds since 1970.
pub(super) fn now() -> u64 {
    jiff::Timestamp::now().as_second().try_into().unwrap_or_default()
}

impl Sessions {
    /// A file that cannot be read holds no session.
    pub(super) fn open(file: PathBuf) -> Self {
        let mut kept: Value = bko_base::json::from_slice(&std::fs::read(&file).unwrap_or_default()).unwrap_or_default();
        if kept["version"].as_u64() > Some(VERSION) {
            tracing::warn!(
                "\"{}\" was written by a later version, so dashboard sessions last only until this process exits",
                file.display()
            );
            return Self { links: Mutex::default(), sessions: Mutex::default(), file: None };
        }
        let sessions = kept.get_mut("sessions").and_then(|it| bko_base::json::from_value(&it.take()).ok());
        Self { links: Mutex::default(), sessions: Mutex::new(sessions.unwrap_or_default()), file: Some(file.into()) }
    }

    /// The code of a new link.
    pub(super) fn link(&self, now: u64) -> Outcome<String> {
        add(&mut lock(&self.links), now, LINK)
    }

    /// Uses a link up, and returns the secret of a new session.
    pub(super) async fn redeem(&self, code: &str, now: u64) -> Outcome<String> {
        if lock(&self.links).remove(&hash(code)).is_none_or(|end| end <= now) {
            return Err(Problem::new(Reason::Unauthenticated, "this link has been used already, or has expired"));
        }
        let secret = add(&mut lock(&self.sessions), now, SESSION)?;
        self.save().await;
        Ok(secret)
    }

    pub(super) fn has(&self, secret: &str, now: u64) -> bool {
        lock(&self.sessions).get(&hash(secret)).is_some_and(|end| now < *end)
    }

    pub(super) async fn end(&self, secret: &str) {
        if lock(&self.sessions).remove(&hash(secret)).is_some() {
            self.save().await;
        }
    }

    async fn save(&self) {
        let Some(file) = &self.file else { return };
        let file = file.lock().await;
        let text = json!({"version": VERSION, "sessions": *lock(&self.sessions)}).to_string();
        if let Err(error) = write(&file, &text).await {
            tracing::warn!(%error, "cannot write \"{}\", so dashboard sessions last only until this process exits", file.display());
            // It may hold one that has ended.
            drop(tokio::fs::remove_file(&*file).await);
        }
    }
}

/// In place: half a file only signs everybody out.
async fn write(path: &Path, text: &str) -> io::Result<()> {
    let mut file = tokio::fs::File::options().write(true).create(true).truncate(true).mode(0o600).open(path).await?;
    file.write_all(text.as_bytes()).await?;
    file.flush().await?;
    file.sync_all().await
}

fn add(secrets: &mut Secrets, now: u64, lifetime: Duration) -> Outcome<String> {
    let mut bytes = [0; 24];
    getrandom::fill(&mut bytes)
        .map_err(|error| Problem::new(Reason::Failed, format!("cannot generate a secret: {error}")))?;
    secrets.retain(|_, end| now < *end);
    if secrets.len() >= MOST
        && let Some(oldest) = secrets.iter().min_by_key(|(_, end)| **end).map(|(hash, _)| hash.clone())
    {
        secrets.remove(&oldest);
    }
    let secret = hex::encode(bytes);
    secrets.insert(hash(&secret), now + lifetime.as_secs());
    Ok(secret)
}

fn hash(secret: &str) -> String {
    hex::encode(Sha256::digest(secret))
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn sign_in(sessions: &Sessions) -> String {
        sessions.redeem(&sessions.link(0).unwrap(), 0).await.unwrap()
    }

    #[tokio::test]
    async fn a_link_works_once_and_in_time_and_is_no_session() {
        let folder = tempfile::tempdir().unwrap();
        let sessions = Sessions::open(folder.path().join("sessions"));
        let [first, late] = [0, 0].map(|now| sessions.link(now).unwrap());
        assert!(!sessions.has(&first, 0) && sessions.redeem(&first, 599).await.is_ok());
        assert!(sessions.redeem(&first, 599).await.is_err() && sessions.redeem(&late, 600).await.is_err());
        let many = Vec::from_iter((0..=MOST as u64).map(|now| sessions.link(now).unwrap()));
        assert!(sessions.redeem(&many[0], 100).await.is_err() && sessions.redeem(&many[1], 100).await.is_ok());
    }

    #[tokio::test]
    async fn a_session_outlasts_the_process_unless_it_has_ended() {
        let folder = tempfile::tempdir().unwrap();
        let open = || Sessions::open(folder.path().join("sessions"));
        let before = open();
        let (kept, ended) = (sign_in(&before).await, sign_in(&before).await);
        before.end(&ended).await;
        assert!(open().has(&kept, 1) && !open().has(&ended, 1) && !open().has(&kept, SESSION.as_secs()));
        assert!(!std::fs::read_to_string(folder.path().join("sessions")).unwrap().contains(&kept));
    }

    #[tokio::test]
    async fn a_broken_file_is_replaced_and_a_later_one_is_kept() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("sessions");
        for (text, is_kept) in [("{\"vers", false), ("[]", false), ("{\"version\": 2}", true)] {
            std::fs::write(&file, text).unwrap();
            let sessions = Sessions::open(file.clone());
            assert!(sessions.has(&sign_in(&sessions).await, 1));
            assert_eq!(std::fs::read_to_string(&file).unwrap() == text, is_kept, "{text}");
        }
    }
}
