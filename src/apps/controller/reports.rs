//! Queues an App as soon as its build has printed the report. IO: follows the log of that pod.
//!
//! This only saves a wait and a request. If the log breaks off, a pass comes by its own timer and reads the log itself.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex, OnceLock};

use bko_apps_core::api::label;
use bko_apps_core::job::{CONTAINER, REPORT, REPORT_PIECES, printed_report};
use bko_apps_core::reconcile::Answers;
use bko_runtime::queue::{Key, Queue};
use bko_runtime::{lock, pod_log};
use futures::{AsyncBufRead, StreamExt as _};
use k8s_openapi::api::core::v1::Pod;
use kube::api::LogParams;
use kube::{Api, Client, ResourceExt as _};
use tokio_util::task::AbortOnDropHandle;

/// The pod whose log is followed for each project. A task that has ended stays, so that a pod costs one request.
#[derive(Default)]
pub(crate) struct Reports(Mutex<BTreeMap<Key, Followed>>);

struct Followed {
    pod: String,
    /// The line with its report.
    report: Arc<OnceLock<String>>,
    _task: AbortOnDropHandle<()>,
}

impl Reports {
    /// Follows the running build whose log a plan has read, and no other of the project.
    pub(crate) fn follow(&self, key: &Key, answers: &Answers, client: &Client, queue: &Queue) {
        self.keep(key, building(answers), |pod, report| {
            let pods = Api::<Pod>::namespaced(client.clone(), &key.namespace);
            let (key, queue) = (key.clone(), queue.clone());
            async move {
                let (container, tail_lines) = (Some(CONTAINER.into()), Some(REPORT_PIECES));
                let params = LogParams { follow: true, container, tail_lines, ..LogParams::default() };
                let Ok(log) = pods.log_stream(&pod, &params).await else { return };
                if comes_to_report(log, &report).await {
                    queue.add(key);
                }
            }
        });
    }

    /// The report with which this pod's log ends, if it has been followed that far.
    pub(crate) fn printed(&self, key: &Key, pod: &str) -> Option<String> {
        lock(&self.0).get(key).filter(|followed| followed.pod == pod)?.report.get().cloned()
    }

    pub(crate) fn forget(&self, key: &Key) {
        lock(&self.0).remove(key);
    }

    fn keep<F>(&self, key: &Key, pod: Option<String>, follow: impl FnOnce(String, Arc<OnceLock<String>>) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let Some(pod) = pod else { return self.forget(key) };
        let mut all = lock(&self.0);
        if all.get(key).is_none_or(|followed| followed.pod != pod) {
            let report = Arc::new(OnceLock::new());
            let task = AbortOnDropHandle::new(tokio::spawn(follow(pod.clone(), Arc::clone(&report))));
            all.insert(key.clone(), Followed { pod, report, _task: task });
        }
    }
}

/// No plan reads the log of a pod that only stands by.
fn building(answers: &Answers) -> Option<String> {
    let runs = |pod: &&Pod| pod.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Running"));
    let builds = answers.pods.iter().flatten().filter(|pod| pod.labels().contains_key(label::BUILD));
    builds.filter(runs).map(Pod::name_any).find(|name| answers.logs.contains_key(name))
}

/// Reads up to the report, and keeps it if it is whole.
async fn comes_to_report(log: impl AsyncBufRead, report: &OnceLock<String>) -> bool {
    let mut lines = pin!(pod_log::lines(log).enumerate());
    while let Some((number, Ok(line))) = lines.next().await {
        if line.starts_with(REPORT) {
            // A tail may begin in the middle of a long line, which a step of the build has written.
            if number > 0 && printed_report(&line).is_some() {
                report.get_or_init(|| line);
            }
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use futures::channel::oneshot;
    use futures::{AsyncReadExt as _, FutureExt as _, TryStreamExt as _, stream};
    use serde_json::json;

    use super::*;

    #[test]
    fn the_report_is_noticed_before_the_log_ends() {
        let noticed = |printed: &'static str| {
            let silence = stream::pending::<std::io::Result<Vec<u8>>>().into_async_read();
            comes_to_report(printed.as_bytes().chain(silence), &OnceLock::new()).now_or_never()
        };
        assert_eq!(noticed("push  | pushed\nreport | {}\n"), Some(true));
        assert_eq!(noticed("build | report | {}\n"), None);
        assert_eq!(noticed("report | {\"digest\":"), None, "a pass would find only a part of it");
        assert_eq!(comes_to_report(b"build | failed\n".as_slice(), &OnceLock::new()).now_or_never(), Some(false));
    }

    #[tokio::test]
    async fn only_a_whole_report_is_kept_and_only_for_its_pod() {
        for (log, kept) in [
            ("push  | pushed\nreport | {}\n", Some("report | {}")),
            ("push  | pushed\nreport | {\"digest\":", None),
            ("report | {}\nbuild | the line above is the end of a longer one\n", None),
        ] {
            let (reports, key) = (Reports::default(), Key::new("app-a", "a"));
            let (tell, told) = oneshot::channel();
            reports.keep(&key, Some("a-b1".into()), move |_, report| async move {
                tell.send(comes_to_report(log.as_bytes(), &report).await).unwrap();
            });
            assert!(told.await.unwrap(), "{log}");
            assert_eq!(reports.printed(&key, "a-b1").as_deref(), kept, "{log}");
            assert_eq!(reports.printed(&key, "a-b2"), None);
            assert_eq!(reports.printed(&Key::new("app-b", "b"), "a-b1"), None);
        }
    }

    #[test]
    fn only_a_running_build_whose_log_was_read_is_followed() {
        let followed = |key: &str, phase: &str, read: &str| {
            let pod = json!({"metadata": {"name": "pod", "labels": {key: "2"}}, "status": {"phase": phase}});
            let (pods, logs) =
                (bko_base::json::from_value(&json!([pod])).unwrap(), [(read.into(), String::new())].into());
            building(&Answers { pods, logs, ..Answers::default() })
        };
        assert_eq!(followed(label::BUILD, "Running", "pod").as_deref(), Some("pod"));
        assert_eq!(followed(label::BUILD, "Running", "another"), None);
        assert_eq!(followed(label::BUILD, "Succeeded", "pod"), None);
        assert_eq!(followed(label::RELEASE, "Running", "pod"), None);
    }

    #[tokio::test]
    async fn a_pod_is_followed_once_and_only_while_it_builds() {
        let (reports, key, mut begun) = (Reports::default(), Key::new("app-a", "a"), Vec::new());
        for pod in ["a-b1", "a-b1", "a-b1"] {
            reports.keep(&key, Some(pod.into()), |pod, _| {
                begun.push(pod);
                async {}
            });
            tokio::task::yield_now().await;
        }
        assert_eq!(begun, ["a-b1"]);

        let (mut task, waiter) = oneshot::channel::<()>();
        reports.keep(&key, Some("a-b2".into()), |_, _| waiter.map(drop));
        assert!(!task.is_canceled());
        reports.keep(&key, None, |_, _| async {});
        task.cancellation().await;
    }
}
