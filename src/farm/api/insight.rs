//! The console's way to the role `insight`. IO: its listener, and the Secret with its token.

use std::sync::Mutex;
use std::time::Duration;

use bko_api::{Outcome, Problem, Reason};
use bko_farm_history::questions::{Asker, Unanswered};
use bko_farm_history_core::question::Question;
use bko_runtime::{lock, reason};
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};
use serde::Deserialize;
use serde_json::Value;

const SECRET: &str = "buildkit-operator-insight-token";
const TIMEOUT: Duration = Duration::from_secs(3);

/// Where the installer has put it.
#[derive(Deserialize)]
pub(super) struct Place {
    url: String,
    namespace: String,
}

pub(super) struct Insight {
    asker: Asker,
    namespace: String,
    secrets: Api<Secret>,
    /// A Secret of another namespace cannot be mounted, so it is read when it is first needed.
    token: Mutex<Option<String>>,
}

/// The answer of a farm that has no such role.
pub(super) fn off() -> Problem {
    Problem::new(Reason::Unavailable, "the build history is disabled on this farm")
        .hint("enable it with `bko-install cluster init --set insight.enabled=true`")
}

impl Insight {
    pub(super) fn new(client: Client, Place { url, namespace }: Place) -> anyhow::Result<Self> {
        let secrets = Api::namespaced(client, &namespace);
        Ok(Self { asker: Asker::new(&url)?, namespace, secrets, token: Mutex::default() })
    }

    pub(super) async fn ask(&self, question: &Question) -> Outcome<Value> {
        let known = lock(&self.token).clone();
        let token = match known {
            Some(token) => token,
            None => self.read_token().await?,
        };
        let answered = self.asker.ask(question, &token).await;
        *lock(&self.token) = Some(token).filter(|_| !matches!(answered, Err(Unanswered::Token)));
        answered.map_err(|why| self.problem(&why))?
    }

    fn problem(&self, why: &Unanswered) -> Problem {
        let kubectl = format!("kubectl -n {}", self.namespace);
        let hint = match why {
            Unanswered::Away => {
                format!("builds are not affected; `{kubectl} describe pod buildkit-operator-insight-0` shows the cause")
            }
            Unanswered::Token => {
                format!("run `{kubectl} delete pod buildkit-operator-insight-0`, so that insight reads the new token")
            }
            Unanswered::Version => {
                "wait for the upgrade to finish; `bko-install cluster status` shows its progress".to_owned()
            }
        };
        Problem::new(Reason::Unavailable, format!("insight, which stores the build history, {why}")).hint(hint)
    }

    async fn read_token(&self) -> Outcome<String> {
        let failed = |why: String| {
            let what = format!("the build history needs the Secret {}/{SECRET}: {why}", self.namespace);
            Problem::new(Reason::Unavailable, what)
                .hint("`bko-install cluster init` creates the Secret and the permission to read it")
        };
        let read = tokio::time::timeout(TIMEOUT, self.secrets.get(SECRET)).await;
        let read = read.map_err(|_| failed("the API server is not responding".into()))?;
        let secret = read.map_err(|error| failed(reason::of_request(&error)))?;
        let token =
            secret.data.unwrap_or_default().remove("token").ok_or_else(|| failed("the Secret has no token".into()))?;
        Ok(String::from_utf8_lossy(&token.0).trim().to_owned())
    }
}
