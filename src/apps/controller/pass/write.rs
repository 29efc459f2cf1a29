//! Makes a plan's writes, and judges those that fail.

use std::sync::Arc;
use std::time::Duration;

use bko_apps_core::api::Volume;
use bko_apps_core::reconcile::{self, Plan, Write};
use bko_apps_core::{kinds, project};
use bko_runtime::requests::{Answer, Error};
use bko_runtime::writer::{Failure, Writer};
use serde_json::Value;

use super::{Pass, Stop};
use crate::caches::Caches;
use crate::context::Context;

/// How often, and at which longest interval, the caches are asked whether they show the writes of a plan.
const CACHE_POLLS: u64 = 200;
const CACHE_POLL_INTERVAL: Duration = Duration::from_millis(5);

impl Pass<'_> {
    /// Only the next plan needs the caches to show these writes, so no write waits for the one before it to get there.
    pub(super) async fn write(&mut self, plan: &Plan) -> Result<(), Stop> {
        let mut made = Vec::new();
        let outcome = self.send(plan, &mut made).await;
        await_caches(&self.context.caches, &made).await;
        for (write, answer) in &made {
            self.take_in(write, answer);
        }
        outcome
    }

    /// Sends the writes in order, until one fails. Those that succeed are added to `made`.
    async fn send<'p>(&mut self, plan: &'p Plan, made: &mut Vec<(&'p Write, Answer)>) -> Result<(), Stop> {
        for write in &plan.writes {
            let (verb, kind, name) = (write.verb(), write.kind(), write.name());
            let sent = self.writer().send(write).await;
            match sent {
                Ok(answer) => {
                    tracing::info!(app = %self.key, verb, object.kind = kind, object.name = name, "wrote");
                    self.context.metrics.write(verb, kind);
                    if let Some(Ok(app)) = (kind == "App").then(|| answer.decode()) {
                        self.app = app;
                    }
                    made.push((write, answer));
                }
                Err(error) if matches!(write, Write::Event(_)) => tracing::debug!(%error, "an Event is lost"),
                Err(error) => {
                    return Err(match self.judge(write, &error) {
                        Stop::Refused { message: why, .. } if kind == "PersistentVolumeClaim" => {
                            self.refuse_claim(name, &why).await
                        }
                        other => other,
                    });
                }
            }
        }
        Ok(())
    }

    /// Sees to it that the next plan knows of a write.
    fn take_in(&mut self, write: &Write, answer: &Answer) {
        let (caches, sent) = (&self.context.caches, write.object());
        let written: Value = answer.decode().unwrap_or_default();
        self.reading.take_if(|reading| match (write, caches.lags(sent)) {
            (Write::Event(_), _) => false,
            (_, Some(lags)) => lags,
            (Write::Delete(_), None) => true,
            (_, None) => !reading.absorb(&written),
        });
    }

    /// Tells it on the Volume. The next pass goes on without the claim.
    async fn refuse_claim(&self, claim: &str, why: &str) -> Stop {
        let Context { server, caches, .. } = self.context;
        let is_its =
            |volume: &Arc<Volume>| volume.metadata.name.as_deref().is_some_and(|name| project::claim(name) == claim);
        if let Some(volume) = caches.volumes.list(&self.key.namespace).into_iter().find(is_its) {
            let write = reconcile::claim_refused(&volume, why, server.clock.now());
            if let Err(error) = self.writer().send(&write).await {
                return self.judge(&write, &error);
            }
        }
        Stop::Conflict
    }

    fn writer(&self) -> Writer<'_> {
        Writer::new(&self.context.requests, &kinds::WRITTEN)
    }

    fn judge(&self, write: &Write, error: &Error) -> Stop {
        let object = format!("{} \"{}\"", write.kind(), write.name());
        let refused = |message| Stop::Refused { kind: write.kind().into(), message };
        match Failure::from(error) {
            Failure::NameTaken if self.context.projects.is_obstacle(self.key, &object) => {
                refused(write.failure("an object with that name exists and does not belong to the app; delete it"))
            }
            Failure::NameTaken | Failure::Conflict => {
                tracing::debug!(app = %self.key, object, %error, "a write came too late");
                Stop::Conflict
            }
            Failure::Invalid(why) | Failure::Denied(why) => refused(write.failure(why)),
            Failure::Broken(_) | Failure::Unanswered => Stop::Failed(write.failure(error)),
        }
    }
}

/// Waits until the caches show all these writes, or for about a second. The first pauses are the shortest.
async fn await_caches(caches: &Caches, made: &[(&Write, Answer)]) {
    for poll in 1..=CACHE_POLLS {
        if !made.iter().any(|(write, _)| caches.lags(write.object()) == Some(true)) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(poll).min(CACHE_POLL_INTERVAL)).await;
    }
}

#[cfg(test)]
mod tests {
    use bko_apps_core::config::Config;
    use futures::FutureExt as _;
    use serde_json::json;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_writes_of_a_plan_share_one_wait_for_caches_that_lag() {
        let caches = Caches::new(&Config::default(), false);
        let writes = [("Secret", "a"), ("Service", "a"), ("Service", "b"), ("Deployment", "a")].map(|(kind, name)| {
            Write::Create(json!({"kind": kind, "metadata": {"name": name, "namespace": "app-shop"}}))
        });
        let made = writes.each_ref().map(|write| (write, Answer::default()));
        assert!(await_caches(&caches, &made[..1]).now_or_never().is_some(), "Secrets have no cache");
        assert!(timeout(Duration::from_millis(900), await_caches(&caches, &made)).await.is_err());
        assert!(timeout(Duration::from_millis(1100), await_caches(&caches, &made)).await.is_ok());
    }
}
