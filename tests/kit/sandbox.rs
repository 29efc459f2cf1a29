//! The private namespaces that a cluster lives in, and their end.
//!
//! One executable, four roles, each the parent of the next:
//!
//! | Role | Does |
//! |---|---|
//! | outer | what the user started: waits, and takes Ctrl-C |
//! | keeper | out of reach of Ctrl-C: waits for the namespaces to end, removes cgroups |
//! | init | pid 1 of the namespaces: furnishes them, reaps |
//! | runner | starts the cluster and runs the tests |
//!
//! The outer process holds the only writing end of a pipe that keeper and init
//! read: it closes when the outer process ends, be it by SIGKILL. Then init
//! exits, the kernel ends every process of its pid namespace, and with the last
//! one go its mounts and its network.

use std::ffi::OsString;
use std::fs::File;
use std::io::Read;
use std::net::{Ipv4Addr, TcpListener};
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, ensure};
use rustix::process::{Pid, Signal, WaitOptions, kill_process};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use tokio::signal::unix::{SignalKind, signal};

use crate::{ROOT, cluster};

const ROLE: &str = "BKO_SANDBOX_ROLE";
const CGROUP: &str = "BKO_SANDBOX_CGROUP";
/// A path to the host's network namespace, which the keeper passes to init, and init to the runner.
const HOST_NETWORK: &str = "BKO_SANDBOX_HOST_NETWORK";
/// The size in GiB of the disk that `sandbox.sh` makes for the volumes of pods.
pub(crate) const DISK: &str = "BKO_SANDBOX_DISK";
const CGROUP_PREFIX: &str = "bko-test-";
const CGROUPS: &str = "/sys/fs/cgroup";
const SCRIPT: &str = include_str!("sandbox.sh");

static MAY_LISTEN_ON_HOST: AtomicBool = AtomicBool::new(false);

/// The cgroup below which the kubelet keeps its pods, so that two clusters on
/// one machine do not end each other's.
pub fn cgroup() -> String {
    std::env::var(CGROUP).unwrap_or_default()
}

/// Allows [`listen_on_host`]. Call it before entering the sandbox.
pub fn allow_listening_on_host() {
    MAY_LISTEN_ON_HOST.store(true, Ordering::Relaxed);
}

/// Listens on a port of the host's 127.0.0.1, from inside the sandbox. The sandbox gets no route to the host by this.
///
/// # Errors
/// The port is taken, or [`allow_listening_on_host`] was not called.
pub fn listen_on_host(port: u16) -> std::io::Result<TcpListener> {
    let path = std::env::var_os(HOST_NETWORK).ok_or_else(|| std::io::Error::other("listening is not allowed"))?;
    let network = File::open(path)?;
    // Only this thread changes its namespace, and a socket stays in the namespace where it was made.
    let listen = move || {
        move_into_link_name_space(network.as_fd(), Some(LinkNameSpaceType::Network))?;
        TcpListener::bind((Ipv4Addr::LOCALHOST, port))
    };
    std::thread::spawn(listen).join().expect("listening does not panic")
}

/// Runs `body` in a sandbox and returns its exit code when nothing is left.
///
/// # Errors
/// The sandbox could not be made, or `body` failed.
pub fn run(
    tier: &str,
    environment: &[(&str, OsString)],
    body: impl FnOnce() -> anyhow::Result<ExitCode>,
) -> anyhow::Result<ExitCode> {
    match std::env::var(ROLE).as_deref() {
        Err(_) => outer(environment),
        Ok("keeper") => keeper(),
        Ok("init") => init(tier),
        Ok(_) => body(),
    }
}

/// Whether this process is one of those that [`run`] has started.
pub(crate) fn is_inside() -> bool {
    std::env::var_os(ROLE).is_some()
}

/// This executable again, with the same arguments, in another role.
fn again(role: &str) -> anyhow::Result<Command> {
    let executable = std::env::current_exe().context("finding this executable")?;
    let mut command = Command::new(executable);
    command.args(std::env::args_os().skip(1)).env(ROLE, role);
    Ok(command)
}

