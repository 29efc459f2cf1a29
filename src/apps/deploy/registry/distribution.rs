//! Distribution as a child process: its configuration, its restarts, and its `garbage-collect`.
//!
//! In: [`Settings`]. Out: a registry on its port. IO: the scratch folder, child processes, loopback.
#![expect(clippy::disallowed_methods, reason = "shell: writes the configuration, and follows the certificate")]

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use bko_runtime::admin::Readiness;
use bko_runtime::listen::ListenAddress;
use bko_runtime::tls::{Certificate, Files};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

use crate::error::Error;
use crate::token::SERVICE;

/// Distribution's folder in the volume.
pub(crate) const FOLDER: &str = "registry";
/// Its part of `/readyz`.
pub(crate) const PART: &str = "distribution";
/// How often the process and the certificate are looked at.
const EVERY: Duration = Duration::from_secs(1);
/// How long it may take to listen, and to end.
const START: Duration = Duration::from_secs(120);
const STOP: Duration = Duration::from_secs(10);

/// What it is started with.
pub(crate) struct Settings {
    pub(crate) program: PathBuf,
    pub(crate) data: PathBuf,
    pub(crate) scratch: PathBuf,
    pub(crate) address: ListenAddress,
    pub(crate) realm: String,
    pub(crate) tls: Files,
    /// Signs the state of uploads, which so outlive a restart.
    pub(crate) secret: String,
}

/// Whether it takes pushes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    Writable,
    ReadOnly,
}

impl Settings {
    fn file(&self, mode: Mode) -> PathBuf {
        self.scratch.join(if mode == Mode::Writable { "writable.yml" } else { "read-only.yml" })
    }

    fn issuer(&self) -> PathBuf {
        self.scratch.join("issuer.pem")
    }

    /// Versions 2.8 and 3 both take this. It has no cache of blob descriptors, which would outlive a collection
    /// and tell clients that a removed layer is there.
    fn configuration(&self, mode: Mode) -> Value {
        let writable = mode == Mode::Writable;
        json!({
            "version": "0.1",
            "log": {"level": "warn", "accesslog": {"disabled": true}},
            "storage": {
                "filesystem": {"rootdirectory": self.data.join(FOLDER).to_string_lossy()},
                "maintenance": {
                    "readonly": {"enabled": !writable},
                    "uploadpurging": {"enabled": writable, "age": "24h", "interval": "6h", "dryrun": false},
                },
            },
            "http": {
                "addr": self.address.to_string(),
                "secret": self.secret,
                "draintimeout": "3s",
                "tls": {"certificate": self.tls.certificate.to_string_lossy(), "key": self.tls.key.to_string_lossy()},
            },
            "auth": {"token": {
                "realm": self.realm, "service": SERVICE, "issuer": SERVICE,
                "rootcertbundle": self.issuer().to_string_lossy(),
            }},
        })
    }

    fn command(&self, verb: &str, mode: Mode) -> Command {
        let mut command = Command::new(&self.program);
        command.arg(verb).arg(self.file(mode)).stdin(Stdio::null()).kill_on_drop(true);
        // It takes these as settings, and Kubernetes sets some for a Service named "registry".
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"REGISTRY_")) {
            command.env_remove(name);
        }
        command.env("OTEL_TRACES_EXPORTER", "none");
        command
    }
}

/// The supervisor.
pub(crate) struct Distribution {
    settings: Settings,
    readiness: Readiness,
    state: Mutex<State>,
}

struct State {
    mode: Mode,
    child: Option<Child>,
    /// The certificate with which the child started.
    certificate: Vec<u8>,
}

