//! Steps without a process namespace of their own leave no program behind that blocks the next build.

use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::host::{Farm, PROGRAMS, ROOM, USER, Who, printed};
use bko_testkit::{eventually, in_time};
use tokio::process::{Child, Command};

use crate::farm::Machine;

/// Whether a step's `sleep` of that many seconds runs. Each test has numbers of its own.
fn sleeps(seconds: u32) -> bool {
    let line = format!("/bin/busybox\0sleep\0{seconds}\0");
    let mut processes = std::fs::read_dir("/proc").unwrap().flatten();
    processes.any(|process| std::fs::read(process.path().join("cmdline")).is_ok_and(|read| read == line.as_bytes()))
}

async fn until_sleeping(seconds: u32, want: bool) -> Result<()> {
    let what = format!("sleep {seconds} {}", if want { "runs" } else { "is gone" });
    eventually(&what, async || (sleeps(seconds) == want).then_some(()).context("not yet")).await
}

/// Cancels builds beside one that has to go on. `start` starts the build of a line of shell, under a name.
async fn cancel_builds(base: u32, start: impl Fn(&str, &str) -> Result<Child>) -> Result<()> {
    let (neighbour, background, seconds) = (base, base + 1, base + 2);
    let step = format!("(/bin/busybox setsid /bin/busybox sleep {background} &); /bin/busybox sleep {neighbour}");
    let _neighbour = start(&format!("neighbour-{base}"), &step)?;
    until_sleeping(neighbour, true).await?;
    let holds_output = format!("/bin/busybox sleep {seconds}; echo end");
    let detached = format!("/bin/busybox setsid /bin/busybox sleep {seconds} >/dev/null 2>&1 & wait");
    for step in [&holds_output, &detached, &holds_output] {
        let mut build = start(&format!("cancelled-{base}"), step)?;
        until_sleeping(seconds, true).await?;
        build.kill().await?;
        until_sleeping(seconds, false).await?;
    }
    ensure!(sleeps(neighbour) && sleeps(background), "a program of a running step was killed");
    Ok(())
}

pub(crate) async fn a_step_that_shares_the_hosts_processes_is_cancelled_whole(machine: Arc<Machine>) -> Result<()> {
    let farm = Farm::up(&machine.tools, Who::Ordinary, &["--allow-host-processes"]).await?;
    let endpoint = farm.route("github.com/acme/shop")?.endpoint;
    cancel_builds(7100, |name, step| {
        Ok(Command::from(farm.buildctl_step(&endpoint, name, step)?).kill_on_drop(true).spawn()?)
    })
    .await
}

/// A daemon's container: the image's entry point as its first process, and the `postStart` hook beside it.
const CONTAINER: &str = r#"
(until bko-install companion started --buildkit-addr="$0" --control-socket="$HOME/control.sock"; do sleep 0.2; done) &
exec rootlesskit buildkitd --addr "$0" --oci-worker-no-process-sandbox
"#;

pub(crate) async fn the_guard_of_a_rootless_pod_kills_what_steps_leave_running(machine: Arc<Machine>) -> Result<()> {
    let home = Path::new(ROOM).join("pod");
    std::fs::create_dir_all(&home)?;
    std::os::unix::fs::chown(&home, Some(USER), Some(USER))?;
    let (socket, user) = (home.join("buildkitd.sock"), USER.to_string());
    let address = format!("unix://{}", socket.display());
    let _container = Command::new("unshare")
        .args(["--pid", "--fork", "--kill-child", "--mount-proc"])
        .args(["setpriv", "--reuid", &user, "--regid", &user, "--clear-groups", "--pdeathsig=keep"])
        .args(["sh", "-c", CONTAINER, &address])
        .env_clear()
        .envs([("HOME", &home), ("XDG_RUNTIME_DIR", &home), ("TMPDIR", &home)])
        .envs([("USER", "builder"), ("PATH", &format!("{PROGRAMS}:/usr/bin:/bin:/usr/sbin:/sbin"))])
        .kill_on_drop(true)
        .spawn()?;
    eventually("the daemon listens", async || Ok(tokio::net::UnixStream::connect(&socket).await?)).await?;
    let start = |name: &str, step: &str| -> Result<Child> {
        let context = home.join(name);
        std::fs::create_dir_all(&context)?;
        std::fs::copy("/usr/bin/busybox", context.join("busybox"))?;
        let run = serde_json::json!(["/bin/busybox", "sh", "-c", step]);
        // A subordinate id, which is not the guard's own.
        std::fs::write(context.join("Dockerfile"), format!("FROM scratch\nCOPY busybox /bin/\nUSER 7\nRUN {run}\n"))?;
        let mut build = Command::new(machine.tools.file("buildctl"));
        build.args([
            "--addr",
            &address,
            "build",
            "--frontend=dockerfile.v0",
            "--local=context=.",
            "--local=dockerfile=.",
        ]);
        Ok(build.current_dir(context).stderr(Stdio::piped()).kill_on_drop(true).spawn()?)
    };
    cancel_builds(7200, &start).await?;
    let finished = start("finished", "/bin/busybox sleep 7210 & echo started")?;
    printed(in_time("a step ends with its first process", finished.wait_with_output()).await??)?;
    until_sleeping(7210, false).await
}