fn outer(environment: &[(&str, OsString)]) -> anyhow::Result<ExitCode> {
    sweep();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        let mut hangup = signal(SignalKind::hangup())?;
        let mut command = tokio::process::Command::from(again("keeper")?);
        let mut keeper = command
            .envs(environment.iter().cloned())
            .stdin(Stdio::piped())
            .process_group(0)
            .spawn()
            .context("starting")?;
        let pipe = keeper.stdin.take();
        let signalled = tokio::select! {
            status = keeper.wait() => {
                drop(pipe);
                let status = status?;
                if status.signal().is_some() {
                    sweep(); // the keeper was killed: its work is ours
                }
                return Ok(exit_code(status));
            }
            _ = interrupt.recv() => SignalKind::interrupt(),
            _ = terminate.recv() => SignalKind::terminate(),
            _ = hangup.recv() => SignalKind::hangup(),
        };
        drop(pipe);
        keeper.wait().await?;
        Ok(ExitCode::from(128u8.wrapping_add(u8::try_from(signalled.as_raw_value())?)))
    })
}

fn keeper() -> anyhow::Result<ExitCode> {
    let cgroup = format!("{CGROUP_PREFIX}{}", std::process::id());
    let inner = again("init")?;
    let mut command = Command::new("unshare");
    command.args(["--mount", "--net", "--pid", "--uts", "--ipc", "--fork", "--kill-child", "--"]);
    command.arg(inner.get_program()).args(inner.get_args()).env(ROLE, "init").env(CGROUP, &cgroup);
    if MAY_LISTEN_ON_HOST.load(Ordering::Relaxed) {
        command.env(HOST_NETWORK, format!("/proc/{}/ns/net", std::process::id()));
    }
    let mut sandbox = command.spawn().context("starting \"unshare\"")?;
    end_when_orphaned(&sandbox)?;
    let status = sandbox.wait()?;
    remove_cgroup(&cgroup);
    Ok(exit_code(status))
}

/// Init ends by itself when the pipe closes; should it hang, its parent is killed and takes it along.
fn end_when_orphaned(sandbox: &Child) -> anyhow::Result<()> {
    let pid = i32::try_from(sandbox.id()).ok().and_then(Pid::from_raw).context("no process id")?;
    std::thread::spawn(move || {
        wait_for_end_of_pipe();
        std::thread::sleep(Duration::from_secs(10));
        let _ = kill_process(pid, Signal::KILL);
    });
    Ok(())
}

fn wait_for_end_of_pipe() {
    let mut nothing = [0; 1];
    while std::io::stdin().read(&mut nothing).is_ok_and(|n| n > 0) {}
}

fn init(tier: &str) -> anyhow::Result<ExitCode> {
    std::thread::spawn(|| {
        wait_for_end_of_pipe();
        std::process::exit(130);
    });
    // The path leads nowhere once the sandbox has its own /proc.
    let host_network =
        std::env::var_os(HOST_NETWORK).map(File::open).transpose().context("opening the host's network")?;
    let keep = logs_folder();
    std::fs::create_dir_all(&keep).with_context(|| format!("creating \"{}\"", keep.display()))?;
    let mut furnish = Command::new("sh");
    furnish.args(["-c", SCRIPT, "sandbox.sh", tier, &cgroup()]).arg(&keep).args(shared_folders()?);
    let furnished = furnish.stdin(Stdio::null()).status();
    ensure!(furnished.is_ok_and(|status| status.success()), "furnishing the sandbox failed, see above");
    let mut runner = again("runner")?;
    runner.env("HOME", format!("{ROOT}/home")).env("KUBECONFIG", cluster::KUBECONFIG).stdin(Stdio::null());
    if let Some(network) = &host_network {
        runner.env(HOST_NETWORK, format!("/proc/1/fd/{}", network.as_raw_fd()));
    }
    let runner = runner.spawn().context("starting the runner")?;
    let status = reap_until(i32::try_from(runner.id())?)?;
    if !status.success() {
        keep_logs(&keep);
    }
    end_the_rest();
    Ok(exit_code(status))
}

