//! An app, its checkout, and what its developer types there.

use anyhow::{Context as _, Result};
use bko_apps_core::edge;
use bko_testkit::eventually;

use crate::apps::running::Running;
use bko_testkit::apps::world::{World, mentions, write};

/// Serves its folder on `PORT`.
pub(super) const SERVER: &str = r#"import http.server, os, signal, sys

signal.signal(signal.SIGTERM, lambda *_: sys.exit())
address = ("0.0.0.0", int(os.environ["PORT"]))
server = http.server.HTTPServer(address, http.server.SimpleHTTPRequestHandler)
print("listening on %s:%d" % address, file=sys.stderr)
server.serve_forever()
"#;

pub(super) const DOCKERFILE: &str = r#"FROM python:slim
WORKDIR /app
COPY . .
CMD ["python", "server.py"]
"#;

pub(super) struct Project<'a> {
    pub(super) world: &'a World,
    /// That of its folder too.
    pub(super) name: &'static str,
}

impl Project<'_> {
    pub(super) async fn create(&self) -> Result<()> {
        self.world.sh("", &format!("git init --quiet {0}; bko-install app create {0}", self.name)).await.map(drop)
    }

    pub(super) async fn destroy(&self) -> Result<String> {
        self.app(0, &format!("destroy --confirm {} --delete-data", self.name)).await
    }

    pub(super) async fn sh(&self, script: &str) -> Result<String> {
        self.world.sh(self.name, script).await
    }

    /// Commits these files in place of all others. Of two with one path, the later counts.
    pub(super) async fn commit(&self, files: &[(&str, &str)]) -> Result<()> {
        self.sh("find . -mindepth 1 -maxdepth 1 ! -name .git -exec rm -rf {} +").await?;
        for (path, content) in files {
            write(&format!("{}/{path}", self.name), content)?;
        }
        let commit =
            "find . -name '*.sh' -exec chmod +x {} +; git add --all; git commit --allow-empty --message Change";
        self.sh(commit).await.map(drop)
    }

    /// Commits a site with this page, and these files beside its own or in their place.
    pub(super) async fn commit_site(&self, page: &str, files: &[(&str, &str)]) -> Result<()> {
        self.commit(&[&[("Dockerfile", DOCKERFILE), ("server.py", SERVER), ("index.html", page)], files].concat()).await
    }

    /// Deploys a site that works.
    pub(super) async fn deploy_site(&self, page: &str, files: &[(&str, &str)]) -> Result<String> {
        self.commit_site(page, files).await?;
        self.deploy_and_see(&[page]).await
    }

    /// Returns what the deploy has printed.
    pub(super) async fn deploy_and_see(&self, words: &[&str]) -> Result<String> {
        let printed = self.app(0, "deploy").await?;
        self.serves("/", words).await?;
        Ok(printed)
    }

    /// Starts `bko-install app VERB`.
    pub(super) fn start(&self, verb: &str, rest: &str) -> Result<Running> {
        Running::start(self.world, self.name, format!("bko-install app {verb} -a {} {rest}", self.name).trim_end())
    }

    /// Runs `bko-install app VERB`, which must end with this code.
    pub(super) async fn app(&self, code: i32, verb: &str) -> Result<String> {
        self.start(verb, "")?.ends(code).await
    }

    /// The app answers through the edge with these words, and with a certificate of the platform.
    pub(super) async fn serves(&self, path: &str, words: &[&str]) -> Result<()> {
        let address = self.world.address(edge::NAMESPACE, edge::NAME).await?;
        let ask = format!(
            "bko-install cluster ca >../{0}.pem
            curl --fail --silent --show-error --max-time 10 --cacert ../{0}.pem --connect-to ::{address}:443 \
                https://{0}.apps.localhost{path}",
            self.name
        );
        // kube-proxy and the edge learn of a change a moment after everybody else.
        eventually("the page", async || mentions(&self.sh(&ask).await?, words)).await
    }

    /// A number of the App's status, such as `liveRelease`.
    pub(super) async fn number(&self, field: &str) -> Result<u64> {
        self.world.app(self.name).await?["status"][field].as_u64().with_context(|| format!("there is no {field}"))
    }
}
