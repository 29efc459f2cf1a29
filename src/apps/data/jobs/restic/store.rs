//! The keys of a server of Valkey or Redis as one file, which that server's own program checks.

use std::fs::File;
use std::io::Write;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

use anyhow::{Context as _, bail, ensure};
use bko_apps_data_core::restic::job::ACCESS;
use bko_apps_data_core::restic::{Contents, Kind};
use bko_base::printable;

use super::job::Job;
use super::replica::Replica;

/// How many keys the file has. It is written last.
const COUNT: &str = "keys";

pub(super) fn take(job: &Job<'_>) -> anyhow::Result<()> {
    let (engine, file, password) = (&job.order.engine, job.scratch.join(Kind::Redis.entry()), job.secret(ACCESS)?);
    let fetch = || {
        let open = || Replica::open(&job.order.address, &password);
        match open()?.copy_to(&file) {
            // Older versions read the first format too, but it cannot hold what Valkey 9 has added: fields that expire.
            Err(_) if engine == "valkey" => open()?.of_any_version()?.copy_to(&file),
            outcome => outcome,
        }
    };
    fetch().context("cannot copy the keys")?;
    // Under this name the server reads each key, one at a time, and compares the checksum.
    let mut check = Command::new(format!("{engine}-server"));
    let said = output(check.arg0(format!("{engine}-check-rdb")).arg(&file)).context("the copy cannot be loaded")?;
    let count = said.lines().find_map(|line| line.strip_prefix("[info] ")?.strip_suffix(" keys read"));
    let count = count.context("the check of the copy reported no key count")?;
    std::fs::write(job.scratch.join(COUNT), count).context("cannot write to the Job's disk")
}

/// Its output may name keys, so an error has only the last line of its errors.
fn output(command: &mut Command) -> anyhow::Result<String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let ended = command.stdin(Stdio::null()).output().with_context(|| format!("cannot start {name}"))?;
    match String::from_utf8_lossy(&ended.stderr).lines().rfind(|line| !line.trim().is_empty()) {
        _ if ended.status.success() => Ok(String::from_utf8_lossy(&ended.stdout).into_owned()),
        Some(line) => bail!("{name}: {}", printable::line(line, 300)),
        None => bail!("{name} exited with {}", ended.status),
    }
}

/// Writes the file that [`take`] has left.
pub(super) fn copy(job: &Job<'_>, output: &mut dyn Write) -> anyhow::Result<Contents> {
    let count = std::fs::read_to_string(job.scratch.join(COUNT)).context("no earlier step saved the keys")?.parse()?;
    let bytes = std::io::copy(&mut File::open(job.scratch.join(Kind::Redis.entry()))?, output)?;
    ensure!(bytes > 0, "the copy of the keys is empty");
    Ok(Contents { count, bytes })
}
