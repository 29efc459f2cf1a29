//! What the programs in the sandbox take while some work runs, from `/proc`.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::time::{Duration, Instant};

use anyhow::Result;

const PERIOD: Duration = Duration::from_millis(100);

pub struct Peaks {
    pub seconds: f64,
    /// The most resident memory of one process in MiB, by its program and its user.
    mebibytes: BTreeMap<(String, u32), f64>,
}

impl Peaks {
    pub async fn during<T>(work: impl Future<Output = Result<T>>) -> Result<Self> {
        let (mut work, mut mebibytes, begun) = (std::pin::pin!(work), BTreeMap::<_, f64>::new(), Instant::now());
        loop {
            if let Ok(done) = tokio::time::timeout(PERIOD, &mut work).await {
                return done.map(|_| Self { seconds: begun.elapsed().as_secs_f64(), mebibytes });
            }
            for (program, peak) in std::fs::read_dir("/proc")?.flatten().filter_map(|entry| process(&entry)) {
                let most = mebibytes.entry(program).or_default();
                *most = most.max(peak);
            }
        }
    }

    /// It is 0 if no such process was seen.
    pub fn of(&self, program: &str, is_user: impl Fn(u32) -> bool) -> f64 {
        let found = self.mebibytes.iter().filter(|((name, user), _)| name == program && is_user(*user));
        found.fold(0.0, |most, (_, peak)| peak.max(most))
    }
}

/// Not every entry is a process, and one may have ended.
fn process(entry: &std::fs::DirEntry) -> Option<((String, u32), f64)> {
    let status = std::fs::read_to_string(entry.path().join("status")).ok()?;
    let field = |name: &str| status.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
    let peak = field("VmHWM:")?.trim_end_matches(" kB").parse::<f64>().ok()? / 1024.0;
    Some(((field("Name:")?.to_owned(), entry.metadata().ok()?.uid()), peak))
}
