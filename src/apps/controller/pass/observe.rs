//! Gathers what a plan needs: the project's lists, the caches, and the answers to its questions.

use std::sync::Arc;
use std::time::Duration;

use bko_apps_core::api::{API_VERSION, App, AppStatus, label};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::reconcile::{Answers, ImageQuery, Observed, Plan, Question, Write};
use bko_apps_core::stores;
use bko_runtime::lock;
use bko_runtime::requests::{Answer, Error, path};
use jiff::SignedDuration;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Pass;
use crate::{caches, public_ports, root};

const LOG_RETRIES: usize = 6;
const LOG_RETRY_INTERVAL: Duration = Duration::from_millis(500);
const LONGEST_LOG: usize = 256 << 10;
/// In a pass that is older, each plan lists pods for itself. So does a plan that has waited this long for answers.
pub(super) const FRESH: SignedDuration = SignedDuration::from_secs(1);

fn may_have_builds(app: &App) -> bool {
    let tells = |status: &AppStatus| status.latest_build.is_some() || status.dry_run.is_some();
    app.spec.source.is_some() || app.status.as_ref().is_none_or(tells)
}

/// Beside those of its builds.
fn may_have_jobs(app: &App) -> bool {
    let has_schedule = |status: &AppStatus| status.processes.values().any(|process| process.schedule.is_some());
    app.status.as_ref().is_none_or(|status| status.started_release.is_some() || has_schedule(status))
}

/// Whether the pods that a plan has seen can serve the next one, in a pass of this age.
pub(super) fn pods_outlast(plan: &Plan, age: SignedDuration) -> bool {
    age < FRESH && plan.writes.iter().all(|write| matches!(write, Write::Status(_) | Write::Event(_)))
}

/// Takes in the project's objects, and drops the last plan's answers but for the add-ons and the pods. Pods must not be
/// older than the Deployment that is judged by them, so they stay only while no object changes.
fn renew(observed: &mut Observed, objects: Vec<Arc<Value>>) {
    let Answers { addons, pods, .. } = std::mem::take(&mut observed.answers);
    let pods = pods.filter(|_| observed.objects == objects);
    observed.answers = Answers { addons, pods, ..Answers::default() };
    observed.objects = objects;
}

