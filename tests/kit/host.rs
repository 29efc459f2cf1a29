//! A farm on this machine, run by root or by an ordinary user.

use std::ffi::OsString;
use std::io::{ErrorKind, Read as _, Write as _};
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};

use anyhow::{Context, bail, ensure};
use bko_farm_core::provisioner::project::{Detail, Page};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::executable::executable;
use crate::pairs::Pairs;
use crate::tools::Tools;
use crate::{DEADLINE, Late, eventually, sandbox};

/// Where overlays can be made, which the sandbox's own folders are.
pub const ROOM: &str = "/tmp/hostpath_pv";

/// The ordinary user.
pub const USER: u32 = 4242;

/// Programs that the ordinary user can reach.
pub const PROGRAMS: &str = "/tmp/hostpath_pv/bin";

/// The seconds of a step that outlasts every test.
pub const ENDLESS: f32 = 3600.0;

/// Makes the ordinary user, and what builds need.
pub fn furnish(tools: &Tools) -> anyhow::Result<()> {
    let append = |file: &str, line: &str| -> anyhow::Result<()> {
        let mut text = std::fs::read_to_string(file).unwrap_or_default();
        text.push_str(line);
        Ok(std::fs::write(file, text)?)
    };
    append("/etc/passwd", "builder:x:4242:4242::/tmp/hostpath_pv/home:/bin/sh\n")?;
    append("/etc/group", "builder:x:4242:\n")?;
    append("/etc/subuid", "builder:200000:65536\n")?;
    append("/etc/subgid", "builder:200000:65536\n")?;
    std::fs::create_dir_all(PROGRAMS)?;
    for name in ["buildkitd", "buildctl", "buildx", "rootlesskit"] {
        std::fs::copy(tools.file(name), Path::new(PROGRAMS).join(name))?;
    }
    std::fs::copy(executable()?, Path::new(PROGRAMS).join("bko-install"))?;
    // As udev makes it: for everybody.
    for (program, arguments) in [
        ("mkdir", &["-p", "/dev/net"][..]),
        ("mount", &["-t", "tmpfs", "tmpfs", "/dev/net"]),
        ("mknod", &["-m", "666", "/dev/net/tun", "c", "10", "200"]),
    ] {
        ensure!(Command::new(program).args(arguments).status()?.success(), "{program}, for /dev/net/tun");
    }
    let context = Path::new(ROOM).join("context");
    std::fs::create_dir_all(&context)?;
    std::fs::copy("/usr/bin/busybox", context.join("busybox")).context("copying busybox")?;
    Ok(())
}

/// Becomes the rest of the command line where cgroups are as on a machine that has v2 alone.
const ONLY_V2: &str = "umount -R /sys/fs/cgroup && mount -t cgroup2 cgroup2 /sys/fs/cgroup && exec \"$@\"";

/// Who runs the farm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Who {
    Root,
    Ordinary,
}

/// A farm, and where it is.
pub struct Farm {
    pub state: PathBuf,
    pub ports: Ports,
    who: Who,
    flags: Vec<OsString>,
    child: Option<Child>,
    buildctl: PathBuf,
    buildx: PathBuf,
    /// Below the mount points, where its cgroups are; and whether `up` itself begins there.
    cgroup: String,
    within: bool,
    only_v2: bool,
    sockets_only: bool,
    program: PathBuf,
    env: Vec<(&'static str, PathBuf)>,
    /// How many files `up` may open when it begins.
    open_files: Option<u64>,
    pairs: Pairs,
}

/// Each farm has its own.
#[derive(Clone, Copy, Debug)]
pub struct Ports {
    pub gateway: u16,
    pub api: u16,
    pub admin: u16,
    pub daemon: u16,
}

/// What `/route` answers.
#[derive(Clone, Debug)]
pub struct Routed {
    pub key: String,
    pub build: String,
    pub endpoint: String,
}

static NEXT: AtomicU16 = AtomicU16::new(0);

impl Farm {
    /// A farm that does not run yet.
    pub fn new(tools: &Tools, who: Who, flags: &[&str]) -> anyhow::Result<Self> {
        let n = NEXT.fetch_add(1, Ordering::Relaxed);
        let state = Path::new(ROOM).join(format!("s{n}"));
        Self::at(tools, who, flags, state)
    }

