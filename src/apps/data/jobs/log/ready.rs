//! The port that accepts connections while the log is being stored. A probe of it is all that the controller needs to
//! watch, so it stays closed for long enough that a probe sees every interruption.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use super::settings::Settings;
use crate::rehearse::serve::listen;

pub(super) struct Ready {
    /// Until when the port is open.
    until: watch::Sender<Instant>,
    /// How long one good sign lasts, and how long the port stays closed at least.
    period: Duration,
    port: Option<u16>,
}

impl Ready {
    pub(super) fn new(settings: Settings) -> Self {
        Self { until: watch::Sender::new(Instant::now()), period: settings.interval * 2, port: settings.ready_port }
    }

    pub(super) fn set(&self, is_ready: bool) {
        self.until.send_replace(Instant::now() + if is_ready { self.period } else { Duration::ZERO });
    }

    /// It ends only with an error.
    pub(super) async fn serve(&self) -> anyhow::Result<()> {
        let Some(port) = self.port else { return std::future::pending().await };
        let mut until = self.until.subscribe();
        loop {
            until.wait_for(|until| *until > Instant::now()).await.map(drop)?;
            let listener = listen(None, port).await?;
            loop {
                let deadline = *until.borrow_and_update();
                if deadline <= Instant::now() {
                    break;
                }
                tokio::select! {
                    _ = listener.accept() => {}
                    _ = until.changed() => {}
                    () = sleep_until(deadline) => {}
                }
            }
            drop(listener);
            sleep(self.period).await;
        }
    }
}