impl Pass<'_> {
    async fn get(&self, api_version: &str, rest: &str) -> Result<Answer, Error> {
        self.context.requests.get(&path(api_version, &self.key.namespace, rest)).await
    }

    async fn list_if<T: DeserializeOwned>(&self, any: bool, api_version: &str, rest: &str) -> Result<Vec<T>, Error> {
        if any { self.get(api_version, rest).await?.items() } else { Ok(Vec::new()) }
    }

    /// Reads the lists that no cache holds.
    ///
    /// A list must not be older than what the App says of it. So a cache can stand for an empty one, as long as the App
    /// knows of no such object.
    pub(super) async fn read(&self) -> Result<Observed, Error> {
        let (context, app) = (self.context, self.app.clone());
        if !caches::is_project(self.key) {
            return Ok(Observed { app, ..Observed::default() });
        }
        if context.projects.is_denied(self.key) {
            self.get("v1", "secrets?limit=1").await?;
        }
        let jobs = format!("jobs?labelSelector={}", caches::ours());
        let (caches, namespace) = (&context.caches, &self.key.namespace);
        // A name that is taken may be that of an object which a cache does not show yet.
        let has_builds =
            may_have_builds(&app) || !caches.builds.list(namespace).is_empty() || context.projects.is_blocked(self.key);
        let has_jobs = has_builds || may_have_jobs(&app) || !caches.jobs.list(namespace).is_empty();
        // Not `try_join`: a request that is dropped closes its connection.
        let (secrets, builds, releases, jobs) = futures::join!(
            self.get("v1", "secrets"),
            self.list_if(has_builds, API_VERSION, "builds"),
            self.get(API_VERSION, "releases"),
            self.list_if(has_jobs, "batch/v1", &jobs),
        );
        let (list, secrets) = secrets?.page()?;
        context.projects.grant(self.key, context.watch_secrets(self.key, list.resource_version.unwrap_or_default()));
        let (builds, releases, jobs) = (builds?, releases?.items()?, jobs?);
        Ok(Observed { app, builds, releases, jobs, secrets, ..Observed::default() })
    }

    /// Renews all that is not of a reading, but for the answers that [`renew`] keeps.
    pub(super) fn look_into_caches(&self, observed: &mut Observed) {
        let (caches, namespace) = (&self.context.caches, &self.key.namespace);
        renew(observed, caches.objects(namespace));
        observed.volumes = caches.volumes.list(namespace);
        observed.claims = caches.claims.list(namespace);
        observed.quotas = caches.quotas.list(namespace);
        observed.limit_ranges = caches.limit_ranges.list(namespace);
        let architectures = lock(&self.context.architectures).clone();
        observed.nodes = architectures.nodes;
        (observed.architectures, observed.open_architectures) = (architectures.all, architectures.open);
        if self.context.has_edge() {
            observed.edge = self.context.edge.view(self.key, caches.route(self.key));
        }
        observed.forge_trouble = self.context.notices.trouble(self.key);
    }

    /// Ends the background work for what a plan has not asked. One that writes may have ended early, and so ends only
    /// the app's time without requests.
    pub(super) fn drop_unasked(&self, answers: &Answers, plan: &Plan) {
        if answers.traffic.is_none() {
            self.context.edge.traffic.forget(self.key);
        }
        if answers.dns.is_none() && plan.writes.is_empty() && caches::is_project(self.key) {
            self.context.edge.dns.forget(self.key);
        }
    }

    pub(super) async fn answer(&self, question: Question, observed: &mut Observed) -> Result<(), Error> {
        let (context, answers) = (self.context, &mut observed.answers);
        match question {
            Question::Pods => {
                answers.pods = Some(self.get("v1", &format!("pods?labelSelector={}", label::APP)).await?.items()?);
            }
            Question::Log { pod, lines } => {
                let log = match context.reports.printed(self.key, &pod) {
                    Some(report) => report,
                    None => self.log(&pod, lines, false).await,
                };
                answers.logs.insert(pod, log);
            }
            Question::PreviousLog { pod, lines } => {
                let log = self.log(&pod, lines, true).await;
                answers.previous_logs.insert(pod, log);
            }
            Question::Events => {
                let events = self.get("v1", "events?fieldSelector=involvedObject.kind%3DPod").await;
                answers.events = Some(events.and_then(|events| events.items()).unwrap_or_default());
            }
            Question::Image { reference, credentials } => {
                let image = context.environment.image(&reference, &credentials, &observed.architectures).await;
                answers.images.insert(reference, image);
            }
            Question::Images(queries) => {
                let mut lookups = Vec::new();
                for query in &queries {
                    lookups.push(context.environment.queried_image(query, &observed.architectures));
                }
                let images = futures::future::join_all(lookups).await;
                answers.images.extend(queries.iter().map(ImageQuery::key).zip(images));
            }
            Question::Tags { ref images, .. } => {
                let mut lookups = Vec::new();
                for query in images {
                    lookups.push(context.environment.digest(query));
                }
                let ask = futures::future::try_join_all(lookups);
                answers.tags = Some(context.projects.tags(self.key, &question, ask).await);
            }
            Question::Stores { reference, credentials } => {
                let label = context.environment.label(&reference, &credentials, stores::LABEL).await;
                answers.stores.insert(reference, label);
            }
            Question::Head { ref git, ref token, ref username, .. } => {
                let ask = async { context.environment.head(git, username.as_deref(), token.as_deref()).await };
                let poll = Duration::from_secs(self.settings.config.git_poll_seconds);
                answers.head = Some(context.projects.head(self.key, &question, poll, ask).await);
            }
            Question::Changed { repository, from, to } => {
                answers.changed = Some(context.environment.changed(&repository, &from, &to).await);
            }
            Question::Checks { ref repository, ref commit, .. } => {
                let ask = async { context.environment.checks(repository, commit).await };
                let poll = Duration::from_secs(self.settings.config.git_poll_seconds);
                answers.checks = Some(context.projects.checks(self.key, &question, poll, ask).await);
            }
            Question::Addons => {
                let addons = answers.addons.get_or_insert_default();
                let lists = futures::future::join_all(AddonKind::ALL.map(|kind| self.get(API_VERSION, kind.plural())));
                for (kind, list) in AddonKind::ALL.into_iter().zip(lists.await) {
                    addons.insert(kind, list?.items()?);
                }
            }
            Question::Rehearsals => answers.rehearsals = Some(self.get(API_VERSION, "rehearsals").await?.items()?),
            Question::Root => {
                answers.root = Some(root::offer(&context.requests, &self.key.namespace, &observed.app).await?)
            }
            Question::Ports => {
                answers.ports = Some(public_ports::offer(&context.requests, &context.edge, &observed.app).await?)
            }
            #[expect(clippy::disallowed_methods, reason = "a generated secret must not follow from anything stored")]
            Question::Random => {
                let mut bytes = [0; 32];
                // Without an answer the pass fails, and is tried again.
                answers.random = getrandom::fill(&mut bytes).ok().map(|()| bytes);
            }
            Question::Turn => answers.turn = Some(context.admitted(Some(self.key)).contains(&self.key.namespace)),
            Question::Standby(until) => {
                let (tickets, cap) = (context.caches.builds.all(), self.settings.config.max_builds);
                let builds = tickets.iter().map(|ticket| &ticket.0);
                answers.standby = Some(bko_apps_core::queue::may_stand_by(builds, &self.key.namespace, until, cap));
            }
            Question::Hosts(hosts) => answers.taken_hosts = Some(context.taken(self.key, hosts)),
            Question::Dns(hosts) => {
                let told = observed.app.status.as_ref().map_or(&[][..], |status| &status.domains);
                answers.dns = Some(context.edge.dns.ask(self.key, &hosts, told));
            }
            Question::Traffic { after, drowsy } => {
                answers.traffic = Some(context.edge.traffic.ask(self.key, after, drowsy));
            }
        }
        Ok(())
    }

    async fn log(&self, pod: &str, lines: i64, previous: bool) -> String {
        let path = format!("pods/{pod}/log?tailLines={lines}&limitBytes={LONGEST_LOG}&previous={previous}");
        let read = async || self.get("v1", &path).await.unwrap_or_default().body;
        let mut log = read().await;
        // For a moment after an exit, a kubelet still names the container before it, which it has removed.
        for _ in 0..LOG_RETRIES {
            if !log.starts_with(b"unable to retrieve container logs") {
                break;
            }
            tokio::time::sleep(LOG_RETRY_INTERVAL).await;
            log = read().await;
        }
        String::from_utf8_lossy(&log).into_owned()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn pods_outlast_only_statuses_in_a_young_pass() {
        let outlast = |last: Write, age: SignedDuration| {
            pods_outlast(&Plan { writes: vec![Write::Status(json!({})), last], again: None }, age)
        };
        assert!(outlast(Write::Event(json!({})), SignedDuration::ZERO));
        assert!(!outlast(Write::Event(json!({})), FRESH));
        for write in [Write::Create(json!({})), Write::Update(json!({})), Write::Delete(json!({}))] {
            assert!(!outlast(write, SignedDuration::ZERO));
        }
    }

    #[test]
    fn pods_are_listed_again_when_a_deployment_has_changed() {
        let objects = |ready: u32| vec![Arc::new(json!({"kind": "Deployment", "status": {"readyReplicas": ready}}))];
        let answers = Answers { pods: Some(Vec::new()), turn: Some(true), ..Answers::default() };
        let mut observed = Observed { objects: objects(0), answers, ..Observed::default() };
        renew(&mut observed, objects(0));
        assert!(observed.answers.pods.is_some() && observed.answers.turn.is_none());
        renew(&mut observed, objects(1));
        assert!(observed.answers.pods.is_none());
        assert_eq!(observed.objects, objects(1));
    }
}
