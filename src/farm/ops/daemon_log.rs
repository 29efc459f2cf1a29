//! The log of a daemon in a cluster, across its restarts. IO: the API server. Reading a log never wakes a daemon.

use std::time::Duration;

use bko_base::error::{Failure, Problem, Reason, failed};
use bko_farm_core::api::BuildProject;
use bko_farm_core::key::ProjectKey;
use bko_farm_core::project;
use bko_farm_core::provisioner::project::Phase;
use bko_farm_dashboard::{DaemonLog, DaemonLogItem, DaemonLogQuery};
use bko_runtime::pod_log;
use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, LogParams};

use super::objects::{self, unknown_project};

/// The container of a daemon's pod that runs BuildKit.
const CONTAINER: &str = "buildkitd";
const REOPEN_INTERVAL: Duration = Duration::from_secs(2);

/// Opens the log. A later error is the stream's last item.
pub(crate) async fn open(
    client: &kube::Client,
    namespace: &str,
    key: &ProjectKey,
    query: DaemonLogQuery,
) -> Result<DaemonLog, Failure> {
    let reader = Reader {
        projects: Api::namespaced(client.clone(), namespace),
        pods: Api::namespaced(client.clone(), namespace),
        key: key.clone(),
        query,
        last_note: None,
    };
    let first = reader.connect().await?.ok_or_else(|| unknown_project(key.as_str()))?;
    let items = stream::unfold(Some((reader, first)), |state| async move {
        let (mut reader, mut current) = state?;
        let item = reader.next(&mut current).await?;
        let next = item.problem.is_none().then_some((reader, current));
        Some((item, next))
    });
    Ok(items.boxed())
}

struct Reader {
    projects: Api<BuildProject>,
    pods: Api<Pod>,
    key: ProjectKey,
    /// `after` advances with each line, so that a new connection repeats none.
    query: DaemonLogQuery,
    /// The note that was reported last, unless lines have followed it.
    last_note: Option<String>,
}

impl Reader {
    /// The next item of the current connection. A log that is followed gets a new connection when that one ends.
    async fn next(&mut self, current: &mut DaemonLog) -> Option<DaemonLogItem> {
        loop {
            match current.next().await {
                Some(item) if item.problem.is_some() && self.query.follow => {}
                Some(item) if item.note.is_some() && item.note == self.last_note => {}
                Some(item) => {
                    self.query.after = item.time.or(self.query.after);
                    self.query.tail = self.query.tail.filter(|_| item.text.is_none());
                    self.last_note.clone_from(&item.note);
                    return Some(item);
                }
                None if !self.query.follow => return None,
                None => {
                    tokio::time::sleep(REOPEN_INTERVAL).await;
                    *current = match self.connect().await {
                        Ok(Some(items)) => items,
                        Ok(None) => {
                            self.query.follow = false;
                            note("the project was removed".to_owned())
                        }
                        Err(failure) => note(format!("trying again: {}", failure.into_problem().error)),
                    };
                }
            }
        }
    }

    /// The lines of the daemon's present container, or a note that says why it has none. `None` without a project.
    async fn connect(&self) -> Result<Option<DaemonLog>, Failure> {
        let Some(project) = objects::get(&self.projects, self.key.as_str()).await? else { return Ok(None) };
        let DaemonLogQuery { follow, tail, after } = self.query;
        let params = LogParams {
            container: Some(CONTAINER.to_owned()),
            follow,
            // The parameter has whole seconds, and may be rounded up.
            since_time: after.and_then(|after| Timestamp::from_second(after.as_second()).ok()),
            tail_lines: tail.map(i64::from),
            timestamps: true,
            ..LogParams::default()
        };
        let pod = format!("{}-0", self.key.daemon());
        let opened = tokio::time::timeout(objects::REQUEST_TIMEOUT, self.pods.log_stream(&pod, &params)).await;
        Ok(Some(match opened.map_err(|_| failed(format!("the node of the pod {pod:?} does not respond")))? {
            Ok(log) => items(pod_log::lines(log).boxed(), after),
            Err(kube::Error::Api(status)) if status.code == 404 => note(without_pod(&project)),
            Err(kube::Error::Api(status)) if status.code == 400 => {
                note(format!("the daemon has not started yet: {}", status.message))
            }
            Err(error) => return Err(objects::failure(&error, format!("cannot read the log of the pod {pod:?}"))),
        }))
    }
}

fn note(note: String) -> DaemonLog {
    stream::iter([DaemonLogItem { note: Some(note), ..DaemonLogItem::default() }]).boxed()
}

fn without_pod(project: &BuildProject) -> String {
    match project::phase(project) {
        Phase::Idle => {
            "the daemon is scaled to zero, and a cluster keeps no log of a daemon that has stopped; the next build \
             starts it"
                .to_owned()
        }
        _ => "the daemon has no pod at the moment; `bko-install ps --all` shows its state".to_owned(),
    }
}

/// The lines that were recorded later than `after`.
fn items(lines: BoxStream<'static, std::io::Result<String>>, after: Option<Timestamp>) -> DaemonLog {
    let items = lines.map(|line| match line {
        Ok(line) => parse(line),
        Err(error) => {
            let problem = Problem::new(Reason::Unavailable, format!("the log was cut off: {error}")).hint("try again");
            DaemonLogItem { problem: Some(problem), ..DaemonLogItem::default() }
        }
    });
    let is_known = move |item: &DaemonLogItem| item.time.zip(after).is_some_and(|(time, after)| time <= after);
    items.filter(move |item| std::future::ready(!is_known(item))).boxed()
}

/// Splits off the time that the kubelet puts before a line. The later pieces of a very long line have none.
fn parse(line: String) -> DaemonLogItem {
    let timed = line.split_once(' ').and_then(|(time, text)| Some((time.parse::<Timestamp>().ok()?, text.to_owned())));
    let (time, text) = timed.unzip();
    DaemonLogItem { text: text.or(Some(line)), time, ..DaemonLogItem::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_resumed_log_repeats_no_line_and_reports_that_it_was_cut() {
        let lines = ["2027-01-01T00:00:00.1Z old", "2027-01-01T00:00:00.2Z new line", "no time"];
        let lines = lines.map(|line| Ok(line.to_owned())).into_iter().chain([Err(std::io::Error::other("reset"))]);
        let after = "2027-01-01T00:00:00.1Z".parse().ok();
        let read: Vec<_> = items(stream::iter(lines).boxed(), after).collect().await;
        let texts = Vec::from_iter(read.iter().map(|item| item.text.as_deref()));
        assert_eq!(texts, [Some("new line"), Some("no time"), None]);
        assert_eq!(read[2].problem.as_ref().unwrap().error, "the log was cut off: reset");
    }
}
