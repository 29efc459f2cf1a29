//! All that is shown of an app, read once for all who look at it. Shell.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bko_apps_core::api::{App, AppPhase, AppStatus, Build, BuildPhase, REHEARSING, Rehearsal, Release, Volume, label};
use bko_apps_core::{job, validate};
use bko_runtime::lock;

use super::rights;
use crate::data::ops::volumes::without_copies;
use crate::deploy::ops::cause::Cause;
use crate::logs::ops::logs;
use crate::ops::context::{Context, Outcome, instant, ready};
use crate::processes::ops::instances::{self, Instance};

/// How long a snapshot serves although only the App is watched: while something is under way, and at rest.
const BUSY: Duration = Duration::from_secs(2);
const AT_REST: Duration = Duration::from_secs(10);
/// Lines of a build or a release command that runs.
const OUTPUT: i64 = 20;

#[derive(Default)]
pub(crate) struct Snapshot {
    pub(crate) app: App,
    /// The App's.
    pub(crate) status: AppStatus,
    /// The newest first, as the builds and the rehearsals.
    pub(crate) releases: Vec<Release>,
    pub(crate) builds: Vec<Build>,
    pub(crate) rehearsals: Vec<Rehearsal>,
    pub(crate) instances: Vec<Instance>,
    pub(crate) volumes: Vec<Volume>,
    /// Why the app has failed, if it has.
    pub(crate) cause: Option<Cause>,
    /// The last lines of the build or the release command that runs.
    pub(crate) output: Vec<String>,
    /// Whether the installation has a log store.
    pub(crate) has_log_store: bool,
}

impl Snapshot {
    async fn read(ctx: &Context) -> Outcome<Self> {
        rights::ensure(ctx).await?;
        // First, so that nothing is older than the App that names it.
        let app = ctx.app().await?;
        let (mut releases, mut builds, volumes, instances) =
            tokio::try_join!(ctx.list::<Release>(""), ctx.list::<Build>(""), without_copies(ctx), instances::all(ctx))?;
        releases.sort_by_key(|release| Reverse(release.spec.number));
        builds.sort_by_key(|build| Reverse(build.spec.number));
        let status = app.status.clone().unwrap_or_default();
        let mut rehearsals =
            if status.latest_rehearsal.is_some() { ctx.list::<Rehearsal>("").await? } else { Vec::new() };
        rehearsals.sort_by_key(|rehearsal| Reverse(rehearsal.spec.number));
        let cause = Cause::of_app(ctx, &status).await;
        let running = builds.iter().find(|build| build.phase() != BuildPhase::Queued && !build.phase().has_ended());
        let is_releasing = status.phase == Some(AppPhase::Releasing) && ready(&status.conditions).0 != REHEARSING;
        let output = match (running, status.started_release) {
            (Some(build), _) => {
                logs::last_lines(ctx, &format!("{}={}", label::BUILD, build.spec.number), job::CONTAINER, OUTPUT).await
            }
            (None, Some(number)) if is_releasing => {
                let labels = format!("{}={},{}={number}", label::PROCESS, validate::RELEASE, label::RELEASE);
                logs::last_lines(ctx, &labels, validate::RELEASE, OUTPUT).await
            }
            _ => Vec::new(),
        };
        let has_log_store = ctx.config().await.is_ok_and(|config| config.log_store);
        Ok(Self { app, status, releases, builds, rehearsals, instances, volumes, cause, output, has_log_store })
    }

    /// Only the App and its releases, as they are now.
    pub(crate) async fn of_releases(ctx: &Context) -> Outcome<Self> {
        let (app, mut releases) = (ctx.app().await?, ctx.list::<Release>("").await?);
        releases.sort_by_key(|release| Reverse(release.spec.number));
        Ok(Self { status: app.status.clone().unwrap_or_default(), app, releases, ..Self::default() })
    }

