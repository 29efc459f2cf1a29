//! Reports what the build and the release command of a request print. Shell.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_apps_core::job;
use bko_runtime::lock;
use kube::ResourceExt as _;
use tokio::task::JoinHandle;

use crate::logs::colour;
use crate::logs::ops::logs;
use crate::ops::context::Context;
use crate::ops::event::Event;

/// Lines of a log that are kept for the result.
const TAIL: usize = 15;

#[derive(Default)]
pub(super) struct Output {
    /// The labels of the pods so far.
    followed: BTreeSet<String>,
    task: Option<JoinHandle<()>>,
    log: Arc<Mutex<Log>>,
}

impl Output {
    /// Begins to report the log of the pod with these labels, if there is one and it is new.
    pub(super) async fn follow(&mut self, ctx: &Context, labels: String, container: &'static str) {
        if self.followed.contains(&labels) {
            return;
        }
        let Ok(Some(pod)) = logs::newest(ctx, &labels).await else { return };
        self.drain().await;
        self.followed.insert(labels);
        self.log = Arc::new(Mutex::new(Log { is_build: container == job::CONTAINER, ..Log::default() }));
        let (ctx, log) = (ctx.clone(), self.log.clone());
        self.task = Some(tokio::spawn(async move {
            let (ctx, log) = (&ctx, &log);
            let emit = move |line: String| {
                let shown = lock(log).take(colour::plain(&line));
                shown.into_iter().for_each(|line| ctx.emit(Event::Detail(line)));
                ctx.room()
            };
            // The status tells how it ended, with or without its log.
            drop(logs::to_end(ctx, &pod.name_any(), container, None, emit).await);
        }));
    }

    /// Lets a log come to its end, so that its lines come before the next step's.
    pub(super) async fn drain(&mut self) {
        if let Some(task) = &mut self.task
            && tokio::time::timeout(Duration::from_secs(2), task).await.is_ok()
        {
            self.task = None;
        }
    }

    /// Reports no more. Gives the last lines of the last log.
    pub(super) async fn end(&mut self) -> Option<String> {
        self.drain().await;
        self.task.take().inspect(|task| task.abort());
        Some(self.log.lock().ok()?.tail.make_contiguous().join("\n")).filter(|tail| !tail.is_empty())
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        self.task.iter().for_each(JoinHandle::abort);
    }
}

#[derive(Default)]
struct Log {
    is_build: bool,
    /// Whether the Job has begun to say why it failed.
    in_verdict: bool,
    tail: VecDeque<String>,
}

impl Log {
    /// What is shown of a line. The request itself ends with the failure.
    fn take(&mut self, line: String) -> Option<String> {
        if self.is_build && line.starts_with(job::REPORT) {
            return None;
        }
        self.tail.push_back(line.clone());
        self.tail.drain(..self.tail.len().saturating_sub(TAIL));
        let Some((_, text)) = line.split_once(" | ").filter(|_| self.is_build) else { return Some(line) };
        // What a step prints begins with its number.
        self.in_verdict = is_verdict(text) || (self.in_verdict && !text.starts_with('#'));
        (!self.in_verdict).then_some(line)
    }
}

/// Whether it begins with a reason, as in `BuildFailed in STEP (line N): CAUSE`.
fn is_verdict(text: &str) -> bool {
    let (word, rest) = text.split_at(text.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(0));
    let capitals = word.matches(char::is_uppercase).count();
    let is_reason = word.starts_with(char::is_uppercase) && (2..word.len()).contains(&capitals);
    is_reason && [": ", " in ", " (line "].iter().any(|next| rest.starts_with(next))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(is_build: bool, lines: &[&str]) -> Vec<String> {
        let mut log = Log { is_build, ..Log::default() };
        lines.iter().filter_map(|line| log.take((*line).into())).collect()
    }

    #[test]
    fn a_build_leaves_its_failure_to_the_end() {
        let lines = [
            "build | #5 TypeError: no such module",
            "build | Dockerfile:5",
            "build | WARNING: slow",
            "build | BuildFailed in [3/3] RUN make (line 5): the command failed with exit code: 3",
            "build | TypeError: no such module",
            "build | exiting",
        ];
        assert_eq!(shown(true, &lines), lines[..3]);
        assert_eq!(shown(false, &lines), lines);
        assert_eq!(shown(true, &["push  | pushed", "report | {}"]), ["push  | pushed"]);
        assert_eq!(shown(true, &["fetch | NothingToBuild: the source has no Dockerfile"]), [""; 0]);
    }
}
