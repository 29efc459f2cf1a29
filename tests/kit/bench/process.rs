//! What a server under measurement costs, from `/proc`.

use anyhow::{Context as _, Result};

/// The process whose command line holds this text. The sandbox has only one.
pub struct Process(pub &'static str);

impl Process {
    /// User and system time, in seconds.
    pub fn cpu(&self) -> Result<f64> {
        Ok(self.read("stat")?.split(' ').skip(13).take(2).flat_map(str::parse::<f64>).sum::<f64>() / 100.0)
    }

    /// A field of its status: `VmRSS` is resident memory, `RssAnon` what is not mapped from files, and `VmHWM` the peak.
    pub fn mebibytes(&self, field: &str) -> Result<f64> {
        let status = self.read("status")?;
        let value = status.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
        let value = value.with_context(|| format!("a process has no {field}"))?;
        Ok(value.trim().trim_end_matches(" kB").parse::<f64>()? / 1024.0)
    }

    fn read(&self, file: &str) -> Result<String> {
        let mut folders = std::fs::read_dir("/proc")?.flatten().map(|entry| entry.path());
        let folder = folders
            .find(|folder| std::fs::read_to_string(folder.join("cmdline")).is_ok_and(|line| line.contains(self.0)))
            .with_context(|| format!("no process runs with {}", self.0))?;
        Ok(std::fs::read_to_string(folder.join(file))?)
    }
}