    /// A farm whose state is there.
    pub fn at(tools: &Tools, who: Who, flags: &[&str], state: PathBuf) -> anyhow::Result<Self> {
        let n = NEXT.fetch_add(1, Ordering::Relaxed);
        let base = 21_000 + 10 * n;
        let ports = Ports { gateway: base, api: base + 1, admin: base + 2, daemon: base + 3 };
        std::fs::create_dir_all(&state)?;
        if who == Who::Ordinary {
            chown(&state, Some(USER), Some(USER))?;
        }
        let flags = flags.iter().map(OsString::from).collect();
        let (buildctl, buildx) = (tools.file("buildctl"), tools.file("buildx"));
        let cgroup = format!("{}/s{n}", sandbox::cgroup());
        let program = Path::new(PROGRAMS).join("bko-install");
        let (child, env, open_files) = (None, vec![], None);
        let (within, only_v2, sockets_only) = (false, false, false);
        Ok(Self {
            state,
            ports,
            who,
            flags,
            child,
            buildctl,
            buildx,
            cgroup,
            within,
            only_v2,
            sockets_only,
            program,
            env,
            open_files,
            pairs: Pairs::new(),
        })
    }

    /// A farm that is up.
    pub async fn up(tools: &Tools, who: Who, flags: &[&str]) -> anyhow::Result<Self> {
        let mut farm = Self::new(tools, who, flags)?;
        farm.start().await?;
        Ok(farm)
    }

    /// Below the mount points, where its cgroups are.
    pub fn cgroup(&self) -> &str {
        &self.cgroup
    }

    /// `up` begins within a cgroup, and makes those of its daemons there.
    pub fn begin_in(&mut self, cgroup: &str) {
        (self.cgroup, self.within) = (cgroup.to_owned(), true);
    }

    /// `up` sees no cgroups but those of v2, whatever else this machine has.
    pub fn see_only_v2(&mut self) {
        self.only_v2 = true;
    }

    /// `up` begins with a soft limit of open files.
    pub fn limit_open_files(&mut self, limit: u64) {
        self.open_files = Some(limit);
    }

    /// From its next start on, no flag names an address for the routing API or for metrics.
    pub fn use_sockets_only(&mut self) {
        self.sockets_only = true;
    }

    /// Other flags, from its next start on.
    pub fn set_flags(&mut self, flags: &[&str]) {
        self.flags = flags.iter().map(OsString::from).collect();
    }

    /// One more flag, from its next start on.
    pub fn add_flag(&mut self, flag: &str) {
        self.flags.push(flag.into());
    }

    fn command(&self, verb: &str) -> Command {
        let program = &self.program;
        let enter = format!(
            "for f in /sys/fs/cgroup/*/{0}/cgroup.procs /sys/fs/cgroup/{0}/cgroup.procs; do \
            [ ! -f $f ] || echo 0 >$f; done; exec \"$@\"",
            self.cgroup
        );
        let mut command = match self.who {
            Who::Ordinary if self.within && verb == "up" => {
                let mut command = Command::new("sh");
                let id = USER.to_string();
                command.args(["-c", &enter, "sh", "setpriv", "--reuid", &id, "--regid", &id, "--clear-groups", "--"]);
                command.arg(program);
                command
            }
            Who::Root if self.only_v2 && verb == "up" => {
                let mut command = Command::new("unshare");
                command.args(["--mount", "sh", "-c", ONLY_V2, "sh"]).arg(program);
                command
            }
            Who::Root if self.open_files.is_some() && verb == "up" => {
                let mut command = Command::new("sh");
                let limit = self.open_files.unwrap_or_default().to_string();
                command.args(["-c", "ulimit -Sn $0; exec \"$@\"", &limit]).arg(program);
                command
            }
            Who::Root => Command::new(program),
            Who::Ordinary => {
                let mut command = Command::new("setpriv");
                let id = USER.to_string();
                command.args(["--reuid", &id, "--regid", &id, "--clear-groups", "--"]).arg(program);
                command
            }
        };
        furnished(&mut command).envs(self.env.iter().cloned());
        command.arg(verb).arg("--state-dir").arg(&self.state);
        command
    }

