//! A step of a build that runs until the test lets it end.

use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::Context;

use crate::eventually;

/// The step makes a file of this name, and runs while that is there.
pub struct Held(String);

impl Held {
    #[expect(clippy::new_without_default, reason = "each one has a name of its own")]
    pub fn new() -> Self {
        static NEXT: AtomicUsize = AtomicUsize::new(0);
        Self(format!("held-{}-{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed)))
    }

    /// Its line of shell. It fails after ten minutes.
    pub fn step(&self) -> String {
        let name = &self.0;
        format!(
            "/bin/busybox touch /{name}; n=0; while [ -e /{name} ]; do n=$((n+1)); [ $n -lt 3000 ] || exit 9; \
             /bin/busybox sleep 0.2; done"
        )
    }

    /// Returns when the step runs, with its file as seen from here.
    pub async fn reached(&self) -> PathBuf {
        eventually("the held step runs", || std::future::ready(self.file())).await.unwrap()
    }

    /// Lets the step end, once it runs.
    pub async fn release(&self) {
        // The process that showed the file may have ended since.
        let remove = || self.file().and_then(|file| Ok(std::fs::remove_file(file)?));
        eventually("the held step runs", || std::future::ready(remove())).await.unwrap();
    }

    fn file(&self) -> anyhow::Result<PathBuf> {
        let mut files = std::fs::read_dir("/proc")?.flatten().map(|process| process.path().join("root").join(&self.0));
        files.find(|file| file.exists()).context("no process has its file")
    }
}
