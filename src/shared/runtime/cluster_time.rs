//! One clock for all replicas: the API server's. Replicas judge each other's timestamps, and the
//! clocks of their nodes may be hours apart.
//!
//! In: the `Date` header of the API server. Out: a [`Clock`]. IO: one `GET /version` a minute.
#![expect(clippy::disallowed_methods, reason = "shell: compares clocks")]

use std::time::Duration;

use bko_base::clock::Clock;
use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;
use kube::Client;
use kube::client::Body;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

/// The node's clock is finer than the header, so it is used while it differs by no more than this.
const TOLERANCE: Duration = Duration::from_secs(10);

/// A slower answer says too little about the time.
const ROUND_TRIP: Duration = Duration::from_secs(5);

const EVERY: Duration = Duration::from_secs(60);

/// What the API server's clock showed at an instant.
type Reading = Option<(Timestamp, Instant)>;

/// A clock that follows the API server's. It is the node's clock until the first answer.
pub async fn follow(client: Client) -> Clock {
    let (sender, reading) = watch::channel(read(&client).await);
    tokio::spawn(async move {
        while !sender.is_closed() {
            let last = *sender.borrow();
            if let Some(now) = correction(last) {
                let ahead = Timestamp::now().duration_since(now).as_secs();
                tracing::warn!(seconds_ahead = ahead, "this node's clock is wrong, so the API server's is used");
            }
            sleep(if last.is_some() { EVERY } else { ROUND_TRIP }).await;
            sender.send_replace(read(&client).await.or(last));
        }
    });
    Clock::new(move || correction(*reading.borrow()).unwrap_or_else(Timestamp::now))
}

/// The API server's time, if the node's differs from it.
fn correction(reading: Reading) -> Option<Timestamp> {
    let now = reading.and_then(|(shown, at)| shown.checked_add(at.elapsed()).ok())?;
    (Timestamp::now().duration_since(now).unsigned_abs() > TOLERANCE).then_some(now)
}

async fn read(client: &Client) -> Reading {
    let request = http::Request::get("/version").body(Body::empty()).ok()?;
    let asked = Instant::now();
    let answer = timeout(ROUND_TRIP, client.send(request)).await.ok()?.ok()?;
    let shown = DateTimeParser::new().parse_timestamp(answer.headers().get(http::header::DATE)?).ok()?;
    // A process that was frozen finds the answer ready, however old it is.
    (asked.elapsed() <= ROUND_TRIP).then(|| (shown, Instant::now()))
}