    /// A command of somebody who does not know where the state is.
    pub fn elsewhere(&self, verb: &str) -> Command {
        let mut command = Command::new(&self.program);
        furnished(&mut command).arg(verb);
        command
    }

    /// Another executable, from its next start on.
    pub fn use_program(&mut self, program: &Path) {
        program.clone_into(&mut self.program);
    }

    /// Variables of its environment.
    pub fn set_env(&mut self, env: &[(&'static str, &Path)]) {
        self.env = env.iter().map(|(name, value)| (*name, value.to_path_buf())).collect();
    }

    /// `up`, with flags of this farm and others.
    pub fn up_command(&self) -> Command {
        let mut command = self.command("up");
        let Ports { gateway, api, admin, daemon } = self.ports;
        command.arg(format!("--listen=lo:{gateway}")).arg(format!("--daemon-port={daemon}"));
        if !self.sockets_only {
            command.arg(format!("--api-listen=127.0.0.1:{api}")).arg(format!("--metrics-addr=127.0.0.1:{admin}"));
            // Any free port: `dashboard` tells which.
            if !self.flags.iter().any(|flag| flag.to_string_lossy().starts_with("--dashboard-addr")) {
                command.arg("--dashboard-addr=127.0.0.1:0");
            }
        }
        // The keeper of the sandbox removes what is below.
        if !self.flags.iter().any(|flag| flag == "--runtime=incus" || flag.to_string_lossy().starts_with("--cgroup=")) {
            command.arg(format!("--cgroup=/{}", self.cgroup));
        }
        command.args(&self.flags);
        command
    }

    /// Another command about this farm, to be run.
    pub fn prepared(&self, verb: &str, arguments: &[&str]) -> Command {
        let mut command = self.command(verb);
        command.args(arguments);
        command
    }

    /// Another command about this farm.
    pub fn run(&self, verb: &str, arguments: &[&str]) -> anyhow::Result<Output> {
        self.prepared(verb, arguments).output().context("running bko-install")
    }

    /// Starts it, and returns when the routing API answers.
    pub async fn start(&mut self) -> anyhow::Result<()> {
        self.start_as(self.up_command()).await
    }

    /// The same by another command that runs this farm.
    pub async fn start_as(&mut self, mut command: Command) -> anyhow::Result<()> {
        let log = std::fs::OpenOptions::new().create(true).append(true).open(self.log())?;
        command.stdout(log.try_clone()?).stderr(log);
        self.child = Some(command.spawn()?);
        self.until("up serves", |farm| match farm.ended()? {
            Some(status) => bail!("up ended with {status}: {}", farm.said()),
            None => Ok(farm.post("/healthz", &json!({})).is_ok()),
        })
        .await
    }

    fn log(&self) -> PathBuf {
        self.state.with_extension("log")
    }

    /// The process of `up`.
    pub fn pid(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// What `up` has said so far.
    pub fn said(&self) -> String {
        std::fs::read_to_string(self.log()).unwrap_or_default()
    }

    /// Sends a signal to `up`.
    pub fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        let pid = self.pid().context("it does not run")?;
        let pid = Pid::from_raw(i32::try_from(pid)?).context("no process id")?;
        Ok(kill_process(pid, signal)?)
    }

    /// Kills `up` at once, and nothing else.
    pub fn kill(&mut self) -> anyhow::Result<()> {
        self.signal(Signal::KILL)?;
        self.child.take().context("it does not run")?.wait()?;
        Ok(())
    }

    /// Whether `up` has ended; how.
    pub fn ended(&mut self) -> anyhow::Result<Option<std::process::ExitStatus>> {
        Ok(self.child.as_mut().context("it does not run")?.try_wait()?)
    }

    /// Ends it as Ctrl-C does, and returns when it has ended.
    pub async fn stop(&mut self) -> anyhow::Result<()> {
        self.signal(Signal::INT)?;
        self.until("up ends", |farm| Ok(farm.ended()?.is_some())).await?;
        self.child = None;
        Ok(())
    }

    /// Returns when something holds. An error of `holds` ends the wait.
    pub async fn until(
        &mut self,
        what: &str,
        mut holds: impl FnMut(&mut Self) -> anyhow::Result<bool>,
    ) -> anyhow::Result<()> {
        let look = async || match holds(self) {
            Ok(false) => bail!("it does not hold"),
            end => Ok(end.map(drop)),
        };
        eventually(what, look).await.with_context(|| self.said())?
    }

    /// The sum of the series whose lines begin so.
    pub fn metric(&self, series: &str) -> anyhow::Result<f64> {
        let (status, text) = self.request_on("control.sock", "", "GET", "/metrics", "")?;
        ensure!(status == 200, "/metrics answers {status}: {text}");
        let lines = text.lines().filter(|line| line.starts_with(series));
        lines.map(|line| Ok(line.rsplit(' ').next().unwrap_or_default().parse::<f64>()?)).sum()
    }

    /// One request; status and body.
    pub fn post(&self, path: &str, body: &Value) -> anyhow::Result<(u16, String)> {
        self.request("POST", path, &body.to_string())
    }

    fn request(&self, method: &str, path: &str, body: &str) -> anyhow::Result<(u16, String)> {
        let token = std::fs::read_to_string(self.state.join("token")).unwrap_or_default();
        self.request_as(&token, method, path, body)
    }

    /// One request with a token; status and body.
    pub fn request_as(&self, token: &str, method: &str, path: &str, body: &str) -> anyhow::Result<(u16, String)> {
        self.request_on("api.sock", token, method, path, body)
    }

    /// One request over a socket of its state folder; status and body.
    pub fn request_on(
        &self,
        socket: &str,
        token: &str,
        method: &str,
        path: &str,
        body: &str,
    ) -> anyhow::Result<(u16, String)> {
        let mut stream = UnixStream::connect(self.state.join(socket))?;
        stream.set_read_timeout(Some(DEADLINE))?;
        let request = format!(
            "{method} {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nAuthorization: Bearer {}\r\nContent-Length: {}\r\n\r\n{body}",
            token.trim(),
            body.len()
        );
        // In one piece: some requests are answered, and the connection closed, before their body is read.
        stream.write_all(request.as_bytes())?;
        let mut answer = String::new();
        match stream.read_to_string(&mut answer) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => bail!(Late(format!("the answer to {path}"))),
            read => read?,
        };
        let status = answer.split_whitespace().nth(1).context("no status")?.parse()?;
        let body = answer.split_once("\r\n\r\n").context("no body")?.1.to_owned();
        if path == "/route" {
            self.pairs.remember(&serde_json::from_str(&body).unwrap_or_default());
        }
        Ok((status, body))
    }

    /// A route that is answered.
    pub fn route(&self, repo: &str) -> anyhow::Result<Routed> {
        self.route_as(repo, false)
    }

    /// A route that is answered, of an untrusted build or not.
    pub fn route_as(&self, repo: &str, untrusted: bool) -> anyhow::Result<Routed> {
        let arch = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
        let (status, body) = self.post("/route", &json!({"repo": repo, "arch": arch, "untrusted": untrusted}))?;
        ensure!(status == 200, "/route answers {status}: {body}\n{}", self.said());
        let body: Value = serde_json::from_str(&body)?;
        let text = |name: &str| body[name].as_str().map(str::to_owned).with_context(|| format!("no {name}: {body}"));
        Ok(Routed { key: text("key")?, build: text("buildId")?, endpoint: text("endpoint")? })
    }

    /// Releases a build.
    pub fn complete(&self, routed: &Routed) -> anyhow::Result<()> {
        let (status, body) = self.post("/complete", &json!({"key": routed.key, "buildId": routed.build}))?;
        ensure!(status == 204, "/complete answers {status}: {body}");
        Ok(())
    }

    /// Releases a build with a token that nobody accepts: that is allowed only
    /// to who knows the id of a build that is really registered.
    pub fn is_registered(&self, routed: &Routed) -> anyhow::Result<bool> {
        let body = json!({"key": routed.key, "buildId": routed.build}).to_string();
        match self.request_as("another", "POST", "/complete", &body)? {
            (204, _) => Ok(true),
            (401, _) => Ok(false),
            (status, body) => bail!("/complete answers {status}: {body}"),
        }
    }

    /// All projects.
    pub fn projects(&self) -> anyhow::Result<Page> {
        let (status, body) = self.request("GET", "/projects?limit=500", "")?;
        ensure!(status == 200, "/projects answers {status}: {body}");
        Ok(serde_json::from_str(&body)?)
    }

    /// One project.
    pub fn project(&self, key: &str) -> anyhow::Result<Detail> {
        let (status, body) = self.request("GET", &format!("/projects/{key}"), "")?;
        ensure!(status == 200, "/projects/{key} answers {status}: {body}");
        Ok(serde_json::from_str(&body)?)
    }

    /// `buildctl build` of a context of its own whose step runs for `seconds`.
    pub fn buildctl(&self, endpoint: &str, name: &str, seconds: f32) -> anyhow::Result<Command> {
        self.buildctl_step(endpoint, name, &format!("/bin/busybox sleep {seconds}"))
    }

    /// `buildctl build` of a context of its own whose step runs a line of shell.
    pub fn buildctl_step(&self, endpoint: &str, name: &str, step: &str) -> anyhow::Result<Command> {
        let context = context_of(name, step)?;
        let mut command = self.asked(endpoint);
        command.args(["build", "--progress=plain", "--frontend=dockerfile.v0"]);
        for part in ["context", "dockerfile"] {
            command.arg(format!("--local={part}={}", context.display()));
        }
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        Ok(command)
    }

    /// A folder with `ca.pem`, and the `cert.pem` and `key.pem` that the last route to this endpoint calls for.
    pub fn certificates_for(&self, endpoint: &str) -> PathBuf {
        self.pairs.folder(endpoint, &self.state.join("certs/client"))
    }

    /// From now on, builds at `address` use the certificate of this route.
    pub fn reach_at(&self, address: &str, routed: &Routed) {
        self.pairs.alias(address, &routed.endpoint);
    }

    /// `buildctl` with the credentials of the endpoint's last route.
    pub fn asked(&self, endpoint: &str) -> Command {
        let certificates = self.certificates_for(endpoint);
        let mut command = Command::new(&self.buildctl);
        command.env_clear().env("HOME", ROOM).args(["--addr", endpoint]);
        for (flag, file) in [("--tlscacert", "ca.pem"), ("--tlscert", "cert.pem"), ("--tlskey", "key.pem")] {
            command.arg(flag).arg(certificates.join(file));
        }
        command
    }

    /// The folder that builds of this name build.
    pub fn build_context(&self, name: &str) -> anyhow::Result<PathBuf> {
        context(name, 0.1)
    }

    /// A build of a Dockerfile that begins with `FROM scratch` and busybox; what it printed.
    pub async fn build_steps(&self, endpoint: &str, name: &str, steps: &str) -> anyhow::Result<String> {
        let mut command = tokio::process::Command::from(self.buildctl(endpoint, name, 0.1)?);
        let file = Path::new(ROOM).join(format!("contexts/{name}/Dockerfile"));
        std::fs::write(file, format!("FROM scratch\nCOPY busybox /bin/busybox\n{steps}\n"))?;
        printed(command.output().await?).with_context(|| format!("buildctl\n{}", self.said()))
    }

    /// A build that succeeds; what it printed.
    pub async fn build(&self, endpoint: &str, name: &str) -> anyhow::Result<String> {
        let mut command = tokio::process::Command::from(self.buildctl(endpoint, name, 0.1)?);
        printed(command.output().await?).with_context(|| format!("buildctl\n{}", self.said()))
    }

    /// The same by `docker buildx`.
    pub async fn buildx(&self, endpoint: &str, name: &str) -> anyhow::Result<String> {
        self.buildx_folder(endpoint, &context(name, 0.1)?).await
    }

    /// A build of any folder by `docker buildx`; what it printed.
    pub async fn buildx_folder(&self, endpoint: &str, context: &Path) -> anyhow::Result<String> {
        let certificates = self.certificates_for(endpoint);
        let config = self.state.with_extension("buildx");
        let run = async |arguments: &[String]| {
            let mut command = tokio::process::Command::new(&self.buildx);
            command.env_clear().env("HOME", &config).env("BUILDX_CONFIG", &config).args(arguments);
            printed(command.output().await?)
        };
        let file = |name: &str, file: &str| format!("{name}={}", certificates.join(file).display());
        let options = [file("cacert", "ca.pem"), file("cert", "cert.pem"), file("key", "key.pem")].join(",");
        let words = |line: &[&str]| line.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>();
        if !config.join("instances/b").exists() {
            run(&words(&["create", "--name", "b", "--driver", "remote", "--driver-opt", &options, endpoint])).await?;
        }
        run(&words(&["build", "--builder", "b", "--progress", "plain", &context.display().to_string()])).await
    }

    /// Processes of daemons of this farm: those that were started by us.
    pub fn daemons(&self) -> Vec<(u32, String)> {
        let prefix = self.state.join("daemons").display().to_string();
        let mut found = Vec::new();
        for entry in std::fs::read_dir("/proc").unwrap().flatten() {
            let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse::<u32>().ok()) else { continue };
            let line = std::fs::read(entry.path().join("cmdline")).unwrap_or_default();
            let words: Vec<_> = line.split(|byte| *byte == 0).map(String::from_utf8_lossy).collect();
            let is_daemon = words.first().is_some_and(|word| word.ends_with("/buildkitd"));
            let config = words.iter().position(|word| word == "--config").and_then(|at| words.get(at + 1));
            if let Some(key) = config.filter(|_| is_daemon).and_then(|c| c.strip_prefix(&prefix)) {
                found.push((pid, key.trim_start_matches('/').split('/').next().unwrap_or_default().to_owned()));
            }
        }
        // A child that has not become another program yet looks like its daemon.
        let pids: Vec<_> = found.iter().map(|(pid, _)| *pid).collect();
        found.retain(|(pid, _)| parent(*pid).is_some_and(|parent| !pids.contains(&parent)));
        found.sort();
        found
    }
}

impl Drop for Farm {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
        for (pid, _) in self.daemons() {
            if let Some(pid) = i32::try_from(pid).ok().and_then(Pid::from_raw) {
                let _ = kill_process(pid, Signal::KILL);
            }
        }
    }
}

