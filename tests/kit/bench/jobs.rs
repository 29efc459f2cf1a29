//! What a CI job does: it changes one line of a real project, and builds and pushes its image.

use std::path::PathBuf;
use std::process::Command;
use std::time::Instant;

use crate::host::ROOM;
use crate::process::{combined_output, output};
use crate::tools::Tools;
use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

/// `tests/tools/benches/ci_job.sh` fetches it.
pub struct Project {
    pub language: &'static str,
    /// The file that changes, and a text in it that reaches the image.
    line: (&'static str, &'static str),
    /// What follows the first `FROM`. Its last step copies the result.
    dockerfile: &'static str,
}

const PROJECTS: [Project; 3] = [
    Project {
        language: "Go",
        line: ("src/options.go", "fzf is an interactive filter program"),
        dockerfile: "COPY vendor vendor
COPY . .
RUN --mount=type=cache,target=/root/.cache/go-build CGO_ENABLED=0 GOTOOLCHAIN=local go build -o /fzf .
FROM scratch
COPY --from=build /fzf /fzf",
    },
    Project {
        language: "Node",
        line: ("src/internal/util/EmptyError.ts", "no elements in sequence"),
        dockerfile: "COPY packages packages
RUN npm install --offline --no-audit --no-fund --no-update-notifier ./packages/*.tgz
COPY src src
RUN --mount=type=cache,target=/cache node_modules/.bin/tsc --incremental --tsBuildInfoFile /cache/state \
    --outDir /cache/dist --target es2018 --module commonjs --lib esnext,dom --declaration --importHelpers \
    src/index.ts && cp -r /cache/dist /dist
FROM $BASE
COPY --from=build /dist /dist",
    },
    Project {
        language: "Rust",
        line: ("src/main.rs", "Print some data from the file"),
        dockerfile: "COPY vendor vendor
COPY . .
RUN --mount=type=cache,target=/src/target cargo build --release --frozen && cp target/release/toml /toml
FROM scratch
COPY --from=build /toml /toml",
    },
];

/// The command line, without the flag that Cargo adds.
pub fn arguments() -> Vec<String> {
    std::env::args().skip(1).filter(|word| word != "--bench").collect()
}

/// The projects in these languages, or all.
pub fn chosen(languages: Vec<String>) -> Result<Vec<&'static Project>> {
    let find = |name: String| {
        let project = PROJECTS.iter().find(|project| project.language.eq_ignore_ascii_case(&name));
        project.with_context(|| format!("no project is in \"{name}\"; want go, node or rust"))
    };
    let named: Vec<_> = languages.into_iter().map(find).collect::<Result<_>>()?;
    Ok(if named.is_empty() { PROJECTS.iter().collect() } else { named })
}

/// A checkout on a runner that has buildx alone.
pub struct Job {
    pub project: &'static Project,
    pub repo: String,
    /// Such as `127.0.0.1:5000/go`.
    pub images: String,
    checkout: PathBuf,
    programs: PathBuf,
    original: String,
    commit: u32,
}

impl Job {
    /// Checks the project out, and pushes its base image.
    pub async fn new(tools: &Tools, project: &'static Project, registry: &str) -> Result<Self> {
        let name = project.language.to_lowercase();
        let fetched = tools.file(&format!("../ci-job/{name}"));
        ensure!(fetched.is_dir(), "{} does not exist\n\nhint: run tests/tools/benches/ci_job.sh", fetched.display());
        let (images, checkout) = (format!("{registry}/{name}"), PathBuf::from(format!("{ROOM}/checkout-{name}")));
        let mut copy = Command::new("cp");
        copy.arg("--recursive").arg(fetched.join("checkout")).arg(&checkout);
        output(copy).await?;
        let mut push = Command::new(tools.file("oras"));
        push.current_dir(&fetched).args(["push", "--plain-http", &format!("{images}/base:1")]);
        push.arg("--config=config.json:application/vnd.oci.image.config.v1+json");
        push.arg("layer.tar.gz:application/vnd.oci.image.layer.v1.tar+gzip");
        output(push).await?;
        let head = format!("ARG BASE={images}/base:1\nFROM $BASE AS build\nWORKDIR /src");
        std::fs::write(checkout.join("Dockerfile"), format!("{head}\n{}\n", project.dockerfile))?;
        let original = std::fs::read_to_string(checkout.join(project.line.0))?;
        let (repo, programs) = (format!("github.com/acme/{name}"), tools.file(""));
        let mut job = Self { project, repo, images, checkout, programs, original, commit: 0 };
        job.change()?;
        Ok(job)
    }

    /// Makes the next commit.
    pub fn change(&mut self) -> Result<()> {
        self.commit += 1;
        let (file, text) = self.project.line;
        Ok(std::fs::write(self.checkout.join(file), self.original.replacen(text, &self.text(), 1))?)
    }

    fn text(&self) -> String {
        format!("{} in commit {:04}", self.project.line.1, self.commit)
    }

    /// The seconds of `bko-install build`, which `command` begins.
    pub async fn on_the_farm(&self, mut command: Command) -> Result<f64> {
        command.args(["--repo", &self.repo]);
        self.run(Instant::now(), command).await
    }

    /// The seconds since `begun` of what a job does without a farm: `buildx create` and `buildx build`.
    pub async fn by_hand(&self, begun: Instant, daemon: &[&str], flags: &[&str]) -> Result<f64> {
        let name = format!("job-{}", fastrand::u64(..));
        let [mut create, mut build] = [(); 2].map(|()| Command::new(self.programs.join("buildx")));
        self.furnish(&mut create).args(["create", "--driver=remote", "--name", &name]).args(daemon);
        output(create).await?;
        build.args(["build", "--builder", &name]).args(flags);
        self.run(begun, build).await
    }

    fn furnish<'a>(&self, command: &'a mut Command) -> &'a mut Command {
        command.env("PATH", &self.programs).env("BUILDX_CONFIG", format!("{ROOM}/buildx")).current_dir(&self.checkout)
    }

    async fn run(&self, begun: Instant, mut build: Command) -> Result<f64> {
        self.furnish(&mut build).args([
            "--progress=plain",
            "--push",
            "--tag",
            &format!("{}/app:latest", self.images),
            ".",
        ]);
        let printed = combined_output(build).await?;
        let took = begun.elapsed().as_secs_f64();
        self.check_image().await.with_context(|| format!("the image lacks the changed line:\n{printed}"))?;
        Ok(took)
    }

    /// The last layer in the registry must hold this commit's text.
    async fn check_image(&self) -> Result<()> {
        let oras = self.programs.join("oras");
        let mut fetch = Command::new(&oras);
        fetch.args(["manifest", "fetch", "--plain-http", &format!("--platform=linux/{}", arch())]);
        fetch.arg(format!("{}/app:latest", self.images));
        let manifest: Value = serde_json::from_str(&output(fetch).await?)?;
        let layer = manifest["layers"].as_array().and_then(|all| all.last()?["digest"].as_str()).context("no layer")?;
        let mut search = Command::new("sh");
        search.args(["-c", r#""$0" blob fetch --plain-http --output - "$1" | gunzip | grep -acF "$2""#]).arg(oras);
        search.args([format!("{}/app@{layer}", self.images), self.text()]);
        output(search).await.map(drop)
    }
}

pub fn arch() -> &'static str {
    if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" }
}
