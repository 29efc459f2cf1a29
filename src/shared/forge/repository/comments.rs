//! The one comment on a pull request that is kept up to date.

use reqwest::Method;
use ring::digest::{SHA256, digest};
use serde_json::json;

use super::{MOST_PAGES, Need, Repository, text};
use crate::{Kind, Trouble};

impl Repository {
    /// Makes or edits the comment that belongs to `key`. Writes only a change, so it is safe to repeat.
    ///
    /// The comment begins with a hidden hash of key and number. Nobody else knows that before the comment is there,
    /// provided that the key cannot be guessed. So the oldest comment with it is ours, whoever holds the token today.
    pub async fn comment(&self, number: u64, key: &str, markdown: &str) -> Result<(), Trouble> {
        let mark = digest(&SHA256, format!("{key}/{number}").as_bytes());
        let mark = format!("<!-- {} -->", hex::encode(&mark.as_ref()[..16]));
        let body = format!("{mark}\n\n{}", markdown.trim());
        let (comments, order) = match self.kind {
            Kind::GitLab => (format!("{}/notes", self.request_path(number)), "?order_by=created_at&sort=asc"),
            Kind::GitHub | Kind::Gitea => (format!("/issues/{number}/comments"), ""),
        };
        let listing = self.list(Need::Comments, &format!("{comments}{order}"), "", MOST_PAGES).await?;
        let (method, path) = match listing.items.iter().find(|comment| text(comment, "/body").starts_with(&mark)) {
            Some(ours) if text(ours, "/body").trim_end() == body.trim_end() => return Ok(()),
            Some(ours) => {
                let id = ours["id"].as_u64().ok_or_else(|| self.not_understood())?;
                match self.kind {
                    Kind::GitLab => (Method::PUT, format!("{comments}/{id}")),
                    Kind::GitHub | Kind::Gitea => (Method::PATCH, format!("/issues/comments/{id}")),
                }
            }
            None if listing.is_whole => (Method::POST, comments),
            None => {
                let message = format!("pull request {number} has more than {MOST_PAGES} pages of comments");
                return Err(Trouble::new(message, "no further comment is posted"));
            }
        };
        self.send(Need::Comments, method, &path, json!({"body": body})).await.map(drop)
    }
}
