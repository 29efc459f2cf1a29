//! The webhook of a repository. It is known by its URL, so nobody stores its id.

use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

use super::{Need, Repository, text};
use crate::{Kind, Trouble};

impl Repository {
    /// Has the forge call `url` after pushes, and when pull requests or checks change. An earlier webhook with that
    /// URL is replaced, since not every forge can change a secret.
    pub async fn register_hook(&self, url: &str, secret: &str) -> Result<(), Trouble> {
        self.remove_hook(url).await?;
        let config = json!({"url": url, "content_type": "json", "secret": secret});
        let hook = match self.kind {
            Kind::GitHub => {
                json!({"active": true, "config": config, "events": ["push", "pull_request", "status", "check_run"]})
            }
            Kind::Gitea => {
                json!({"type": "gitea", "active": true, "config": config, "events": ["push", "pull_request", "status"]})
            }
            Kind::GitLab => json!({
                "url": url, "token": secret, "enable_ssl_verification": true,
                "push_events": true, "merge_requests_events": true, "pipeline_events": true,
            }),
        };
        self.send(Need::Hooks, Method::POST, "/hooks", hook).await.map(drop)
    }

    /// Removes every webhook with this URL.
    pub async fn remove_hook(&self, url: &str) -> Result<(), Trouble> {
        let pointer = if self.kind == Kind::GitLab { "/url" } else { "/config/url" };
        for hook in self.all(Need::Hooks, "/hooks", "").await? {
            if text(&hook, pointer) != url {
                continue;
            }
            let id = hook["id"].as_u64().ok_or_else(|| self.not_understood())?;
            let answer = self.exchange(Method::DELETE, &format!("/hooks/{id}"), Value::Null).await?;
            if answer.status != StatusCode::NOT_FOUND {
                self.accept(Need::Hooks, answer)?;
            }
        }
        Ok(())
    }
}