    pub(crate) fn release(&self, number: Option<u32>) -> Option<&Release> {
        self.releases.iter().find(|release| Some(release.spec.number) == number)
    }

    /// The last release that was live before the one of this number.
    pub(crate) fn live_before(&self, number: u32) -> Option<&Release> {
        let was_live = |release: &&Release| release.status.as_ref().is_some_and(|status| status.live_at.is_some());
        self.releases.iter().filter(|release| release.spec.number < number).find(was_live)
    }

    /// Whether a build or a release is on its way.
    pub(crate) fn is_under_way(&self) -> bool {
        self.builds.iter().any(|build| !build.phase().has_ended())
            || self.releases.iter().any(|release| release.phase().is_under_way())
    }

    fn serves_for(&self) -> Duration {
        let is_moving = |one: &Instance| !one.has_ended && (!one.ready || one.state != "Running");
        let is_rehearsing = self.rehearsals.iter().any(|one| !one.phase().has_ended());
        if self.is_under_way() || is_rehearsing || self.instances.iter().any(is_moving) { BUSY } else { AT_REST }
    }
}

/// A snapshot, and until when it serves. Who reads it anew holds the lock, so the others wait for that one reading.
type Place = tokio::sync::Mutex<Option<(Instant, Arc<Snapshot>)>>;

/// By project, while somebody looks at it.
#[derive(Default)]
pub(crate) struct Snapshots(Mutex<BTreeMap<String, Arc<Place>>>);

impl Snapshots {
    /// The one that is kept, if it is young and its App is current. Else a new one.
    pub(crate) async fn get(&self, ctx: &Context, is_current: impl Fn(&App) -> bool) -> Outcome<Arc<Snapshot>> {
        self.get_or(&ctx.name, instant(), is_current, Snapshot::read(ctx)).await
    }

    async fn get_or(
        &self,
        project: &str,
        now: Instant,
        is_current: impl Fn(&App) -> bool,
        read: impl Future<Output = Outcome<Snapshot>>,
    ) -> Outcome<Arc<Snapshot>> {
        let place = self.place(project, now);
        let mut kept = place.lock().await;
        if let Some((_, snapshot)) = kept.as_ref().filter(|(end, snapshot)| now < *end && is_current(&snapshot.app)) {
            return Ok(snapshot.clone());
        }
        let snapshot = Arc::new(read.await?);
        *kept = Some((now + snapshot.serves_for(), snapshot.clone()));
        Ok(snapshot)
    }

    fn place(&self, project: &str, now: Instant) -> Arc<Place> {
        let serves =
            |place: &Place| place.try_lock().is_ok_and(|kept| kept.as_ref().is_some_and(|(end, _)| now < *end));
        let mut all = lock(&self.0);
        all.retain(|_, place| Arc::strong_count(place) > 1 || serves(place));
        all.entry(project.into()).or_default().clone()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[tokio::test]
    async fn viewers_share_one_reading_until_the_app_changes_or_it_is_old() {
        let (all, start, reads) = (Snapshots::default(), instant(), AtomicUsize::new(0));
        let look = async |project: &str, after: Duration, is_current: bool| {
            let read = async {
                tokio::task::yield_now().await;
                reads.fetch_add(1, Ordering::SeqCst);
                Ok(Snapshot::default())
            };
            assert!(all.get_or(project, start + after, |_| is_current, read).await.is_ok());
            reads.load(Ordering::SeqCst)
        };
        assert_eq!(futures::future::join_all((0..50).map(|_| look("shop", Duration::ZERO, true))).await, [1; 50]);
        assert_eq!(look("shop", BUSY, true).await, 1);
        assert_eq!(look("shop", BUSY, false).await, 2);
        assert_eq!(look("shop", BUSY + AT_REST, true).await, 3);
        assert_eq!(look("blog", 3 * AT_REST, true).await, 4);
        assert_eq!(Vec::from_iter(lock(&all.0).keys().cloned()), ["blog"]);
    }
}
