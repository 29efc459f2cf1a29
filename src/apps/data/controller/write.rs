//! Makes the writes of a plan, and judges those that fail. IO: the API server.

use bko_apps_core::quota_refusal;
use bko_apps_data_core::pass::State;
use bko_base::json::merge;
use bko_base::write::Write;
use bko_runtime::events::{self, Event};
use bko_runtime::requests::Error;
use bko_runtime::writer::Failure;
use k8s_openapi::api::core::v1::ObjectReference;
use kube::Resource;
use serde::Serialize;
use serde_json::{Value, json};

use crate::context::{Context, Stop};
use crate::slots;

/// Writes for one add-on.
pub(crate) struct Writer<'a> {
    context: &'a Context,
    /// The add-on as it was read, or last written.
    addon: Value,
    about: ObjectReference,
    has_changed: bool,
}

impl<'a> Writer<'a> {
    pub(crate) fn new<K: Resource<DynamicType = ()> + Serialize>(context: &'a Context, addon: &K) -> Self {
        Self { context, addon: json!(addon), about: addon.object_ref(&()), has_changed: false }
    }

    /// Returns whether another object than the add-on has changed.
    pub(crate) async fn write(mut self, writes: &[Write]) -> Result<bool, Stop> {
        for write in writes {
            match write {
                Write::Patch(fields) => {
                    let ObjectReference { api_version, kind, name, namespace, .. } = &self.about;
                    let version = &self.addon["metadata"]["resourceVersion"];
                    let metadata = json!({"name": name, "namespace": namespace, "resourceVersion": version});
                    let mut patch = json!({"apiVersion": api_version, "kind": kind, "metadata": metadata});
                    merge(&mut patch, fields.clone());
                    self.addon = self.context.writer().send(&Write::Patch(patch)).await?.decode()?;
                }
                Write::Status(new) => {
                    self.addon["status"] = new["status"].clone();
                    self.addon = self.context.writer().send(&Write::Status(self.addon.take())).await?.decode()?;
                }
                Write::Event(event) => {
                    let [reason, message] =
                        ["reason", "message"].map(|field| event[field].as_str().unwrap_or_default());
                    self.record(event["type"] == "Warning", reason, message).await;
                }
                other => match self.send(other.clone().in_any_version()).await {
                    Err(Stop::Refused(state)) if matches!(other, Write::Attempt(_)) => {
                        self.record(true, state.reason, &state.message).await;
                    }
                    sent => sent?,
                },
            }
        }
        Ok(self.has_changed)
    }

    async fn record(&self, is_warning: bool, reason: &str, message: &str) {
        let event = Event { about: self.about.clone(), is_warning, reason: reason.into(), message: message.into() };
        events::record(&self.context.requests, event, self.context.server.clock.now()).await;
    }

    async fn send(&mut self, write: Write) -> Result<(), Stop> {
        let _slot = slots::reserve(self.context, &write).await?;
        self.context.writer().send(&write).await.map_err(|error| judge(&write, &error))?;
        let (verb, kind, namespace, name) = (write.verb(), write.kind(), write.namespace(), write.name());
        tracing::info!(verb, object.kind = kind, object.namespace = namespace, object.name = name, "wrote");
        if slots::is_freed_by(&write) {
            self.context.waiting.wake();
        }
        self.has_changed = true;
        Ok(())
    }
}

fn judge(write: &Write, error: &Error) -> Stop {
    let why = match Failure::from(error) {
        Failure::Conflict | Failure::NameTaken => return Stop::Conflict,
        Failure::Broken(_) | Failure::Unanswered => return Stop::Failed(write.failure(error)),
        Failure::Invalid(why) | Failure::Denied(why) => why,
    };
    Stop::Refused(match quota_refusal::describe(why) {
        Some(excess) => {
            let why = format!("{excess}; request less, or ask for a higher project quota");
            State::failed("QuotaExceeded", write.failure(why))
        }
        None => State::failed("WriteRefused", write.failure(why)),
    })
}
