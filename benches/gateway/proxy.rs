//! The programs that are compared: how each is configured and started. Each is one process.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result};

use crate::namespace::{self, SCRATCH};
use crate::process::{Process, output};
use crate::wire::{self, DOMAIN, SINK_PORT};
use crate::{api, driver};

/// Where Debian has nginx's `stream`. Other builds have it built in.
const STREAM_MODULE: &str = "/usr/lib/nginx/modules/ngx_stream_module.so";

/// A program that relays to the sink.
pub(crate) struct Proxy {
    pub(crate) name: &'static str,
    pub(crate) port: u16,
    /// How many streams its descriptors allow.
    pub(crate) streams: usize,
    core: usize,
    /// Program and arguments.
    command: Vec<String>,
}

impl Proxy {
    /// Writes the configurations, and builds the Go relay. Ours is the first.
    pub(crate) fn all(executable: &Path, core: usize) -> Result<[Self; 5]> {
        let proxy = |name, port, command| Self { name, port, streams: most_streams(), core, command };
        Ok([
            proxy("ours", 7100, ours(executable, 7100)),
            proxy("HAProxy", 7101, haproxy(7101, false)?),
            proxy("HAProxy with `splice-auto`", 7102, haproxy(7102, true)?),
            proxy("nginx", 7103, nginx(7103)?),
            // Go holds two pipes beside the two sockets of a stream.
            Self { streams: most_streams() * 3 / 8, ..proxy("a plain relay in Go", 7104, go_relay(7104)?) },
        ])
    }

    /// A fresh process on the proxy's core that has relayed an answer.
    pub(crate) fn start(&self) -> Result<Process> {
        let mut command = Command::new("taskset");
        command.args(["--cpu-list", &self.core.to_string()]).args(&self.command);
        command.env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default());
        let mut process = Process::spawn(command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()))?;
        if let Err(error) = driver::await_answer(self.port, || process.check()) {
            drop(process);
            return Err(error.context(format!("{} does not relay; it says {:?}", self.name, self.complaint())));
        }
        Ok(process)
    }

    /// What it prints in a second start. A measured process prints to nowhere.
    fn complaint(&self) -> String {
        output(Command::new("timeout").args(["--signal=KILL", "--foreground", "2"]).args(&self.command))
            .unwrap_or_else(|error| error.to_string().replacen("\"timeout\" failed: ", "", 1))
    }
}

/// How many streams of two descriptors fit into a process with room to spare: 8,000 at the usual limit.
fn most_streams() -> usize {
    namespace::descriptors() * 2 / 5
}

fn command(program: &Path, arguments: &str) -> Vec<String> {
    let arguments = arguments.split(' ').map(str::to_owned);
    std::iter::once(program.to_string_lossy().into_owned()).chain(arguments).collect()
}

fn ours(executable: &Path, port: u16) -> Vec<String> {
    let (listen, metrics, kubeconfig) = (wire::address(port), wire::address(port + 100), api::kubeconfig());
    let arguments = format!(
        "server --roles=gateway --domain={DOMAIN} --listen={listen} --metrics-addr={metrics} --kubeconfig={kubeconfig} \
         --max-conns=0 --max-conns-per-source=0 --max-unidentified=0 --max-hello-bytes=0 \
         --shutdown-delay-seconds=0 --drain-seconds=0"
    );
    command(executable, &arguments)
}

fn go_relay(port: u16) -> Result<Vec<String>> {
    std::fs::write(format!("{SCRATCH}/relay.go"), include_str!("relay/main.go"))?;
    let mut build = Command::new("go");
    build.args(["build", "-trimpath", "-ldflags=-s -w", "-o", "relay", "relay.go"]).current_dir(SCRATCH);
    output(build.env("CGO_ENABLED", "0").env("GOTMPDIR", SCRATCH)).context("build the Go relay")?;
    let arguments = format!("{} {} {}", wire::address(port), wire::server_name(), wire::address(SINK_PORT));
    Ok(command(&Path::new(SCRATCH).join("relay"), &arguments))
}

fn haproxy(port: u16, splice: bool) -> Result<Vec<String>> {
    let values = [
        ("@CLIENTS@", (most_streams() + 100).to_string()),
        ("@PIPES@", (most_streams() / 16).to_string()),
        ("@SPLICE@", if splice { "option splice-auto" } else { "" }.to_owned()),
    ];
    let file = configure(include_str!("haproxy.cfg"), port, &values)?;
    Ok(command(Path::new("haproxy"), &format!("-db -f {file}")))
}

fn nginx(port: u16) -> Result<Vec<String>> {
    let module = Path::new(STREAM_MODULE).exists().then(|| format!("load_module {STREAM_MODULE};"));
    let values = [("@SOCKETS@", (most_streams() * 9 / 4).to_string()), ("@MODULE@", module.unwrap_or_default())];
    let file = configure(include_str!("nginx.conf"), port, &values)?;
    Ok(command(Path::new("nginx"), &format!("-e stderr -c {file}")))
}

/// Fills in a template, and returns the file's path.
fn configure(template: &str, port: u16, values: &[(&str, String)]) -> Result<String> {
    let common = [
        ("@PORT@", port.to_string()),
        ("@SINK@", SINK_PORT.to_string()),
        ("@NAME@", wire::server_name()),
        ("@SCRATCH@", SCRATCH.to_owned()),
    ];
    let text = common.iter().chain(values).fold(template.to_owned(), |text, (word, value)| text.replace(word, value));
    let path = format!("{SCRATCH}/{port}.conf");
    std::fs::write(&path, text)?;
    Ok(path)
}
