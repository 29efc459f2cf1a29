//! Runs each tool in a thread, where it may outlast its call and be found again by a handle. Shell.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, OnceLock};

use bko_api::Reason;
use bko_base::error::Failure;
use bko_runtime::lock;
use futures::future::LocalBoxFuture;
use serde_json::Value;
use tokio_util::sync::CancellationToken;

use super::ToolCall;
use crate::ops::{Outcome, because, failed};

/// The number of handles that stay valid.
const MAX_HANDLES: usize = 16;
/// As much as the main thread has, on which verbs run otherwise.
const STACK_BYTES: usize = 8 << 20;

#[derive(Clone)]
pub(super) struct Job {
    pub(super) call: Arc<ToolCall>,
    handle: String,
    answer: Arc<OnceLock<Value>>,
    /// Is cancelled when the work has ended, or in order to stop it.
    end: CancellationToken,
}

impl Job {
    /// The work has a runtime of its own, because verbs block while they pack a folder, and are not `Send`.
    pub(super) fn start(
        call: Arc<ToolCall>,
        work: impl FnOnce() -> LocalBoxFuture<'static, Outcome> + Send + 'static,
    ) -> Outcome<Self> {
        let handle = hex::encode(&uuid::Uuid::new_v4().as_bytes()[..4]);
        let job = Self { call, handle, answer: Arc::default(), end: CancellationToken::new() };
        let own = job.clone();
        std::thread::Builder::new().stack_size(STACK_BYTES).spawn(move || {
            // A panic ends the job too.
            let _end = own.end.clone().drop_guard();
            let outcome = own.run(work);
            own.answer.get_or_init(|| own.call.end(outcome));
        })?;
        Ok(job)
    }

    fn run(&self, work: impl FnOnce() -> LocalBoxFuture<'static, Outcome>) -> Outcome {
        tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
            tokio::select! {
                biased;
                () = self.end.cancelled() => Err(unfinished()),
                outcome = work() => outcome,
            }
        })
    }

    pub(super) async fn ended(&self) {
        self.end.cancelled().await;
    }

    pub(super) fn has_ended(&self) -> bool {
        self.end.is_cancelled()
    }

    /// Stops the work of this process. A change that was submitted continues in the cluster.
    pub(super) fn stop(&self) {
        self.end.cancel();
    }

    /// The tool's answer, or its progress and the handle.
    pub(super) fn answer(&self) -> Value {
        if self.has_ended() {
            self.answer.get_or_init(|| self.call.end(Err(unfinished()))).clone()
        } else {
            self.call.running(&self.handle)
        }
    }
}

fn unfinished() -> Failure {
    failed("the tool stopped before it had a result").hint("call `status` to see whether a change is under way")
}

/// The latest jobs that have outlasted a call.
#[derive(Default)]
pub(super) struct Jobs(Mutex<VecDeque<Job>>);

impl Jobs {
    pub(super) fn keep(&self, job: Job) {
        let mut all = lock(&self.0);
        if all.len() == MAX_HANDLES
            && let Some(oldest) = all.pop_front()
        {
            oldest.stop();
        }
        all.push_back(job);
    }

    pub(super) fn find(&self, handle: &str) -> Outcome<Job> {
        lock(&self.0).iter().find(|job| job.handle == handle).cloned().ok_or_else(|| {
            because(Reason::NotFound, format!("the handle is not one of the last {MAX_HANDLES} of this MCP server"))
                .hint("a change continues without its handle; call `status` to see how far it is")
        })
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    fn start(gate: CancellationToken) -> Job {
        let work = move || gate.cancelled_owned().map(|()| Outcome::Ok(())).boxed_local();
        Job::start(Arc::new(ToolCall::for_tests(false)), work).unwrap()
    }

    #[tokio::test]
    async fn a_handle_leads_to_the_answer_of_its_job_until_newer_ones_replace_it() {
        let (jobs, gate) = (Jobs::default(), CancellationToken::new());
        let (forgotten, job) = (start(CancellationToken::new()), start(gate.clone()));
        jobs.keep(forgotten.clone());
        (0..MAX_HANDLES).for_each(|_| jobs.keep(job.clone()));
        assert!(forgotten.has_ended() && jobs.find(&forgotten.handle).is_err());
        assert_eq!(forgotten.answer()["state"], "failed");

        let running = job.answer();
        assert_eq!(running["state"], "running");
        let found = jobs.find(running["handle"].as_str().unwrap()).unwrap();
        gate.cancel();
        found.ended().await;
        assert_eq!(found.answer()["state"], "done");
    }
}
