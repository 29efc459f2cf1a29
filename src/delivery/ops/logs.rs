//! What the pods of a run, or of a streaming package, have printed. IO: the API server.

use std::collections::BTreeSet;

use anyhow::Context as _;
use bko_delivery_core::api::{Mode, PackageDeployment, RunStatus, annotation, condition, label};
use bko_delivery_core::overview::causes;
use bko_delivery_core::reconcile::obstacle::POD_NOT_STARTING;
use bko_delivery_core::reconcile::settings::CONTAINER;
use bko_runtime::pod_log;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{ListParams, LogParams};
use kube::{Api, Client, ResourceExt as _};

use super::cluster::{POLL_INTERVAL, deployment, plain, warnings};
use super::{Failure, failed};

const JOB: &str = "batch.kubernetes.io/job-name";

/// Which logs.
#[derive(Clone, Debug)]
pub struct Request {
    /// Namespace of the PackageDeployment.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// The name of a Job, else the newest run.
    pub run: Option<String>,
    /// Wait for new lines and new pods, until the run has ended.
    pub follow: bool,
    /// Begin with the last lines of each pod.
    pub tail: Option<u32>,
}

/// An item of the logs.
#[derive(Debug)]
pub enum Event {
    /// A line as a pod has printed it.
    Line {
        /// The pod's name.
        pod: String,
        /// Without its end.
        line: String,
        /// Whether other pods' lines may come too.
        is_mixed: bool,
    },
    /// What the logs do not tell: that they are of another version, and why a pod has none.
    Remark(String),
    /// Why the log of a pod is left out.
    Skipped(String),
}

/// Logs that are read as fast as they are taken. The caller stops at the first error.
pub type Events = BoxStream<'static, Result<Event, Failure>>;

#[derive(Clone)]
struct Logs {
    request: Request,
    client: Client,
    /// Whether each line begins with its time and a space.
    is_stamped: bool,
    since: Option<Timestamp>,
}

/// One look at the cluster.
struct Seen {
    /// The Job. A streaming package has none.
    run: Option<String>,
    /// The pods that have a log, oldest first.
    pods: Vec<Pod>,
    /// Whether no further pod will come.
    ended: bool,
    remarks: Vec<String>,
}

/// Opens the logs.
pub async fn read(client: &Client, request: Request) -> Result<Events, Failure> {
    open(Logs { request, client: client.clone(), is_stamped: false, since: None }).await
}

/// The same, with the kubelet's time and a space before each line. A few lines from before `since` may come too.
pub(crate) async fn read_stamped(
    client: &Client,
    request: Request,
    since: Option<Timestamp>,
) -> Result<Events, Failure> {
    // It is rounded to a second.
    let since = since.and_then(|since| since.checked_sub(SignedDuration::from_secs(1)).ok());
    open(Logs { request, client: client.clone(), is_stamped: true, since }).await
}

async fn open(logs: Logs) -> Result<Events, Failure> {
    let mut seen = logs.look(logs.request.run.clone()).await?;
    if logs.request.follow && !seen.ended {
        if seen.pods.is_empty() {
            seen.remarks.insert(0, "waiting for a pod to start".to_owned());
        }
        return Ok(logs.follow(seen));
    }
    let mut parts: Vec<_> = seen.pods.iter().map(|pod| logs.lines(pod, seen.pods.len() > 1)).collect();
    if parts.is_empty() {
        let hint = match seen.ended {
            true => "logs are deleted with their Job, and spec.historyLimit sets how many Jobs are kept",
            false if !seen.remarks.is_empty() => "pass --follow to wait for a pod",
            false => "`bko-install pkg status` shows the reason; pass --follow to wait for a pod",
        };
        let name = seen.run.as_ref().unwrap_or(&logs.request.name);
        parts.push(stream::iter([Err(failed(format!("{name:?} has no pod with a log")).hint(hint))]).boxed());
    }
    Ok(remarks(seen.remarks).chain(stream::iter(parts).flatten()).boxed())
}

impl Logs {
    /// Reads the status before the pods, so that a run that has ended shows all of them.
    async fn look(&self, run: Option<String>) -> Result<Seen, Failure> {
        let object = deployment(&self.client, &self.request.namespace, &self.request.name).await?;
        let status = object.status.clone().unwrap_or_default();
        let namespace = status.namespace.as_deref().unwrap_or(&self.request.namespace);
        let own = ListParams::default().labels(&format!("{}={}", label::OWNER, object.uid().unwrap_or_default()));
        let listed = Api::<Pod>::namespaced(self.client.clone(), namespace).list(&own).await;
        let mut pods = listed.map_err(plain).context("cannot list pods")?.items;
        pods.sort_by_key(Pod::creation_timestamp);
        let streams = pods
            .last()
            .and_then(|pod| pod.labels().get(label::MODE))
            .is_some_and(|mode| mode == Mode::Streaming.as_str());
        // An entry without a UID is a rollout.
        let newest = status.last_run.clone().filter(|last| !last.uid.is_empty() && !streams).map(|last| last.id);
        let run = run.or(newest.filter(|_| !(self.request.follow && is_run_requested(&object))));
        pods.retain(|pod| pod.labels().get(JOB) == run.as_ref());
        let remarks = self.remarks(&object, namespace, run.as_ref(), &pods).await;
        pods.retain(|pod| container(pod).is_some());
        let is_over = |id: &String| status.history.iter().all(|run| run.id != *id || run.status != RunStatus::Running);
        Ok(Seen { ended: run.as_ref().is_some_and(is_over), run, pods, remarks })
    }

