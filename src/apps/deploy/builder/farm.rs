//! Builds in the farm by running `bko-install build`, which routes, waits for its turn and releases.
//! IO: files in the work folder, a child, signals.
#![expect(clippy::disallowed_methods, reason = "reads mounted credentials, and times its pauses")]

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use bko_apps_core::api::{BuildFailure, BuildPhase};
use bko_apps_core::job::Order;
use bko_base::buildkit::{DEPLOY_APP, DEPLOY_BY, DEPLOY_NUMBER};
use bko_runtime::os::{self, Stop, Stops};
use serde::Deserialize;
use serde_json::{Map, Value};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;
use tokio::time::Instant;

use crate::BuildArgs;
use crate::log::Log;
use crate::progress::{DAEMON_UNREACHABLE, Progress, STARTING};
use crate::report::{broken, failure, json};
use crate::verdict;

/// The Job's deadline ends the wait, not this.
const ROUTE_WAIT: &str = "24h";
const RESULT_FILE: &str = "result.json";
/// The client's reason when the farm refuses a build, as it does for an architecture that it cannot serve.
const ROUTE_REFUSED: &str = "Unauthorized";

/// `NAME=VALUE` as one word, so that no value is taken for a flag.
pub(crate) fn option(name: &str, value: impl AsRef<OsStr>) -> OsString {
    [name.as_ref(), "=".as_ref(), value.as_ref()].into_iter().collect()
}

/// What the client writes to its `--result-file`.
#[derive(Default, Deserialize)]
struct Outcome {
    reason: String,
    error: Option<ClientError>,
}

#[derive(Deserialize)]
struct ClientError {
    message: String,
    causes: Vec<String>,
    hint: Option<String>,
}

/// A build that has ended by itself.
#[derive(Debug)]
pub(crate) struct Ended {
    pub(crate) progress: Progress,
    failure: Option<BuildFailure>,
    /// The client's reason; empty if it was killed.
    reason: String,
}

impl Ended {
    pub(crate) fn result(&self) -> Result<(), BuildFailure> {
        self.failure.clone().map_or(Ok(()), Err)
    }
}

/// Failures that may pass.
#[derive(Debug, Default)]
pub(crate) struct Outage {
    pub(crate) failures: u32,
    began: Option<Instant>,
}

impl Outage {
    /// Counts a failure. None when patience is over.
    fn pause(&mut self, patience: Duration) -> Option<Duration> {
        self.failures += 1;
        verdict::pause(self.failures, self.began.get_or_insert_with(Instant::now).elapsed(), patience)
    }
}

/// The way to the farm.
pub(crate) struct Farm<'a> {
    pub(crate) args: &'a BuildArgs,
    pub(crate) order: &'a Order,
    pub(crate) log: &'a mut Log,
    /// The architecture of the daemon that builds.
    pub(crate) arch: Option<&'a str>,
    /// The name to push, with a tag.
    pub(crate) image: String,
    /// The work folder, or that of one architecture in it.
    folder: PathBuf,
    /// Whether the steps are the platform's own, and not shown.
    pub(crate) quiet: bool,
    /// Whether the app is built without its cache, on freshly pulled base images.
    pub(crate) no_cache: bool,
    /// A client of the registry that has logged in during a build.
    pub(crate) registry: Option<bko_registry::Client>,
    /// What was said while waiting for a daemon.
    notices: BTreeSet<String>,
    stops: Stops,
}

impl<'a> Farm<'a> {
    /// Furnishes the work folder.
    pub(crate) fn open(args: &'a BuildArgs, order: &'a Order, log: &'a mut Log) -> Result<Self, BuildFailure> {
        let stops = Stops::listen().map_err(|error| broken("listen for signals", &error))?;
        log.hide_secrets_of(order);
        let arch = order.settings.arch.first().map(String::as_str);
        let (image, folder) = (order.image.clone(), args.work_dir.clone());
        let (registry, notices) = (None, BTreeSet::new());
        let farm =
            Self { args, order, log, arch, image, folder, quiet: false, no_cache: false, registry, notices, stops };
        farm.furnish().map(|()| farm)
    }

    /// Goes on with one of several architectures, which has its own daemon, tag and folder.
    pub(crate) fn turn_to(&mut self, arch: &'a str) -> Result<(), BuildFailure> {
        (self.arch, self.image) = (Some(arch), format!("{}-{arch}", self.order.image));
        self.folder = self.args.work_dir.join(arch);
        self.notices.clear();
        self.furnish()
    }

    fn furnish(&self) -> Result<(), BuildFailure> {
        let args = self.args;
        let pull = args.pull_dir.join(".dockerconfigjson");
        let pull = if pull.exists() { read(&pull)? } else { "{}".into() };
        let config = docker_config(&pull, &read(&args.credentials_dir.join(".dockerconfigjson"))?)?;
        self.write("docker/config.json", &config)?;
        self.write("trust/ca.pem", &read(&args.credentials_dir.join("ca.pem"))?)?;
        std::fs::create_dir_all(self.path("tmp")).map_err(|error| broken("write to the work folder", &error))
    }