/// The folders that tests share with the machine: the checkout, cargo's target folder and the cache.
fn shared_folders() -> anyhow::Result<Vec<PathBuf>> {
    let folders = [crate::repository().to_owned(), crate::executable::target(), crate::tools::cache()?];
    let real = |folder: &PathBuf| folder.canonicalize().with_context(|| format!("finding \"{}\"", folder.display()));
    folders.iter().map(real).collect()
}

/// Orphans of the whole namespace come to pid 1; the runner's end is its own.
fn reap_until(runner: i32) -> anyhow::Result<ExitStatus> {
    loop {
        match rustix::process::wait(WaitOptions::empty()) {
            Ok(Some((pid, status))) if pid.as_raw_nonzero().get() == runner => {
                return Ok(ExitStatus::from_raw(status.as_raw()));
            }
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(error) => return Err(error).context("waiting for the runner"),
        }
    }
}

/// Ends and reaps the other processes of the namespace. The kernel would end them too, but then their
/// processor time would be added to nobody's.
fn end_the_rest() {
    loop {
        let names = std::fs::read_dir("/proc").into_iter().flatten().flatten().map(|entry| entry.file_name());
        for pid in names.filter_map(|name| Pid::from_raw(name.to_str()?.parse().ok()?)).filter(|pid| !pid.is_init()) {
            let _ = kill_process(pid, Signal::KILL);
        }
        if rustix::process::wait(WaitOptions::empty()).is_err() {
            return;
        }
    }
}

/// Where the logs of a failed run are kept: `$BKO_LOGS`, or `target/tmp/<binary>-logs`.
fn logs_folder() -> PathBuf {
    if let Some(named) = std::env::var_os("BKO_LOGS") {
        return named.into();
    }
    let test = std::env::current_exe().unwrap_or_default();
    // Cargo names a test `<name>-<hash>`.
    let name = test.file_name().and_then(|name| name.to_str()?.split('-').next()).unwrap_or("test");
    crate::executable::target().join(format!("tmp/{name}-logs"))
}

fn keep_logs(named: &Path) {
    let copy = || -> std::io::Result<()> {
        for entry in std::fs::read_dir(format!("{ROOT}/logs"))? {
            let entry = entry?;
            std::fs::copy(entry.path(), Path::new(ROOT).join("keep").join(entry.file_name()))?;
        }
        Ok(())
    };
    match copy() {
        Ok(()) => eprintln!("logs of the cluster: {}", named.display()),
        Err(error) => eprintln!("the logs of the cluster could not be kept: {error}"),
    }
}

/// Removes what runs left behind whose keeper was killed.
fn sweep() {
    let hierarchies = hierarchies();
    for folder in hierarchies.iter().filter_map(|hierarchy| std::fs::read_dir(hierarchy).ok()) {
        for name in folder.flatten().filter_map(|entry| entry.file_name().into_string().ok()) {
            let owner = name.strip_prefix(CGROUP_PREFIX);
            if owner.is_some_and(|pid| !Path::new("/proc").join(pid).exists()) {
                remove_cgroup(&name);
            }
        }
    }
}

/// The mount of cgroup v2, or those of v1, one a controller.
fn hierarchies() -> Vec<PathBuf> {
    let root = PathBuf::from(CGROUPS);
    if root.join("cgroup.controllers").exists() {
        return vec![root];
    }
    std::fs::read_dir(&root).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

fn remove_cgroup(name: &str) {
    for folder in hierarchies().iter().map(|hierarchy| hierarchy.join(name)) {
        // The kernel frees the last processes a moment after their end is reported.
        for _ in 0..1000 {
            remove_tree(&folder);
            if !folder.exists() {
                break;
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

/// Folders only: the files of a cgroup go with it.
fn remove_tree(folder: &Path) {
    for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            remove_tree(&entry.path());
        }
    }
    let _ = std::fs::remove_dir(folder);
}

fn exit_code(status: ExitStatus) -> ExitCode {
    let code = status.code().or_else(|| status.signal().map(|signal| 128 + signal)).unwrap_or(1);
    ExitCode::from(u8::try_from(code).unwrap_or(1))
}
