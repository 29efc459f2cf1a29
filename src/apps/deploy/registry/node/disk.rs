//! Measures the node's disk in the background, and serves the figures to the controller. IO: a thread, the clock.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::routing::get;
use axum::{Json, Router};
use bko_apps_core::disk::TRIM_RELEASES_PERCENT;
use bko_apps_core::disk::measurement::{Measurement, PATH};
use bko_runtime::lock;
use jiff::Timestamp;
use sha2::{Digest as _, Sha256};

use super::images::{SharedStatus, Status};
use super::marks::Marks;
use super::survey::{self, Survey};

const PAUSE: Duration = Duration::from_secs(2);
/// The time for walks between two pauses.
const BUDGET: Duration = Duration::from_millis(100);
/// The same on a disk so full that an app may soon have to stop.
const URGENT_BUDGET: Duration = Duration::from_millis(500);
/// Older figures are not served, since the disk has stopped answering.
const MAX_AGE: Duration = Duration::from_secs(60);

struct Shared {
    authorization: String,
    runtime: SharedStatus,
    latest: Mutex<Option<(Instant, Result<Measurement, String>)>>,
}

/// Starts to measure the folders in `root`, and returns the route that serves the figures.
pub(super) fn start(root: PathBuf, token: &str, runtime: SharedStatus) -> Router {
    let shared = Arc::new(Shared { authorization: format!("Bearer {token}"), runtime, latest: Mutex::default() });
    let routes = Router::new().route(PATH, get(answer)).with_state(shared.clone());
    bko_runtime::descriptors::raise();
    // Unlike a blocking task, a thread that hangs on the disk does not delay the end of the process.
    std::thread::spawn(move || {
        let (mut survey, mut marks) = (Survey::default(), Marks::default());
        loop {
            let outcome = measure(&mut survey, &mut marks, &root);
            let outcome = outcome.map_err(|error| format!("cannot read the folder of apps.nodes.storagePath: {error}"));
            *lock(&shared.latest) = Some((Instant::now(), outcome));
            std::thread::sleep(PAUSE);
        }
    });
    routes
}

fn measure(survey: &mut Survey, marks: &mut Marks, root: &Path) -> std::io::Result<Measurement> {
    let (space, start) = (survey::space(root)?, Instant::now());
    let budget = if space.used_percent() >= TRIM_RELEASES_PERCENT { URGENT_BUDGET } else { BUDGET };
    let folders = survey.advance(root, space, Timestamp::now(), &|| start.elapsed() < budget)?;
    let marks = Some(marks.keep(root, Timestamp::now())?);
    Ok(Measurement { space, folders, marks, ..Measurement::default() })
}

async fn answer(
    State(shared): State<Arc<Shared>>,
    headers: HeaderMap,
) -> Result<Json<Measurement>, (StatusCode, String)> {
    let given = headers.get(header::AUTHORIZATION).map(|value| value.as_bytes()).unwrap_or_default();
    // The time that a comparison of digests takes reveals nothing about the token.
    if Sha256::digest(given) != Sha256::digest(shared.authorization.as_bytes()) {
        return Err((StatusCode::UNAUTHORIZED, "the bearer token is missing or wrong".into()));
    }
    let latest = lock(&shared.latest).clone().filter(|(at, _)| at.elapsed() < MAX_AGE);
    let outcome = latest.map_or_else(|| Err("there is no recent measurement".to_owned()), |(_, outcome)| outcome);
    let measurement = outcome.map_err(|error| (StatusCode::SERVICE_UNAVAILABLE, error))?;
    let Status { image_bytes, error: runtime_error, .. } = lock(&shared.runtime).clone();
    Ok(Json(Measurement { image_bytes, runtime_error, ..measurement }))
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    #[tokio::test]
    async fn only_the_holder_of_the_token_gets_the_figures() {
        let shared = Arc::new(Shared {
            authorization: "Bearer right".into(),
            runtime: Arc::new(Mutex::new(Status { image_bytes: Some(7), ..Status::default() })),
            latest: Mutex::new(Some((Instant::now(), Ok(Measurement::default())))),
        });
        let refused = Err(StatusCode::UNAUTHORIZED);
        for (given, expected) in [(None, refused), (Some("Bearer wrong"), refused), (Some("Bearer right"), Ok(Some(7)))]
        {
            let headers = HeaderMap::from_iter(given.map(|it| (header::AUTHORIZATION, HeaderValue::from_static(it))));
            let answered = answer(State(shared.clone()), headers).await;
            assert_eq!(answered.map(|json| json.0.image_bytes).map_err(|(status, _)| status), expected);
        }
    }
}