impl Distribution {
    /// Writes both configurations, and the certificate of the tokens' `issuer`. Starts nothing.
    pub(crate) fn new(settings: Settings, issuer: &str, readiness: Readiness) -> Result<Self, Error> {
        for folder in [&settings.scratch, &settings.data.join(FOLDER)] {
            std::fs::create_dir_all(folder).map_err(Error::file("create", folder))?;
        }
        let write = |path: PathBuf, text: &str| std::fs::write(&path, text).map_err(Error::file("write", &path));
        write(settings.issuer(), issuer)?;
        for mode in [Mode::Writable, Mode::ReadOnly] {
            write(settings.file(mode), &format!("{:#}\n", settings.configuration(mode)))?;
        }
        readiness.set(PART, false);
        let state = Mutex::new(State { mode: Mode::Writable, child: None, certificate: Vec::new() });
        Ok(Self { settings, readiness, state })
    }

    /// Starts it, and again when it has died or its certificate is renewed. Runs until it is dropped.
    pub(crate) async fn supervise(&self) {
        loop {
            let mut state = self.state.lock().await;
            if let Some(Ok(Some(status))) = state.child.as_mut().map(Child::try_wait) {
                tracing::warn!(%status, "Distribution exited: restarting it");
                state.child = None;
            }
            if (state.child.is_none() || self.is_renewed(&state))
                && let Err(error) = self.start(&mut state).await
            {
                tracing::error!(error = error.line(), "no images are served");
            }
            drop(state);
            sleep(EVERY).await;
        }
    }

    /// Half a renewal does not count: with it Distribution would not start.
    fn is_renewed(&self, state: &State) -> bool {
        let tls = &self.settings.tls;
        let changed = std::fs::read(&tls.certificate).is_ok_and(|now| now != state.certificate);
        changed && tls.key.exists() && Certificate::read(tls.clone()).is_ok()
    }

    /// Starts it anew in this mode. After a failure [`Self::supervise`] goes on trying.
    pub(crate) async fn restart(&self, mode: Mode) -> Result<(), Error> {
        let mut state = self.state.lock().await;
        state.mode = mode;
        self.start(&mut state).await
    }

    /// Ends it.
    pub(crate) async fn stop(&self) {
        end(&mut *self.state.lock().await).await;
    }

    async fn start(&self, state: &mut State) -> Result<(), Error> {
        let Settings { program, tls, address, .. } = &self.settings;
        end(state).await;
        state.certificate = std::fs::read(&tls.certificate).map_err(Error::file("read", &tls.certificate))?;
        let child = self.settings.command("serve", state.mode).spawn().map_err(Error::file("run", program))?;
        let child = state.child.insert(child);
        let address = match *address {
            ListenAddress::Any(port) => SocketAddr::from((Ipv4Addr::LOCALHOST, port)),
            ListenAddress::One(address) => address,
        };
        let listens = async {
            while TcpStream::connect(address).await.is_err() {
                sleep(Duration::from_millis(25)).await;
            }
        };
        let fault = tokio::select! {
            biased;
            status = child.wait() => Some(status.map_or_else(|error| error.to_string(), |end| format!("it exited with {end}"))),
            listens = timeout(START, listens) => listens.err().map(|_| format!("it is not listening on {address}")),
        };
        if let Some(fault) = fault {
            end(state).await;
            return Err(Error::StartDistribution(fault));
        }
        tracing::info!(mode = ?state.mode, "Distribution serves");
        self.readiness.set(PART, true);
        Ok(())
    }

    /// Removes the blobs that no manifest names. Nothing may be pushed meanwhile.
    pub(crate) async fn sweep(&self) -> Result<(), Error> {
        let mut command = self.settings.command("garbage-collect", Mode::ReadOnly);
        let failed = || Error::file("run", &self.settings.program);
        // It prints a line for every blob.
        let child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().map_err(failed())?;
        let output = child.wait_with_output().await.map_err(failed())?;
        if output.status.success() {
            return Ok(());
        }
        let said = String::from_utf8_lossy(&output.stderr);
        Err(Error::SweepBlobs(format!("{}: {}", output.status, said.lines().last().unwrap_or_default())))
    }
}

async fn end(state: &mut State) {
    let Some(child) = &mut state.child else { return };
    if let Some(pid) = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)) {
        let _ = kill_process(pid, Signal::TERM);
    }
    if timeout(STOP, child.wait()).await.is_err() {
        let _ = child.kill().await;
    }
    state.child = None;
}
