//! Starts a daemon, and handles its crashes.
#![expect(clippy::disallowed_methods, reason = "shell: reads and writes what a daemon is started with")]

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bko_farm_core::health::{DaemonFault, DaemonState};
use bko_runtime::backoff::Backoff;
use tokio::time::{sleep, timeout};

use super::running::Running;
use super::seed::seeded;
use super::{Next, Supervisor};
use crate::certificates::{CertificatesError, replace};
use crate::cold_starts::Turn;
use crate::configuration::Configuration;
use crate::process::{Exit, Process};
use crate::record::StoredProject;
use crate::shared::{Announced, instant};
use crate::writer::{Change, WriteError};
use crate::{chain, files, log};
use bko_farm_companion::daemon::Daemon;
use bko_farm_companion::power_cut;

/// A daemon that does not serve by then does not start.
pub(super) const START: Duration = Duration::from_secs(60);

/// The first and the longest poll interval for a starting daemon.
const LOOK: (Duration, Duration) = (Duration::from_millis(10), Duration::from_millis(25));

/// The first and the longest pause after a failed start.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(60));

impl Supervisor {
    pub(super) async fn start(&mut self, record: &StoredProject, turn: Option<Turn>) -> Result<Next, WriteError> {
        if let Some(left) = self.not_before.map(|at| at.saturating_duration_since(instant())).filter(|l| !l.is_zero()) {
            return Ok(Next::Wait(Some(left)));
        }
        let turn = turn.unwrap_or_else(|| self.core.cold_starts.join(self.key.as_str(), &record.project.spec.repo));
        if turn.waits().is_some() {
            self.turn = Some(turn);
            self.report(0, false).await?;
            // Time alone can free a slot, or end the wish for this daemon.
            return Ok(Next::Wait(Some(super::RETRY)));
        }
        if record.project.status_or_default().gate.closed {
            self.open_gate().await?;
        }
        tracing::info!(project.key = self.key.as_str(), "starting the daemon");
        let began = instant();
        self.state = DaemonState::Starting("waiting for the daemon to be ready".to_owned());
        self.publish(record, Some(self.live()), Announced::Away);
        self.report(1, false).await?;
        match self.launch(record).await {
            Ok(running) => {
                self.running = Some(running);
                (self.failures, self.not_before, self.observed, self.outdated) = (0, None, None, None);
                self.state = DaemonState::Ready;
                self.publish(record, Some(self.live()), Announced::Ready);
                let took = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
                tracing::info!(project.key = self.key.as_str(), duration_ms = took, "the daemon is ready");
                Ok(Next::Again)
            }
            Err(why) => self.failed(record, &why).await,
        }
    }

    /// Reports a failed start, and waits before the next try.
    async fn failed(&mut self, record: &StoredProject, why: &str) -> Result<Next, WriteError> {
        let pause = BACKOFF.pause(self.failures);
        self.failures += 1;
        self.not_before = Some(instant() + pause);
        let why = explained(why, self.core.common.port);
        tracing::error!(project.key = self.key.as_str(), error = why, "the daemon did not start");
        self.state = DaemonState::Failed(DaemonFault {
            reason: "DaemonNotStarted",
            message: why,
            tolerate_for: None,
            heard: None,
        });
        self.publish(record, Some(self.live()), Announced::Away);
        self.report(1, false).await?;
        Ok(Next::Wait(Some(pause)))
    }

