//! The log of a run. IO: [`ops::logs`], which reads only pods with the label of the package's own UID.

use bko_api::{Outcome, Problem, Reason};
use bko_base::dns;
use bko_delivery_core::api::{PackageDeployment, Run};
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, future};
use jiff::Timestamp;
use kube::{Client, ResourceExt as _};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ops::logs::{Event, Request};
use crate::ops::{self, Failure};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct PackageLogQuery {
    /// Wait for new lines and new pods, until the run has ended.
    #[serde(default)]
    follow: bool,
    /// Begin with the last lines of each pod.
    tail: Option<u32>,
    /// Only the lines after this `time`, and no notes.
    after: Option<String>,
}

/// An item of a run's log.
#[derive(Debug, PartialEq, Serialize, JsonSchema)]
#[serde(untagged)]
pub(super) enum PackageLogItem {
    /// What a pod has printed.
    Line {
        /// When, with nine digits of a second. The rest of a line of more than 1 MiB has none.
        time: Option<String>,
        /// The pod's name.
        pod: String,
        /// The line, without its end.
        text: String,
    },
    /// What the log does not tell, such as why a pod does not start.
    Note {
        /// Its words.
        note: String,
    },
    /// Why there is no more. It is the last item.
    Failure {
        /// The error.
        problem: Problem,
    },
}

pub(super) async fn open(
    client: &Client,
    object: &PackageDeployment,
    run: &Run,
    PackageLogQuery { follow, tail, after }: PackageLogQuery,
) -> Outcome<BoxStream<'static, PackageLogItem>> {
    let after = after.map(|time| time.parse::<Timestamp>()).transpose();
    let after =
        after.map_err(|_| Problem::new(Reason::Invalid, "after: expected a time such as 2030-01-01T00:00:00Z"))?;
    let (namespace, name, status) = (object.namespace().unwrap_or_default(), object.name_any(), object.status.as_ref());
    if status.and_then(|status| status.namespace.as_deref()).is_some_and(|name| !dns::is_label(name)) {
        return Err(Problem::new(Reason::Refused, "the package's status does not contain a valid namespace"));
    }
    // A run without a UID is a rollout, and only the newest one has pods.
    let job = (!run.uid.is_empty()).then(|| run.id.clone());
    if job.is_none() && status.and_then(|status| status.history.first()).is_some_and(|newest| newest.id != run.id) {
        let note = "a later revision replaced this run's pods, so their logs are gone".into();
        return Ok(stream::iter([PackageLogItem::Note { note }]).boxed());
    }
    let hint = format!("`bko-install pkg logs {name} -n {namespace}` reads the log with your own permissions");
    let events = ops::logs::read_stamped(client, Request { namespace, name, run: job, follow, tail }, after).await;
    let events = events.map_err(|failure| Problem::new(Reason::Unavailable, ops::reason(&failure)).hint(hint))?;
    let until_failure = stream::unfold(Some(events), async |events| {
        let mut events = events?;
        let event = events.next().await?;
        let rest = event.is_ok().then_some(events);
        Some((event, rest))
    });
    Ok(until_failure.filter_map(move |event| future::ready(item(event, after))).boxed())
}

fn item(event: Result<Event, Failure>, after: Option<Timestamp>) -> Option<PackageLogItem> {
    match event {
        Ok(Event::Line { pod, line, .. }) => {
            let (first, rest) = line.split_once(' ').unwrap_or((&line, ""));
            let time = first.parse::<Timestamp>().ok();
            let text = if time.is_some() { rest } else { &line }.to_owned();
            (time.is_none() || time > after).then(|| PackageLogItem::Line {
                time: time.map(|it| format!("{it:.9}")),
                pod,
                text,
            })
        }
        Ok(Event::Remark(note) | Event::Skipped(note)) => after.is_none().then_some(PackageLogItem::Note { note }),
        Err(failure) => {
            // The hints of other failures name flags of the command line.
            let hint = failure.hint.clone().filter(|hint| !hint.contains("--"));
            Some(PackageLogItem::Failure {
                problem: Problem { hint, ..Problem::new(Reason::Unavailable, ops::reason(&failure)) },
            })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_has_its_time_and_comes_once_after_a_resumption() {
        let read = |line: &str, after: Option<&str>| {
            let event = Event::Line { pod: "p".into(), line: line.into(), is_mixed: false };
            item(Ok(event), after.map(|time| time.parse().unwrap()))
        };
        let line = |time: Option<&str>, text: &str| {
            Some(PackageLogItem::Line { time: time.map(Into::into), pod: "p".into(), text: text.into() })
        };
        let time = Some("2030-01-01T00:00:00.500000000Z");
        assert_eq!(read("2030-01-01T00:00:00.5Z  a b", None), line(time, " a b"));
        assert_eq!(read("2030-01-01T00:00:00.5Z a", Some("2030-01-01T00:00:00.4Z")), line(time, "a"));
        assert_eq!(read("2030-01-01T00:00:00.5Z a", time), None);
        assert_eq!(read("the rest", time), line(None, "the rest"));
    }
}
