//! Tells a follower when to look at its App before its pause is over. Shell.

use bko_apps_core::api::{App, AppPhase, annotation};
use bko_runtime::watches::watch_object;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, future};
use kube::ResourceExt as _;

use crate::ops::context::Context;

/// An item whenever the App shows an end of its latest request. The watch begins when the stream is first polled.
///
/// After an error, such as a missing right, no item comes any more: the watch would try again without a pause.
pub(super) fn watch(ctx: &Context) -> BoxStream<'static, ()> {
    watch_object(ctx.api::<App>(), &ctx.name)
        .take_while(|seen| future::ready(seen.is_ok()))
        .filter_map(|seen| future::ready(seen.ok().flatten().filter(has_ended).map(drop)))
        .chain(stream::pending())
        .boxed()
}

fn has_ended(app: &App) -> bool {
    app.status.as_ref().is_some_and(|status| {
        status.observed_request.as_ref() == app.annotations().get(annotation::REQUEST)
            && matches!(status.phase, Some(AppPhase::Running | AppPhase::Sleeping | AppPhase::Failed))
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
    use std::time::Duration;

    use bko_apps_core::api::{AppSpec, AppStatus};
    use http::{StatusCode, Uri};
    use serde_json::json;
    use tokio::time::{sleep, timeout};

    use super::*;
    use crate::deploy::ops::follow::{Before, Goal, Request};
    use crate::ops::context::POLL_INTERVAL;
    use crate::projects::ops::inspect::Types;

    /// Its latest request is `new`.
    fn app(observed: &str, phase: AppPhase) -> App {
        let mut app = App::new("shop", AppSpec::default());
        app.metadata.resource_version = Some("1".into());
        app.annotations_mut().insert(annotation::REQUEST.into(), "new".into());
        let observed_request = Some(observed.to_owned());
        app.status = Some(AppStatus { phase: Some(phase), observed_request, ..AppStatus::default() });
        app
    }

    fn context(router: axum::Router) -> Context {
        Context::new(kube::Client::new(router, ""), "shop", drop).unwrap()
    }

    #[test]
    fn only_a_final_phase_of_the_latest_request_is_an_end() {
        for (observed, phase, want) in [
            ("new", AppPhase::Running, true),
            ("new", AppPhase::Sleeping, true),
            ("new", AppPhase::Failed, true),
            ("new", AppPhase::Releasing, false),
            ("new", AppPhase::Deploying, false),
            ("old", AppPhase::Running, false),
        ] {
            assert_eq!(has_ended(&app(observed, phase)), want, "{observed} {phase:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_that_ends_between_two_looks_is_reported_at_once() {
        let is_live = Arc::new(AtomicBool::new(false));
        let answer = move |uri: Uri| {
            let is_live = is_live.clone();
            async move {
                if uri.query().is_some_and(|query| query.contains("watch=true")) {
                    sleep(POLL_INTERVAL * 6 / 5).await;
                    is_live.store(true, Ordering::Relaxed);
                    return format!("{}\n", json!({"type": "MODIFIED", "object": app("new", AppPhase::Running)}));
                }
                let phase = if is_live.load(Ordering::Relaxed) { AppPhase::Running } else { AppPhase::Deploying };
                if uri.path().ends_with("/apps") {
                    return json!({"metadata": {"resourceVersion": "1"}, "items": [app("new", phase)]}).to_string();
                }
                json!(app("new", phase)).to_string()
            }
        };
        let ctx = context(axum::Router::new().fallback(answer));
        let mut request = Request::new(ctx, Goal::default(), "new".into(), Before::of(&AppStatus::default()));
        request.types = Some((1, Types::default()));
        let report = timeout(POLL_INTERVAL * 7 / 5, request.follow(drop)).await.unwrap().unwrap();
        assert_eq!((report.info.status.phase, report.problem), (Some(AppPhase::Running), None));
    }

    #[tokio::test(start_paused = true)]
    async fn a_refused_watch_is_not_tried_again_and_ends_no_pause() {
        let requests = Arc::new(AtomicUsize::new(0));
        let counter = requests.clone();
        let refuse = move || {
            counter.fetch_add(1, Ordering::Relaxed);
            future::ready((StatusCode::FORBIDDEN, json!({"code": 403, "message": "forbidden"}).to_string()))
        };
        let mut endings = watch(&context(axum::Router::new().fallback(refuse)));
        assert!(timeout(Duration::from_secs(10), endings.next()).await.is_err());
        assert_eq!(requests.load(Ordering::Relaxed), 1);
    }
}
