//! Child processes, and what `/proc` tells of them.

use std::collections::HashMap;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};

/// A child that is killed when this is dropped.
pub(crate) struct Process(pub(crate) Child);

/// In MiB.
pub(crate) struct Memory {
    pub(crate) resident: f64,
    pub(crate) anonymous: f64,
}

impl Process {
    pub(crate) fn spawn(command: &mut Command) -> Result<Self> {
        command.spawn().map(Self).with_context(|| format!("run {:?}", command.get_program()))
    }

    /// Fails if it has ended.
    pub(crate) fn check(&mut self) -> Result<()> {
        match self.0.try_wait()? {
            Some(status) => bail!("it ended with {status}"),
            None => Ok(()),
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        format!("/proc/{}/{name}", self.0.id()).into()
    }

    /// The file of that name of each thread.
    pub(crate) fn of_threads(&self, name: &str) -> Result<HashMap<PathBuf, String>> {
        let paths = std::fs::read_dir(self.path("task"))?.flatten().map(|thread| thread.path().join(name));
        Ok(paths.filter_map(|path| std::fs::read_to_string(&path).ok().map(|text| (path, text))).collect())
    }

    /// The result of `work`, and the seconds that this process ran meanwhile.
    pub(crate) fn timed<T>(&self, work: impl FnOnce() -> Result<T>) -> Result<(T, f64)> {
        let nanoseconds = |text: &String| text.split(' ').next().and_then(|word| word.parse().ok()).unwrap_or(0.0);
        let before = self.of_threads("schedstat")?;
        let result = work()?;
        // Thread by thread: one that ends would take its whole past out of a sum.
        let after = self.of_threads("schedstat")?;
        let spent = after.iter().map(|(thread, text)| nanoseconds(text) - before.get(thread).map_or(0.0, nanoseconds));
        Ok((result, spent.sum::<f64>() / 1e9))
    }

    pub(crate) fn memory(&self) -> Result<Memory> {
        let text = std::fs::read_to_string(self.path("smaps_rollup"))?;
        Ok(Memory { resident: mebibytes(&text, "Rss:")?, anonymous: mebibytes(&text, "Anonymous:")? })
    }

    pub(crate) fn descriptors(&self) -> Result<usize> {
        // Since Linux 6.2 the size is the count. Listing them would add to the slab that is measured.
        match std::fs::metadata(self.path("fd"))?.len() {
            0 => Ok(std::fs::read_dir(self.path("fd"))?.count()),
            count => Ok(count as usize),
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The kernel's slab on the whole machine, in MiB.
pub(crate) fn slab() -> Result<f64> {
    mebibytes(&std::fs::read_to_string("/proc/meminfo")?, "Slab:")
}

fn mebibytes(text: &str, field: &str) -> Result<f64> {
    let word = text.lines().find_map(|line| line.strip_prefix(field)?.split_whitespace().next());
    Ok(word.with_context(|| format!("the kernel tells no {field:?}"))?.parse::<f64>()? / 1024.0)
}

/// Runs a command to its end, and returns all that it printed.
pub(crate) fn output(command: &mut Command) -> Result<String> {
    let program = command.get_program().to_owned();
    let done = command.stdin(Stdio::null()).output().with_context(|| format!("run {program:?}"))?;
    let text = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).trim().to_owned();
    ensure!(done.status.success(), "{program:?} failed: {text}");
    Ok(text)
}

/// Whether `holds` came true in that time.
pub(crate) fn within(time: Duration, mut holds: impl FnMut() -> Result<bool>) -> Result<bool> {
    let began = Instant::now();
    while began.elapsed() < time {
        if holds()? {
            return Ok(true);
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    Ok(false)
}