    async fn remarks(
        &self,
        object: &PackageDeployment,
        namespace: &str,
        job: Option<&String>,
        pods: &[Pod],
    ) -> Vec<String> {
        let Some(status) = &object.status else { return Vec::new() };
        let (run, wanted) = (status.history.iter().find(|run| Some(&run.id) == job), &object.spec.package.version);
        let other = run.filter(|run| run.is_of_another(wanted));
        let mut remarks = Vec::from_iter(
            other.map(|run| format!("Job {:?} is a run of version {}, not of {wanted}", run.id, run.version)),
        );
        let failed = |pod: &Pod| {
            Some(format!("pod {:?} could not start: {}", pod.name_any(), bko_workload::pod::failed_start(pod)?))
        };
        remarks.extend(pods.iter().filter_map(failed));
        let waiting = causes::waiting(run, &pods.iter().collect::<Vec<_>>());
        if !waiting.is_empty() {
            // Events expire, and a condition does not.
            let ready = condition::find(&status.conditions, condition::READY);
            remarks.extend(ready.filter(|ready| ready.reason == POD_NOT_STARTING).map(|ready| ready.message.clone()));
            match warnings(&self.client, namespace).await {
                Ok(warnings) => remarks.extend(causes::tell(&waiting, &warnings, &remarks)),
                Err(error) => remarks.push(format!("{error:#}")),
            }
        }
        remarks
    }

    /// Looks again and again, and adds the remarks and containers that are new.
    fn follow(self, first: Seen) -> Events {
        let later = stream::try_unfold((self.clone(), first.run.clone(), false), async |(logs, run, ended)| {
            if ended {
                return Ok(None);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            let seen = logs.look(run).await?;
            let next = (logs, seen.run.clone(), seen.ended);
            Ok(Some((seen, next)))
        });
        let (mut known, mut said) = (BTreeSet::new(), BTreeSet::new());
        let news = stream::iter([Ok::<_, Failure>(first)]).chain(later).map_ok(move |mut seen| {
            seen.remarks.retain(|remark| said.insert(remark.clone()));
            let mut parts = vec![Ok::<_, Failure>(remarks(seen.remarks))];
            for pod in &seen.pods {
                if known.insert(container(pod).map(str::to_owned)) {
                    parts.push(Ok(self.lines(pod, seen.run.is_none() || known.len() > 1)));
                }
            }
            stream::iter(parts)
        });
        news.try_flatten().try_flatten_unordered(None).boxed()
    }

    fn lines(&self, pod: &Pod, is_mixed: bool) -> Events {
        let api = Api::<Pod>::namespaced(self.client.clone(), &pod.namespace().unwrap_or_default());
        let (pod, follow, tail_lines) = (pod.name_any(), self.request.follow, self.request.tail.map(i64::from));
        let params = LogParams { container: Some(CONTAINER.into()), follow, tail_lines, ..LogParams::default() };
        let params = LogParams { timestamps: self.is_stamped, since_time: self.since, ..params };
        let opened = async move {
            let log = match api.log_stream(&pod, &params).await {
                // The pod or its container has gone since it was listed.
                Err(kube::Error::Api(status)) if matches!(status.code, 400 | 404) => {
                    return Ok(
                        stream::iter([Ok(Event::Skipped(format!("{}: {}", unread(&pod), status.message)))]).boxed()
                    );
                }
                opened => opened.map_err(plain).with_context(|| unread(&pod))?,
            };
            let lines = pod_log::lines(log).map(move |line| {
                Ok(Event::Line { line: line.with_context(|| unread(&pod))?, pod: pod.clone(), is_mixed })
            });
            Ok::<Events, Failure>(lines.boxed())
        };
        stream::once(opened).try_flatten().boxed()
    }
}

fn remarks(texts: Vec<String>) -> Events {
    stream::iter(texts).map(|text| Ok(Event::Remark(text))).boxed()
}

fn unread(pod: &str) -> String {
    format!("cannot read the log of pod {pod:?}")
}

/// Whether `pkg run` has asked for a run that the status does not show yet.
fn is_run_requested(object: &PackageDeployment) -> bool {
    let served = object.status.as_ref().and_then(|status| status.run_request.as_ref());
    object.annotations().get(annotation::RUN).is_some_and(|asked| !asked.is_empty() && Some(asked) != served)
}

/// The ID of the package's container, once it has started. A restart changes it.
fn container(pod: &Pod) -> Option<&str> {
    let status = pod.status.as_ref()?.container_statuses.as_ref()?.iter().find(|status| status.name == CONTAINER)?;
    let mut states = status.state.iter().chain(&status.last_state);
    status.container_id.as_deref().filter(|_| states.any(|state| state.running.is_some() || state.terminated.is_some()))
}
