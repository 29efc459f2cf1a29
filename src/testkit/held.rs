//! A step of a build that runs until the test lets it end.

use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// The step makes a file of this name, and runs while that is there.
pub struct Held(String);

impl Held {
    #[expect(clippy::new_without_default, reason = "each one has a name of its own")]
    pub fn new() -> Self {
        static NEXT: AtomicUsize = AtomicUsize::new(0);
        Self(format!("held-{}-{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed)))
    }

    /// Its line of shell. It fails after three minutes.
    pub fn step(&self) -> String {
        let name = &self.0;
        format!(
            "/bin/busybox touch /{name}; n=0; while [ -e /{name} ]; do n=$((n+1)); [ $n -lt 900 ] || exit 9; \
             /bin/busybox sleep 0.2; done"
        )
    }

    /// Returns when the step runs, with its file as seen from here.
    pub async fn reached(&self) -> PathBuf {
        let begun = Instant::now();
        loop {
            let found = std::fs::read_dir("/proc")
                .unwrap()
                .flatten()
                .map(|process| process.path().join("root").join(&self.0))
                .find(|file| file.exists());
            if let Some(file) = found {
                return file;
            }
            assert!(begun.elapsed() < Duration::from_secs(120), "the held step does not run");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Lets the step end, once it runs.
    pub async fn release(&self) {
        // The process that showed the file may have ended since.
        while std::fs::remove_file(self.reached().await).is_err() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}
