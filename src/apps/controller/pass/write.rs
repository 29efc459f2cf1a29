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
use crate::context::Context;

/// How often, and at which interval, a cache is asked whether it shows a write.
const CACHE_POLLS: usize = 200;
const CACHE_POLL_INTERVAL: Duration = Duration::from_millis(5);

impl Pass<'_> {
    pub(super) async fn write(&mut self, plan: &Plan) -> Result<(), Stop> {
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
                    self.take_in(write, &answer).await;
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
    async fn take_in(&mut self, write: &Write, answer: &Answer) {
        let (caches, sent) = (&self.context.caches, write.object());
        for _ in 0..CACHE_POLLS {
            if caches.lags(sent) != Some(true) {
                break;
            }
            tokio::time::sleep(CACHE_POLL_INTERVAL).await;
        }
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
