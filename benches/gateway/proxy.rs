//! The programs that are compared: how each is configured and started. Each is one process.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use crate::namespace::{self, SCRATCH};
use crate::options::Options;
use crate::process::{Process, output};
use crate::wire::{self, DAEMON, DOMAIN, SINK_PORT};
use crate::{api, driver};

/// Where Debian has nginx's `stream`. Other builds have it built in.
const STREAM_MODULE: &str = "/usr/lib/nginx/modules/ngx_stream_module.so";

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Kind {
    Ours,
    Before,
    /// The Go relay, or the reference.
    Go,
    Haproxy,
    HaproxySplice,
    Nginx,
    Direct,
}

/// A column.
pub(crate) struct Proxy {
    pub(crate) kind: Kind,
    pub(crate) name: String,
    port: u16,
    core: usize,
    /// Program and arguments; empty for the direct path.
    command: Vec<String>,
}

/// A proxy that has relayed an answer.
pub(crate) struct Running {
    pub(crate) port: u16,
    /// None on the direct path.
    pub(crate) process: Option<Process>,
    /// From its start to that answer.
    pub(crate) start: Duration,
}

impl Proxy {
    /// Writes the configurations, and builds the Go relay.
    pub(crate) fn all(options: &Options, core: usize) -> Result<Vec<Self>> {
        let one = |(kind, port): (&Kind, u16)| {
            let (name, command) = match (kind, &options.reference) {
                (Kind::Ours, _) => ("ours", ours(&options.executable, port)),
                (Kind::Before, _) => {
                    ("before", ours(options.previous.as_ref().context("\"before\" needs BKO_PREVIOUS")?, port))
                }
                (Kind::Go, Some(path)) => ("reference", reference(path, port)?),
                (Kind::Go, None) => ("Go relay", go_relay(port)?),
                (Kind::Haproxy, _) => ("HAProxy", haproxy(port, false)?),
                (Kind::HaproxySplice, _) => ("HAProxy splice", haproxy(port, true)?),
                (Kind::Nginx, _) => ("nginx", nginx(port)?),
                (Kind::Direct, _) => ("direct", Vec::new()),
            };
            let port = if command.is_empty() { SINK_PORT } else { port };
            Ok(Self { kind: *kind, name: name.to_owned(), port, core, command })
        };
        options.kinds.iter().zip(7100..).map(one).collect()
    }

    /// The same on the same port, with one more flag.
    pub(crate) fn with(&self, name: &str, flag: String) -> Self {
        Self { name: name.to_owned(), command: [self.command.as_slice(), &[flag]].concat(), ..*self }
    }

    pub(crate) fn is_peer(&self) -> bool {
        !matches!(self.kind, Kind::Ours | Kind::Before | Kind::Direct)
    }

    pub(crate) fn version(&self) -> Option<String> {
        let program = self.command.first()?;
        let told = |flag| output(Command::new(program).arg(flag)).ok();
        let word = |text: String, number| Some(text.split_whitespace().nth(number)?.to_owned());
        Some(match self.kind {
            Kind::Ours | Kind::Before => format!("{}: {}", self.name, told("--version")?.lines().next()?),
            Kind::Go => {
                format!("{}: {}", self.name, word(output(Command::new("go").args(["version", program])).ok()?, 1)?)
            }
            Kind::Nginx => word(told("-v")?, 2)?.replace('/', " "),
            _ => format!("HAProxy {}", word(told("-v")?, 2)?),
        })
    }

    /// A fresh process on the proxy's core.
    pub(crate) fn start(&self) -> Result<Running> {
        if self.command.is_empty() {
            return Ok(Running { port: self.port, process: None, start: Duration::ZERO });
        }
        let mut command = Command::new("taskset");
        command.args(["--cpu-list", &self.core.to_string()]).args(&self.command);
        command.env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default());
        let began = Instant::now();
        let mut process = Process::spawn(command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()))?;
        if let Err(error) = driver::await_answer(self.port, || process.check()) {
            drop(process);
            return Err(error.context(format!("{} does not relay; it says {:?}", self.name, self.complaint())));
        }
        Ok(Running { port: self.port, process: Some(process), start: began.elapsed() })
    }

    /// A fresh process whose first page faults are behind it.
    pub(crate) fn start_warm(&self) -> Result<Running> {
        let running = self.start()?;
        driver::for_count(self.port, 32, 128).with_context(|| format!("warm up {}", self.name))?;
        Ok(running)
    }

    /// What it prints in a second start. A measured process prints to nowhere.
    fn complaint(&self) -> String {
        output(Command::new("timeout").args(["--signal=KILL", "--foreground", "2"]).args(&self.command))
            .unwrap_or_else(|error| error.to_string().replacen("\"timeout\" failed: ", "", 1))
    }
}

impl Running {
    /// The result of `work`, and the proxy's CPU seconds meanwhile.
    pub(crate) fn timed<T>(&self, work: impl FnOnce() -> Result<T>) -> Result<(T, Option<f64>)> {
        match &self.process {
            Some(process) => process.timed(work).map(|(result, cpu)| (result, Some(cpu))),
            None => Ok((work()?, None)),
        }
    }
}

/// How many streams of two descriptors fit into a process with room to spare: 8,000 at the usual limit.
pub(crate) fn most_streams() -> usize {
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

/// It finds a daemon by the name of its Service.
fn reference(executable: &Path, port: u16) -> Result<Vec<String>> {
    namespace::resolve(&format!("{DAEMON}.bench.svc"))?;
    let (listen, health) = (wire::address(port), wire::address(port + 100));
    let arguments = format!(
        "--listen={listen} --health-listen={health} --domain={DOMAIN} --namespace=bench --daemon-port={SINK_PORT} \
         --max-conns=0"
    );
    Ok(command(executable, &arguments))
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
