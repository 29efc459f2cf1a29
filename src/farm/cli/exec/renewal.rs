//! When the route of a running command is renewed. IO: timers only.

use std::pin::pin;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::client::{ApiError, BuildError};

/// How long a renewal may continue after the command has ended. A route whose answer is not read cannot be released.
/// One that takes longer is waiting in the server, which releases it when the connection closes.
const FINISH_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause after a renewal that used up its time, as it does while the project's cache is being reset.
const PAUSE_AFTER_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause after another failure that may be temporary.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(30);

/// Calls `renew` at each interval until the command ends. Warns once about failures that follow each other.
pub(super) async fn repeat_during<T>(
    command: impl Future<Output = T>,
    interval: Duration,
    mut renew: impl AsyncFnMut() -> Result<(), BuildError>,
    mut warn: impl FnMut(&str),
) -> T {
    let mut command = pin!(command);
    let (mut pause, mut was_failing) = (interval, false);
    loop {
        tokio::select! {
            biased;
            ended = &mut command => return ended,
            () = sleep(pause) => {}
        }
        let mut renewal = pin!(renew());
        let renewed = tokio::select! {
            biased;
            ended = &mut command => {
                let _ = timeout(FINISH_TIMEOUT, &mut renewal).await;
                return ended;
            }
            renewed = &mut renewal => renewed,
        };
        let Err(error) = renewed else {
            (pause, was_failing) = (interval, false);
            continue;
        };
        pause = pause_after(&error, interval);
        if !was_failing {
            let error = anyhow::Error::new(error);
            warn(&format!("could not renew the route, so builds keep using the earlier one: {error:#}"));
        }
        was_failing = true;
    }
}

/// The farm expires an unused route after two default intervals, so a failed renewal cannot wait for the next one.
fn pause_after(error: &BuildError, interval: Duration) -> Duration {
    match error {
        BuildError::NotInTime { .. } => PAUSE_AFTER_TIMEOUT.min(interval),
        // Repeating a refused credential would use up the rate limit of the runner's address.
        BuildError::Refused { source: ApiError::Refused { status, .. }, .. } if status.is_client_error() => interval,
        _ => PAUSE_AFTER_FAILURE.min(interval),
    }
}

#[cfg(test)]
mod tests {
    use http::StatusCode;

    use super::*;

    const INTERVAL: Duration = Duration::from_secs(300);

    /// Whether a renewal finishes that takes this long, and during which the command ends.
    async fn finishes(duration: Duration) -> bool {
        let mut is_finished = false;
        let renew = async || {
            sleep(duration).await;
            is_finished = true;
            Ok::<_, BuildError>(())
        };
        repeat_during(sleep(INTERVAL + Duration::from_millis(100)), INTERVAL, renew, |_| {}).await;
        is_finished
    }

    #[tokio::test(start_paused = true)]
    async fn a_renewal_outlives_the_command_only_if_its_answer_is_near() {
        assert!(finishes(Duration::from_secs(1)).await);
        assert!(!finishes(Duration::from_secs(60)).await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_renewal_that_times_out_is_repeated_soon_with_one_warning() {
        let (mut calls, mut warnings) = (0, 0);
        let renew = async || {
            calls += 1;
            let late = BuildError::NotInTime { what: "shop".into(), waited: INTERVAL, source: None };
            if calls <= 3 { Err(late) } else { Ok(()) }
        };
        repeat_during(sleep(INTERVAL * 2), INTERVAL, renew, |_| warnings += 1).await;
        assert_eq!((calls, warnings), (4, 1));
    }

    #[test]
    fn only_a_refusal_of_the_client_waits_for_the_whole_interval() {
        let pause = |status| {
            let source = ApiError::Refused { status, text: String::new(), retry_after: None, waiting_for: None };
            pause_after(&BuildError::Refused { what: "shop".into(), source }, INTERVAL)
        };
        assert_eq!(pause(StatusCode::UNAUTHORIZED), INTERVAL);
        assert_eq!(pause(StatusCode::INTERNAL_SERVER_ERROR), PAUSE_AFTER_FAILURE);
    }
}