    async fn launch(&self, record: &StoredProject) -> Result<Running, String> {
        let (core, key) = (&self.core, self.key.as_str());
        let layout = &core.common.layout;
        let cache = core.caches.take(key).await;
        core.clear(key).await;
        let folder = layout.daemon(key);
        let made = files::make_private_folder(&folder.join("runtime"));
        made.map_err(|error| format!("cannot create \"{}\": {error}", folder.display()))?;
        self.seed(record, &folder).await?;
        let (certificate, clients) = self.certificates(record).map_err(|error| chain(&error))?;
        core.certificates.accept(&self.key, &clients).map_err(|error| chain(&error))?;
        let mut daemon = self.configuration(record);
        let fingerprint = core.runtime.fingerprint(&self.key, &daemon, &[certificate, clients].concat());
        // It follows from what the cache holds, so it is no reason for a restart.
        core.storage.snapshotter(key).into_iter().for_each(|name| daemon.use_snapshotter(name));
        let write = |path: PathBuf, content: &str| {
            replace(&path, content.as_bytes()).map_err(|error| format!("cannot write \"{}\": {error}", path.display()))
        };
        if seeded(&folder).exists() {
            write(layout.configuration(key), &daemon.alone())?;
            self.forget(record, &daemon, &folder)
                .await
                .map_err(|why| format!("cannot remove cache mounts from a fork's cache: {why}"))?;
        }
        write(layout.configuration(key), &daemon.toml)?;
        write(running_as(&folder), &fingerprint)?;
        let _ = fs::remove_file(layout.socket(key));
        let log = layout.log(key);
        let _ = log::bound(layout, key);
        let from = fs::metadata(&log).map_or(0, |metadata| metadata.len());
        let said = |exit: String| match log::last_word(&log, from) {
            Ok(Some(word)) => format!("{exit}: {word}"),
            _ => exit,
        };
        let (mut process, client) = self.spawn(record, &daemon).await.map_err(said)?;
        // A process that nobody noted is found all the same: by its command line.
        if let Err(error) = core.writer.submit(key, Change::Process(Some(process.id()))).await {
            process.kill().await;
            core.clear(key).await;
            return Err(error.to_string());
        }
        let serving = async {
            if timeout(START, serves(&client)).await.is_err() {
                return Err(format!("buildkitd did not become ready within {} s", START.as_secs()));
            }
            power_cut::recover(&client, &layout.cache(key)).await.map_err(|error| chain(&error))
        };
        let why = tokio::select! {
            exit = process.ended() => said(format!("buildkitd {exit}")),
            () = core.cutting.cancelled() => "the farm is shutting down".to_owned(),
            serving = serving => match serving {
                Ok(()) => return Ok(Running::new(core, record, process, client, fingerprint, cache)),
                Err(why) => said(why),
            },
        };
        process.kill().await;
        core.clear(key).await;
        Err(why)
    }

    /// Starts the daemon's process. Nothing is left of one that fails.
    pub(super) async fn spawn(
        &self,
        record: &StoredProject,
        daemon: &Configuration,
    ) -> Result<(Process, Daemon), String> {
        let (core, key) = (&self.core, self.key.as_str());
        let launched = core.runtime.launch(&core.common.layout, &self.key, record, daemon).await;
        let spawned = launched.and_then(|process| Ok((process, core.client(key)?)));
        if spawned.is_err() {
            core.clear(key).await;
        }
        spawned
    }

    /// Takes over the daemon of an earlier run.
    pub(super) async fn adopt(&mut self, process: Process) {
        let (core, key) = (&self.core, self.key.as_str());
        let Some(record) = core.index.get(key) else { return };
        let Ok(client) = self.core.client(self.key.as_str()) else { return };
        let cache = core.caches.take(key).await;
        let folder = core.common.layout.daemon(key);
        let fingerprint = fs::read_to_string(running_as(&folder)).unwrap_or_default();
        let pid = process.id().pid;
        if seeded(&folder).exists() {
            // This daemon was started only to clean a fork's cache, and did not finish.
            let mut process = process;
            process.kill().await;
            return;
        }
        let mut running = Running::new(core, &record, process, client.clone(), fingerprint, cache);
        // One that was cut half-way through its start may never serve.
        let serving = tokio::select! {
            _ = running.process.ended() => false,
            serving = timeout(START, serves(&client)) => serving.is_ok(),
        };
        if !serving {
            running.process.kill().await;
            return;
        }
        if record.process != Some(running.process.id()) {
            let _ = core.writer.submit(key, Change::Process(Some(running.process.id()))).await;
        }
        tracing::info!(project.key = key, process.pid = pid, "reattached to a running daemon");
        self.running = Some(running);
        self.state = DaemonState::Ready;
        let gate = record.project.status_or_default().gate;
        let announced = if gate.closed { Announced::Ending } else { Announced::Ready };
        self.publish(&record, Some(self.live()), announced);
    }

