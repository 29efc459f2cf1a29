//! What a gateway is started with. Values only.

use std::num::NonZeroU16;
use std::sync::Arc;
use std::time::Duration;

use bko_farm_core::config::FarmConfig;
use tokio::sync::watch;

use super::directory::Directory;
use super::metrics::Metrics;
use super::rules::Rules;
use super::streams::Streams;
use super::wake::Waker;

/// The gateway's configuration. Times are from accept unless they say otherwise.
#[derive(Clone, Debug)]
pub struct Config {
    /// Domains and limits, as they are now.
    pub rules: watch::Receiver<Rules>,
    /// How long streams may go on after shutdown. The reference's default.
    pub drain: Duration,
    /// Until the first byte.
    pub first_byte: Duration,
    /// Until the whole ClientHello.
    pub hello: Duration,
    /// Until the daemon is reached: stock clients give up 20 s after they began.
    pub hold: Duration,
    /// For one address of a daemon, counted from its dial. The same as in the reference.
    pub dial: Duration,
    /// For the TLS handshake of client and daemon, from when the daemon was reached.
    pub handshake: Duration,
    /// For one half of a stream without a byte, after the other has ended.
    pub half_close: Duration,
    /// For a stream without a byte either way; `None` means no limit.
    pub idle: Option<Duration>,
    /// How many event loops relay; `None` means one for each CPU that the process may use.
    pub loops: Option<NonZeroU16>,
    /// TCP congestion control towards daemons; `None` means the system's.
    pub congestion_control: Option<String>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            rules: Rules::default().fixed(),
            drain: Duration::from_secs(FarmConfig::defaults().gateway.drain_seconds),
            first_byte: Duration::from_secs(5),
            hello: Duration::from_secs(10),
            hold: Duration::from_secs(18),
            dial: Duration::from_secs(10),
            handshake: Duration::from_secs(30),
            half_close: Duration::from_secs(60),
            idle: None,
            loops: None,
            congestion_control: None,
        }
    }
}

/// The state that the gateway shares with the rest of the process.
#[derive(Clone, Debug)]
pub struct Deps {
    /// Which daemon is where. It should have been filled before the first client
    /// comes: a name that is not in it is refused.
    pub directory: Arc<Directory>,
    /// Records every stream to a daemon.
    pub streams: Arc<Streams>,
    /// The metrics.
    pub metrics: Arc<Metrics>,
    /// Asks the control plane to wake daemons.
    pub waker: Arc<Waker>,
}
