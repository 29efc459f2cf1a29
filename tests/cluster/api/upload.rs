//! An upload that stops halfway.

use std::io::Read as _;

use anyhow::{Result, bail, ensure};
use bko_testkit::eventually;
use futures::{StreamExt as _, stream};
use reqwest::{Body, RequestBuilder};
use sha2::{Digest as _, Sha256};
use tokio::task::JoinHandle;

use bko_testkit::api::client::{Answer, Client};
use bko_testkit::api::installation::SOURCES;
use bko_testkit::apps::project::Project;

/// More than the buffers on the way hold.
const HALF: usize = 1 << 20;

/// It consists of one byte, by which it is told from those of other tests. The store does not look into it.
pub(crate) struct Archive {
    pub(crate) path: String,
    byte: u8,
}

/// A body that begins and never ends.
pub(crate) fn endless(beginning: Vec<u8>) -> Body {
    Body::wrap_stream(stream::iter([Ok::<_, std::io::Error>(beginning)]).chain(stream::pending()))
}

impl Archive {
    pub(crate) fn new(project: &Project, byte: u8) -> Self {
        let hash = hex::encode(Sha256::digest(vec![byte; 2 * HALF]));
        Self { path: format!("/api/sources/{}/{hash}", project.name), byte }
    }

    pub(crate) fn put(&self, client: &Client) -> RequestBuilder {
        client.request(&format!("PUT {}", self.path))
    }

    pub(crate) fn whole(&self, client: &Client) -> RequestBuilder {
        self.put(client).body(vec![self.byte; 2 * HALF])
    }

    /// Returns when the store has a part of it, which it has only if the console streams.
    pub(crate) async fn begin(&self, client: &Client) -> Result<JoinHandle<Result<Answer>>> {
        let request = self.put(client).header("Content-Length", 2 * HALF).body(endless(vec![self.byte; HALF]));
        let upload = tokio::spawn(Answer::to(request));
        eventually("the store has a part of the upload", async || {
            ensure!(self.is_under_way() || upload.is_finished(), "it has none");
            Ok(())
        })
        .await?;
        if upload.is_finished() {
            bail!("half an upload is answered: {}", upload.await??);
        }
        Ok(upload)
    }

    pub(crate) async fn is_gone(&self) -> Result<()> {
        eventually("the store has dropped the part", async || {
            ensure!(!self.is_under_way(), "it is there");
            Ok(())
        })
        .await
    }

    fn is_under_way(&self) -> bool {
        std::fs::read_dir(format!("{SOURCES}/uploads")).into_iter().flatten().flatten().any(|file| {
            let mut first = [0];
            std::fs::File::open(file.path()).and_then(|mut file| file.read_exact(&mut first)).is_ok()
                && first == [self.byte]
        })
    }
}