    /// A path in the work folder.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    /// Writes a file there.
    pub(crate) fn write(&self, name: &str, text: &str) -> Result<PathBuf, BuildFailure> {
        let path = self.path(name);
        let written = crate::tree::make_folders(&path.with_file_name("")).and_then(|()| std::fs::write(&path, text));
        let written = written.and_then(|()| crate::inputs::stamp(&path));
        written.map_err(|error| broken(&format!("write \"{}\"", path.display()), &error))?;
        Ok(path)
    }

    /// Reads a file, whose content the log hides from now on.
    pub(crate) fn secret(&mut self, path: &Path) -> Result<String, BuildFailure> {
        read(path).inspect(|value| self.log.hide(value))
    }

    /// Waits for something, unless the Job is told to end.
    pub(crate) async fn unless_stopped<T>(&mut self, work: impl Future<Output = T>) -> Result<T, BuildFailure> {
        tokio::select! {
            biased;
            stop = self.stops.next() => Err(stopped(stop)),
            done = work => Ok(done),
        }
    }

    /// Says why, and pauses before another try. Returns the failure when patience is over.
    pub(crate) async fn wait_out(&mut self, outage: &mut Outage, failure: BuildFailure) -> Result<(), BuildFailure> {
        let Some(pause) = outage.pause(self.args.patience) else { return Err(failure) };
        self.log.say(&format!("{}; trying again in {:.0}s", failure.cause, pause.as_secs_f32()));
        self.unless_stopped(tokio::time::sleep(pause)).await
    }

    fn notice(&mut self, line: &str) {
        if self.notices.insert(line.to_owned()) {
            self.log.say(line);
        }
    }

    /// Runs `bko-install build` with these further words, and shows its progress.
    pub(crate) async fn build(&mut self, words: &[OsString]) -> Result<Ended, BuildFailure> {
        let mut outage = Outage::default();
        loop {
            let ended = self.attempt(words).await?;
            match ended.result() {
                Err(failure) if ended.progress.vertexes.is_empty() && ended.reason == DAEMON_UNREACHABLE => {
                    let pause = outage.pause(self.args.patience).ok_or(failure)?;
                    self.notice(STARTING);
                    self.unless_stopped(tokio::time::sleep(pause)).await?;
                }
                _ => return Ok(ended),
            }
        }
    }

    async fn attempt(&mut self, words: &[OsString]) -> Result<Ended, BuildFailure> {
        let failed = |error| broken("run the farm's client", &error);
        // A client that ends before it opens the file must not seem to repeat the last result.
        self.write(RESULT_FILE, "")?;
        let mut child = self
            .command()
            .and_then(|mut command| command.args(with_origin(words, self.order)).spawn())
            .map_err(failed)?;
        let stderr = child.stderr.take().ok_or_else(|| failed(io::ErrorKind::BrokenPipe.into()))?;
        let (mut lines, mut stop) = (BufReader::new(stderr).split(b'\n'), None);
        let mut progress =
            self.arch.filter(|_| self.order.settings.arch.len() > 1).map(Progress::of).unwrap_or_default();
        loop {
            tokio::select! {
                // The client then ends the builder and releases the daemon.
                signal = self.stops.next() => os::forward(&mut child, *stop.insert(signal)),
                line = lines.next_segment() => {
                    let Some(line) = line.map_err(failed)? else { break };
                    let shown = progress.read(&String::from_utf8_lossy(&line));
                    if progress.vertexes.last().is_some_and(|vertex| vertex.name == "exporting to image") {
                        self.log.phase = BuildPhase::Pushing;
                    }
                    if progress.vertexes.is_empty() {
                        shown.iter().for_each(|line| self.notice(line));
                    } else if !self.quiet {
                        shown.iter().for_each(|line| self.log.say(line));
                    }
                }
            }
        }
        let succeeded = child.wait().await.map_err(failed)?.success();
        let result = std::fs::read(self.path(RESULT_FILE)).unwrap_or_default();
        let Outcome { reason, error } = bko_base::json::from_slice(&result).unwrap_or_default();
        // Of a flag that cannot be parsed, the client prints more than it writes to the file.
        let is_printed = reason == "InvalidInput" && !progress.error.is_empty();
        if let Some(ClientError { message, causes, hint }) = error.filter(|_| !is_printed) {
            progress.error = causes.iter().fold(message, |text, cause| format!("{text}; caused by: {cause}"));
            if let Some(hint) = hint.filter(|_| !progress.vertexes.is_empty() && !self.quiet) {
                self.log.say(&format!("hint: {hint}"));
            }
        }
        let mut failure = (!succeeded).then(|| verdict::judge(&progress, |text| self.log.clean(text)));
        if let Some(arch) = self.arch.filter(|_| reason == ROUTE_REFUSED) {
            failure = failure.map(|refusal| verdict::advise_architecture(refusal, arch));
        }
        stop.map_or(Ok(Ended { progress, failure, reason }), |stop| Err(stopped(stop)))
    }

