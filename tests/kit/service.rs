//! A server that needs no sandbox. It ends, and its folder goes, when it is dropped or the test's process dies.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use tempfile::TempDir;
use tokio::net::TcpSocket;

use crate::{DEADLINE, Late, https, tools};

/// Runs the server until standard input ends, which it does however the test ends.
const GUARD: &str = r#"exec 3<&0; "$@" 3<&- & server=$!
(read -r _ <&3; kill -9 $server) & watcher=$!
wait $server; kill $watcher; touch "$0/ended"; read -r _; rm -rf "$0" || { sleep 1; rm -rf "$0"; }"#;

/// A command for a tool in the cache of `make tools`, or in the search path.
pub fn program(name: &str) -> Command {
    let folders = tools::folders(&tools::cache().unwrap());
    let path = folders.iter().map(|folder| folder.join(name)).find(|path| path.is_file());
    Command::new(path.unwrap_or_else(|| panic!("not installed: {name}\n\nhint: run `make tools`")))
}

/// Runs a command to its end and returns its standard output.
pub fn finish(command: &mut Command) -> anyhow::Result<String> {
    let output = command.output().with_context(|| format!("{command:?}"))?;
    let [out, err] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes).into_owned());
    ensure!(output.status.success(), "{command:?} ended with {}:\n{out}{err}", output.status);
    Ok(out)
}

/// A folder, a port, and the server that uses them.
#[derive(Debug)]
pub struct Service {
    folder: TempDir,
    /// Bound but not listening: the server can take the port, and the kernel gives it to nobody else.
    reserved: TcpSocket,
    guard: Option<Child>,
}

impl Service {
    pub fn reserve(ip: impl Into<IpAddr>) -> anyhow::Result<Self> {
        let ip = ip.into();
        let reserved = if ip.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        reserved.set_reuseaddr(true)?;
        reserved.bind((ip, 0).into())?;
        Ok(Self { folder: TempDir::with_prefix("bko-service-")?, reserved, guard: None })
    }

    pub fn address(&self) -> SocketAddr {
        self.reserved.local_addr().unwrap()
    }

    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Writes a file into the folder.
    pub fn write(&self, name: &str, content: &str) -> anyhow::Result<PathBuf> {
        let path = self.folder().join(name);
        std::fs::create_dir_all(path.parent().context("no folder")?)?;
        std::fs::write(&path, content)?;
        Ok(path)
    }

    /// Starts the server, and waits until it answers HTTP in any way.
    pub fn start(&mut self, server: &Command) -> anyhow::Result<()> {
        let log = File::create(self.folder().join("output"))?;
        let mut guard = Command::new("sh");
        guard.args(["-c", GUARD]).arg(self.folder()).arg(server.get_program()).args(server.get_args());
        guard.envs(server.get_envs().filter_map(|(name, value)| Some((name, value?))));
        self.guard = Some(guard.process_group(0).stdin(Stdio::piped()).stdout(log.try_clone()?).stderr(log).spawn()?);
        let deadline = Instant::now() + DEADLINE;
        while self.greet().is_err() {
            ensure!(!self.folder().join("ended").exists(), "{server:?} has ended:\n{}", self.log());
            ensure!(Instant::now() < deadline, Late(format!("{server:?} answers:\n{}", self.log())));
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(())
    }

    /// What the server has printed.
    pub fn log(&self) -> String {
        std::fs::read_to_string(self.folder().join("output")).unwrap_or_default()
    }

    fn greet(&self) -> std::io::Result<()> {
        let mut stream = TcpStream::connect(self.address())?;
        stream.set_read_timeout(Some(Duration::from_secs(30)))?;
        stream.write_all(b"GET /v2/ HTTP/1.0\r\n\r\n")?;
        stream.read_exact(&mut [0])
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        // Waiting closes the guard's standard input.
        let _ = self.guard.as_mut().map(Child::wait);
    }
}

/// An HTTP client that follows no redirect and keeps no connection, so that any runtime may use it.
pub(crate) fn http() -> reqwest::Client {
    let builder = reqwest::Client::builder().tls_backend_preconfigured(https::config("").unwrap()).no_proxy();
    builder.redirect(reqwest::redirect::Policy::none()).pool_max_idle_per_host(0).build().unwrap()
}