fn furnished(command: &mut Command) -> &mut Command {
    let path = format!("{PROGRAMS}:/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin");
    command.env_clear().env("PATH", path).env("HOME", "/tmp/hostpath_pv/home").stdin(Stdio::null())
}

/// A folder to build: `name` makes its step one of its own.
pub fn context(name: &str, seconds: f32) -> anyhow::Result<PathBuf> {
    context_of(name, &format!("/bin/busybox sleep {seconds}"))
}

fn context_of(name: &str, shell: &str) -> anyhow::Result<PathBuf> {
    let folder = Path::new(ROOM).join(format!("contexts/{name}"));
    std::fs::create_dir_all(&folder)?;
    let busybox = folder.join("busybox");
    if !busybox.exists() {
        std::fs::copy(Path::new(ROOM).join("context/busybox"), &busybox)?;
        std::fs::set_permissions(&busybox, std::fs::Permissions::from_mode(0o755))?;
    }
    let step = format!("RUN [\"/bin/busybox\", \"sh\", \"-c\", \"echo {name}; {shell}\"]");
    std::fs::write(folder.join("Dockerfile"), format!("FROM scratch\nCOPY busybox /bin/busybox\n{step}\n"))?;
    Ok(folder)
}

/// What a program printed that succeeded.
pub fn printed(output: Output) -> anyhow::Result<String> {
    let text = format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    ensure!(output.status.success(), "it ended with {}:\n{text}", output.status);
    Ok(text)
}

/// Whether the step of a build came from the cache.
pub fn cached(printed: &str) -> bool {
    let step = printed.lines().find(|line| line.contains("[2/2] RUN")).and_then(|line| line.split(' ').next());
    step.is_some_and(|step| printed.contains(&format!("{step} CACHED")))
}

/// The parent of a process that lives.
fn parent(pid: u32) -> Option<u32> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let field = |name: &str| status.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
    field("State:").filter(|state| !state.starts_with(['Z', 'X']))?;
    field("PPid:")?.parse().ok()
}