    fn command(&self) -> io::Result<Command> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["build", "--no-color", "--builder=buildctl", "--progress=rawjson", "--retries=2"]).args([
            option("--result-file", self.path(RESULT_FILE)),
            option("--route-wait", ROUTE_WAIT),
            option("--buildd-url", &self.order.farm_url),
            option("--repo", &self.order.repo),
            option("--ca", self.path("trust/ca.pem")),
            option("--id-token-file", &self.args.token_file),
        ]);
        command.args(self.no_cache.then_some("--pull"));
        // With `--platform`, BuildKit would write that into the image, whatever its base is for.
        command.args(self.arch.map(|arch| option("--arch", arch)));
        command.env("HOME", self.path("tmp")).env("TMPDIR", self.path("tmp")).env("DOCKER_CONFIG", self.path("docker"));
        // buildctl fetches the registry's tokens itself.
        command.env("SSL_CERT_DIR", format!("{}:/etc/ssl/certs", self.path("trust").display()));
        command.env_remove(bko_apps_core::job::ORDER);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true);
        Ok(command)
    }
}

/// Adds the options by which the farm's history lists a build. They are no part of the image or of the cache's keys.
fn with_origin(words: &[OsString], order: &Order) -> Vec<OsString> {
    let number = order.number.to_string();
    let origin = [
        (DEPLOY_APP, Some(&order.app)),
        (DEPLOY_NUMBER, Some(&number)),
        (DEPLOY_BY, order.started_by.as_ref()),
        ("vcs:revision", order.revision.as_ref()),
    ];
    let options = origin.into_iter().filter_map(|(name, value)| Some(option(&format!("--opt={name}"), value?)));
    // The client passes what follows `--` to buildctl.
    let separator = words.iter().all(|word| word != "--").then(|| OsString::from("--"));
    words.iter().cloned().chain(separator).chain(options).collect()
}

fn stopped(stop: Stop) -> BuildFailure {
    failure("Interrupted", format!("{}: the build timed out, or its pod was removed", stop.word()))
}

pub(crate) fn read(path: &Path) -> Result<String, BuildFailure> {
    let bytes = std::fs::read(path).map_err(|error| broken(&format!("read \"{}\"", path.display()), &error))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// The logins of both; for one registry, that for pushing. Nothing else is kept: a credential helper is a program.
fn docker_config(pull: &str, push: &str) -> Result<String, BuildFailure> {
    #[derive(Deserialize, serde::Serialize)]
    struct Config {
        #[serde(default)]
        auths: Map<String, Value>,
    }
    // The parser's message could quote a password.
    let parse = |text, what| {
        let cause = format!("the {what} is not valid; expected a .dockerconfigjson with \"auths\"");
        serde_json::from_str::<Config>(text).map_err(|_| failure("InvalidSpec", cause))
    };
    let mut config = parse(pull, "pull secret")?;
    config.auths.extend(parse(push, "Secret for pushing")?.auths);
    Ok(json(&config))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pull_secret_adds_logins_and_nothing_else() {
        let pull = r#"{"auths":{"a":{"auth":"1"},"r":{"auth":"2"}},"credsStore":"x","credHelpers":{"r":"x"}}"#;
        let config = docker_config(pull, r#"{"auths":{"r":{"auth":"3"}}}"#).unwrap();
        assert_eq!(config, r#"{"auths":{"a":{"auth":"1"},"r":{"auth":"3"}}}"#);
        assert!(!docker_config(r#"{"auths":"hunter2"}"#, "{}").unwrap_err().cause.contains("hunter2"));
    }

    #[test]
    fn every_build_names_its_deploy_and_its_commit_to_the_history() {
        let (started_by, revision) = (Some("grace@example.com".into()), Some("0a1b".into()));
        let order = Order { app: "shop".into(), number: 2, started_by, revision, ..Order::default() };
        let line = |words: &[&str]| {
            let words = with_origin(&Vec::from_iter(words.iter().map(OsString::from)), &order);
            Vec::from_iter(words.iter().map(|word| word.to_string_lossy())).join(" ")
        };
        let origin =
            "--opt=deploy:app=shop --opt=deploy:number=2 --opt=deploy:by=grace@example.com --opt=vcs:revision=0a1b";
        assert_eq!(line(&["source"]), format!("source -- {origin}"));
        assert_eq!(line(&["source", "--", "--local=a=b"]), format!("source -- --local=a=b {origin}"));
    }
}