    /// The daemon ended by itself.
    pub(super) async fn fell(&mut self, exit: Exit) {
        let Some(mut running) = self.running.take() else { return };
        let age = running.age();
        // Its children must not go on writing to the cache.
        running.process.kill().await;
        self.core.clear(self.key.as_str()).await;
        running.spool().await;
        drop(running);
        let log = self.core.common.layout.log(self.key.as_str());
        let word = log::last_word(&log, 0).ok().flatten().unwrap_or_default();
        tracing::warn!(
            project.key = self.key.as_str(),
            log = word,
            "a daemon {exit} and is restarted when it is needed"
        );
        let _ = self.core.writer.submit(self.key.as_str(), Change::Process(None)).await;
        let Some(record) = self.core.index.get(self.key.as_str()) else { return };
        self.state = DaemonState::Starting("waiting for the daemon to restart".to_owned());
        self.publish(&record, Some(self.live()), Announced::Away);
        if age < self.core.settings.host_min_uptime {
            let why = format!("buildkitd {exit}: {word}");
            let _ = self.failed(&record, &why).await;
        }
    }

    /// The fingerprint that a start would have now; `None` if it cannot be computed.
    pub(super) fn fingerprint(&self, record: &StoredProject) -> Option<String> {
        let (certificate, clients) = self.certificates(record).ok()?;
        Some(self.core.runtime.fingerprint(&self.key, &self.configuration(record), &[certificate, clients].concat()))
    }

    /// Renews what is due. Returns the daemon's certificate, and the CAs of the clients that it should accept.
    fn certificates(&self, record: &StoredProject) -> Result<(Vec<u8>, Vec<u8>), CertificatesError> {
        let (certificates, data_path) = (&self.core.certificates, self.core.settings.identity.data_path);
        let certificate = certificates.daemon(&self.key, record.address)?;
        certificates.own_client(&self.key)?;
        Ok((certificate, certificates.client_authorities(&self.key, data_path)?))
    }

    fn configuration(&self, record: &StoredProject) -> Configuration {
        let (core, key) = (&self.core, self.key.as_str());
        core.common.daemon(key, record.address, record.project.spec.cache_volume_gi, core.runtime.steps(key))
    }
}

/// Returns once a daemon answers.
pub(super) async fn serves(client: &Daemon) {
    let mut pause = LOOK.0;
    while client.identity(Duration::from_secs(5)).await.is_err() {
        sleep(pause).await;
        pause = (pause * 3 / 2).min(LOOK.1);
    }
}

/// The file that records a daemon's fingerprint.
fn running_as(folder: &Path) -> PathBuf {
    folder.join("running-as")
}

/// Why a daemon did not start, with what to do about it where only we know.
fn explained(why: &str, port: u16) -> String {
    let taken = why.to_ascii_lowercase().contains("address already in use") && why.contains(&format!(":{port}"));
    let what =
        || format!("; another farm or program on this host uses port {port}: give this farm its own --daemon-port");
    if taken { format!("{why}{}", what()) } else { why.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::explained;

    #[test]
    fn a_port_that_another_farm_has_is_named_with_its_flag() {
        let why = "buildkitd exited with code 1: buildkitd: listen tcp 127.1.2.3:1235: bind: address already in use";
        assert!(explained(why, 1235).ends_with("give this farm its own --daemon-port"));
        for other in ["buildkitd: no such luck", "listen unix /run/a.sock: bind: address already in use"] {
            assert_eq!(explained(other, 1235), other);
        }
    }
}
