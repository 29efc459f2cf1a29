//! Keeps accepting connections after any socket error. Exhausted resources return only when
//! connections end, so it pauses, and logs now and then.
#![expect(clippy::disallowed_methods, reason = "spaces out its complaints")]

use std::io;
use std::time::Duration;

use tokio::time::{Instant, sleep};

/// Pause when descriptors or memory have run out: the error would come back at
/// once, and only connections that end can help.
const PAUSE: Duration = Duration::from_millis(100);

/// At most one complaint in this time.
const COMPLAINTS: Duration = Duration::from_secs(60);

/// What an accept loop does about errors.
#[derive(Debug)]
pub struct Trouble {
    /// The listener's name in the log.
    listener: &'static str,
    complained: Option<Instant>,
}

impl Trouble {
    /// Takes the listener's name for the log.
    pub fn of(listener: &'static str) -> Self {
        Self { listener, complained: None }
    }

    /// Handles an error. If a resource is exhausted, pauses and returns true.
    pub async fn met(&mut self, error: &io::Error) -> bool {
        let Some(pause) = self.pause_after(error) else { return false };
        sleep(pause).await;
        true
    }

    /// Logs an error. If a resource is exhausted, returns how long to accept nothing.
    pub fn pause_after(&mut self, error: &io::Error) -> Option<Duration> {
        let listener = self.listener;
        if !exhausted(error) {
            // One client that left before it was accepted.
            tracing::debug!(listener, %error, "lost a connection before it was accepted");
            return None;
        }
        if self.complained.is_none_or(|when| when.elapsed() > COMPLAINTS) {
            self.complained = Some(Instant::now());
            tracing::error!(listener, %error, "cannot accept connections: raise the limit of open files or of memory");
        }
        Some(PAUSE)
    }
}

/// Whether the process or the system has run out of something.
fn exhausted(error: &io::Error) -> bool {
    use rustix::io::Errno;
    let code = error.raw_os_error().map(Errno::from_raw_os_error);
    matches!(code, Some(Errno::MFILE | Errno::NFILE | Errno::NOBUFS | Errno::NOMEM) | None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn running_out_is_told_from_a_client_that_left() {
        let error = |errno: rustix::io::Errno| io::Error::from_raw_os_error(errno.raw_os_error());
        assert!(exhausted(&error(rustix::io::Errno::MFILE)));
        assert!(exhausted(&io::Error::other("the reactor is gone")), "no loop without a pause on the unknown");
        assert!(!exhausted(&error(rustix::io::Errno::CONNABORTED)));
    }

    #[tokio::test(start_paused = true)]
    async fn there_is_a_pause_when_something_has_run_out_and_none_otherwise() {
        let (mut trouble, began) = (Trouble::of("test"), Instant::now());
        let errno = |errno: rustix::io::Errno| io::Error::from_raw_os_error(errno.raw_os_error());
        assert!(!trouble.met(&errno(rustix::io::Errno::CONNABORTED)).await);
        assert_eq!(began.elapsed(), Duration::ZERO);
        assert!(trouble.met(&errno(rustix::io::Errno::MFILE)).await);
        assert_eq!(began.elapsed(), PAUSE);
    }
}
