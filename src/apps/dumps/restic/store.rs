//! The keys of a server of Valkey or Redis as one file, which that server's own programs fetch and check.

use std::fs::File;
use std::io::Write;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use bko_apps_addons_core::restic::job::ACCESS;
use bko_apps_addons_core::restic::{Contents, Kind};
use bko_base::printable;

use super::job::Job;

/// How many keys the file has. It is written last.
const COUNT: &str = "keys";
/// A network policy may take a moment to know a new pod.
const PATIENCE: Duration = Duration::from_secs(30);

pub(super) fn take(job: &Job<'_>) -> anyhow::Result<()> {
    let (engine, file, begun) = (&job.order.engine, job.scratch.join(Kind::Redis.entry()), Instant::now());
    let (host, port) = job.order.address.rsplit_once(':').context("the order names no server")?;
    let mut fetch = Command::new(format!("{engine}-cli"));
    fetch.args(["-h", host, "-p", port, "--rdb"]).arg(&file).env("REDISCLI_AUTH", job.secret(ACCESS)?);
    while let Err(error) = output(&mut fetch) {
        if !error.to_string().contains("Could not connect") || begun.elapsed() > PATIENCE {
            return Err(error.context("cannot copy the keys"));
        }
        std::thread::sleep(Duration::from_secs(1));
    }
    // Under this name the server reads each key, one at a time, and compares the checksum.
    let mut check = Command::new(format!("{engine}-server"));
    let said = output(check.arg0(format!("{engine}-check-rdb")).arg(&file)).context("the copy cannot be loaded")?;
    let count = said.lines().find_map(|line| line.strip_prefix("[info] ")?.strip_suffix(" keys read"));
    let count = count.context("the check of the copy has counted no keys")?;
    std::fs::write(job.scratch.join(COUNT), count).context("cannot write to the Job's disk")
}

/// Its output may name keys, so an error has only the last line of its errors.
fn output(command: &mut Command) -> anyhow::Result<String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let ended = command.stdin(Stdio::null()).output().with_context(|| format!("cannot start {name}"))?;
    match String::from_utf8_lossy(&ended.stderr).lines().rfind(|line| !line.trim().is_empty()) {
        _ if ended.status.success() => Ok(String::from_utf8_lossy(&ended.stdout).into_owned()),
        Some(line) => bail!("{name}: {}", printable::line(line, 300)),
        None => bail!("{name} has ended with {}", ended.status),
    }
}

/// Writes the file that [`take`] has left.
pub(super) fn copy(job: &Job<'_>, output: &mut dyn Write) -> anyhow::Result<Contents> {
    let count = std::fs::read_to_string(job.scratch.join(COUNT)).context("no step has left the keys")?.parse()?;
    let bytes = std::io::copy(&mut File::open(job.scratch.join(Kind::Redis.entry()))?, output)?;
    ensure!(bytes > 0, "the copy of the keys is empty");
    Ok(Contents { count, bytes })
}
