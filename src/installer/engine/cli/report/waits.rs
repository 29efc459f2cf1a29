//! The waits of a run as plain lines. A pod passes through many states at every start, so an object's first reason is
//! said at once, and a further one only when it has lasted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_base::object::ObjectId;
use bko_runtime::lock;

use crate::cluster::{Event, Reporter};

/// How long a further reason has to last.
const LASTING: Duration = Duration::from_secs(10);

#[derive(Default)]
struct Wait {
    /// How many reasons it has had.
    changes: u64,
    said: BTreeSet<String>,
}

/// The same reporter, without the reasons that pass by themselves.
pub(super) fn calmed(report: Reporter) -> Reporter {
    let waits = Arc::new(Mutex::new(BTreeMap::<ObjectId, Wait>::new()));
    Arc::new(move |event| {
        let mut all = lock(&waits);
        match &event {
            Event::Waiting { object, why } => {
                let wait = all.entry(object.clone()).or_default();
                wait.changes += 1;
                if wait.changes > 1 {
                    tokio::spawn(if_it_lasts(waits.clone(), wait.changes, event.clone(), report.clone()));
                    return;
                }
                wait.said.insert(why.clone());
            }
            Event::Ready { object } | Event::Gone { object } => drop(all.remove(object)),
            Event::LevelReady { .. } | Event::StepDone { .. } => all.clear(),
            _ => {}
        }
        report(event);
    })
}

async fn if_it_lasts(waits: Arc<Mutex<BTreeMap<ObjectId, Wait>>>, change: u64, event: Event, report: Reporter) {
    tokio::time::sleep(LASTING).await;
    let mut all = lock(&waits);
    if let Event::Waiting { object, why } = &event
        && all.get_mut(object).is_some_and(|wait| wait.changes == change && wait.said.insert(why.clone()))
    {
        report(event);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn calm_lines_have_the_first_reason_and_those_that_last() {
        let lines = Arc::new(Mutex::new(Vec::new()));
        let said = lines.clone();
        let report = calmed(Arc::new(move |event: Event| lock(&said).push(event.to_string())));
        let object = ObjectId::new("apps", "v1", "Deployment", Some("farm"), "server");
        for (why, seconds) in [("new", 1), ("creating", 9), ("no node", 11), ("new", 11), ("no node", 11), ("probe", 1)]
        {
            report(Event::Waiting { object: object.clone(), why: why.into() });
            tokio::time::sleep(Duration::from_secs(seconds)).await;
        }
        report(Event::Ready { object });
        tokio::time::sleep(2 * LASTING).await;
        let want = [
            "waiting for Deployment farm/server: new",
            "waiting for Deployment farm/server: no node",
            "ready Deployment farm/server",
        ];
        assert_eq!(*lock(&lines), want);
    }
}
