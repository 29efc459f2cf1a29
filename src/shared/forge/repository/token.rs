//! What a forge says about the token itself.

use bko_runtime::http_client::read_bounded;
use jiff::Timestamp;
use reqwest::{Method, StatusCode};
use serde::Deserialize;
use serde_json::Value;

use super::{Need, Repository, refusal};
use crate::{Kind, Trouble};

const GITHUB_EXPIRY: &str = "github-authentication-token-expiration";
const LARGEST: usize = 64 << 10;

#[derive(Deserialize)]
struct GitLabToken {
    /// A day, at whose start in UTC the token ends.
    expires_at: Option<String>,
}

impl Repository {
    /// When the token expires, if the forge gives a date. The request is not conditional, since no ETag covers that.
    pub async fn token_expiry(&self) -> Result<Option<Timestamp>, Trouble> {
        let request = match (self.kind, self.url.rsplit_once("/projects/")) {
            (Kind::GitHub, _) => self.prepare(Method::GET, ""),
            (Kind::GitLab, Some((api, _))) => {
                self.http.get(format!("{api}/personal_access_tokens/self")).bearer_auth(&self.token)
            }
            _ => return Ok(None),
        };
        self.check_pause()?;
        let unreached = |error| refusal::unreached(&self.host, error);
        let mut response = request.send().await.map_err(unreached)?;
        let body = read_bounded(&mut response, LARGEST).await.map_err(unreached)?;
        self.note_limit(response.status(), response.headers(), &body)?;
        if !response.status().is_success() {
            return Err(refusal::of(self.kind, &self.host, Need::Repository, response.status()));
        }
        Ok(match self.kind {
            Kind::GitHub => response.headers().get(GITHUB_EXPIRY).and_then(|value| github_time(value.to_str().ok()?)),
            _ => gitlab_time(&body),
        })
    }

    /// Fails if the token may not read the checks of a branch. Only GitHub has a separate right for that.
    pub async fn require_readable_checks(&self, branch: &str) -> Result<(), Trouble> {
        if self.kind != Kind::GitHub {
            return Ok(());
        }
        let branch = percent_encoding::utf8_percent_encode(branch, percent_encoding::NON_ALPHANUMERIC).to_string();
        for (need, list) in [(Need::Statuses, "status"), (Need::CheckRuns, "check-runs")] {
            let path = format!("/commits/{branch}/{list}?per_page=1");
            let status = self.exchange(Method::GET, &path, Value::Null).await?.status;
            if status == StatusCode::FORBIDDEN {
                return Err(refusal::of(self.kind, &self.host, need, status));
            }
        }
        Ok(())
    }
}

fn github_time(header: &str) -> Option<Timestamp> {
    Timestamp::strptime("%Y-%m-%d %H:%M:%S %z", header.replace("UTC", "+0000")).ok()
}

fn gitlab_time(body: &[u8]) -> Option<Timestamp> {
    let day = bko_base::json::from_slice::<GitLabToken>(body).ok()?.expires_at?;
    format!("{day}T00:00:00Z").parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_dates_of_both_forges_are_read() {
        let want = Some("2030-01-02T00:00:00Z".parse::<Timestamp>().unwrap());
        assert_eq!(
            ["2030-01-02 00:00:00 UTC", "2030-01-01 19:00:00 -0500", "soon"].map(github_time),
            [want, want, None]
        );
        assert_eq!(gitlab_time(br#"{"expires_at":"2030-01-02"}"#), want);
        assert_eq!(gitlab_time(br#"{"expires_at":null}"#), None);
    }
}
