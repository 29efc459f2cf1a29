//! The files of a revision as an archive: for a build that must not get the token, or to be read as they arrive.

use std::fs::File;
use std::io::Write;
use std::time::Duration;

use bko_runtime::http_client::read_bounded;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::header::LOCATION;
use reqwest::{Method, Response};

use super::{Need, Repository, client, hash, refusal};
use crate::{Kind, Trouble};

const TIMEOUT: Duration = Duration::from_secs(300);
const MAX_ERROR_BYTES: usize = 4096;
const GZIP: [u8; 2] = [0x1f, 0x8b];
const REVISION: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'/');

/// A `tar.gz` that is arriving. Its reader limits its size.
pub struct Download {
    host: String,
    response: Response,
}

impl Download {
    /// The next bytes, or none at the end.
    pub async fn chunk(&mut self) -> Result<Option<Vec<u8>>, Trouble> {
        let chunk = self.response.chunk().await.map_err(|error| refusal::unreached(&self.host, error))?;
        Ok(chunk.map(Vec::from))
    }
}

impl Repository {
    /// Writes the forge's `tar.gz` of a commit, which may be the head of a fork's request, if it has up to `most` bytes.
    pub async fn archive(&self, commit: &str, file: &mut File, most: u64) -> Result<(), Trouble> {
        let commit = hash(commit)?;
        let mut download = self.request_archive(&commit).await?;
        let (mut size, mut start) = (0, Vec::<u8>::new());
        while let Some(chunk) = download.chunk().await? {
            size += chunk.len() as u64;
            if size > most {
                let message = format!("the archive of commit {} has more than {most} bytes", &commit[..7]);
                return Err(Trouble::new(message, "mark large files with export-ignore in .gitattributes"));
            }
            start.extend(chunk.iter().take(GZIP.len() - start.len()));
            file.write_all(&chunk)
                .map_err(|error| Trouble::temporary(format!("cannot store an archive ({error})"), "try again later"))?;
        }
        if start == GZIP { Ok(()) } else { Err(self.not_understood()) }
    }

    /// Begins to download the `tar.gz` of a branch, a tag or a commit.
    pub async fn download(&self, revision: &str) -> Result<Download, Trouble> {
        // No revision has such a part, and in a path it would lead elsewhere.
        if revision.split('/').any(|part| part.is_empty() || part.starts_with('.')) {
            let message = format!("{:?} is not a revision", super::line(revision));
            return Err(Trouble::new(message, "name a branch, a tag or a commit"));
        }
        let encoded = utf8_percent_encode(revision, REVISION).to_string();
        self.request_archive(&encoded).await
    }

    /// `revision` must be safe in a path and in a query.
    async fn request_archive(&self, revision: &str) -> Result<Download, Trouble> {
        let path = match self.kind {
            Kind::GitHub => format!("/tarball/{revision}"),
            Kind::GitLab => format!("/repository/archive.tar.gz?sha={revision}"),
            Kind::Gitea => format!("/archive/{revision}.tar.gz"),
        };
        let unreached = |error| refusal::unreached(&self.host, error);
        self.check_pause()?;
        let mut response = self.prepare(Method::GET, &path).timeout(TIMEOUT).send().await.map_err(unreached)?;
        if response.status().is_redirection() {
            response = self.follow(response).await?;
        }
        if !response.status().is_success() {
            let body = read_bounded(&mut response, MAX_ERROR_BYTES).await.unwrap_or_default();
            self.note_limit(response.status(), response.headers(), &body)?;
            return Err(refusal::of(self.kind, &self.host, Need::Archive, response.status()));
        }
        Ok(Download { host: self.host.clone(), response })
    }

    /// GitHub keeps archives on another server, and Gitea may. That one passes the guard too, and gets no token.
    async fn follow(&self, redirect: Response) -> Result<Response, Trouble> {
        let from = redirect.url();
        let url = redirect.headers().get(LOCATION).and_then(|to| from.join(to.to_str().ok()?).ok());
        let url = url.filter(|url| url.scheme() == "https" || url.scheme() == from.scheme());
        let url = url.ok_or_else(|| self.not_understood())?;
        let http = client(&url, self.tls.clone(), &self.guard).await?;
        let sent = http.get(url.clone()).timeout(TIMEOUT).send().await;
        sent.map_err(|error| refusal::unreached(url.host_str().unwrap_or_default(), error))
    }
}
