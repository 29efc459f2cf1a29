//! Makes the writes of a plan, and judges those that fail. IO: the API server.

use bko_apps_data_core::pass::{State, Write};
use bko_base::write::Write as Request;
use bko_runtime::events::{self, Event};
use bko_runtime::requests::{Collection, Error};
use bko_runtime::writer::Failure;
use k8s_openapi::api::core::v1::ObjectReference;
use kube::Resource;
use kube::core::ObjectMeta;
use serde::Serialize;
use serde_json::{Value, json};

use crate::context::{Context, Stop};
use crate::slots;

/// Writes for one add-on.
pub(crate) struct Writer<'a> {
    context: &'a Context,
    /// It and its like.
    addons: Collection,
    /// As it was read, or last written.
    addon: Value,
    about: ObjectReference,
    has_changed: bool,
}

impl<'a> Writer<'a> {
    pub(crate) fn new<K: Resource<DynamicType = ()> + Serialize>(context: &'a Context, addon: &K) -> Self {
        let addons = context.requests.of::<K>(addon.meta().namespace.as_deref());
        Self { context, addons, addon: json!(addon), about: addon.object_ref(&()), has_changed: false }
    }

    /// Returns whether another object than the add-on has changed.
    pub(crate) async fn write(mut self, writes: &[Write]) -> Result<bool, Stop> {
        for write in writes {
            match write {
                Write::Create(object) => self.send(Request::Create(object.clone())).await?,
                Write::Update(object) => self.send(Request::Update(object.clone())).await?,
                Write::Attempt(object) => match self.send(Request::Update(object.clone())).await {
                    Err(Stop::Refused(state)) => self.record(true, state.reason, &state.message).await,
                    other => other?,
                },
                Write::Delete(object) => self.send(Request::Delete(object.clone()).in_any_version()).await?,
                Write::Finalizers(finalizers) => {
                    let resource_version = self.addon["metadata"]["resourceVersion"].as_str().map(Into::into);
                    let version =
                        ObjectMeta { name: self.about.name.clone(), resource_version, ..ObjectMeta::default() };
                    let fields = json!({"metadata": {"finalizers": finalizers}});
                    self.addon = self.addons.patch(&version, None, fields).await?.decode()?;
                }
                Write::Status(status) => {
                    self.addon["status"] = status.clone();
                    self.addon = self.context.writer().send(&Request::Status(self.addon.take())).await?.decode()?;
                }
                Write::Event { is_warning, reason, message } => self.record(*is_warning, reason, message).await,
            }
        }
        Ok(self.has_changed)
    }

    async fn record(&self, is_warning: bool, reason: &str, message: &str) {
        let event = Event { about: self.about.clone(), is_warning, reason: reason.into(), message: message.into() };
        events::record(&self.context.requests, event, self.context.server.clock.now()).await;
    }

    async fn send(&mut self, write: Request) -> Result<(), Stop> {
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

fn judge(write: &Request, error: &Error) -> Stop {
    let why = match Failure::from(error) {
        Failure::Conflict | Failure::NameTaken => return Stop::Conflict,
        Failure::Broken(_) | Failure::Unanswered => return Stop::Failed(write.failure(error)),
        Failure::Invalid(why) | Failure::Denied(why) => why,
    };
    Stop::Refused(match why.split_once(" is forbidden: exceeded quota: ") {
        Some((_, amounts)) => {
            let why = format!("exceeded quota {amounts}; request less, or ask for a higher project quota");
            State::failed("QuotaExceeded", write.failure(why))
        }
        None => State::failed("WriteRefused", write.failure(why)),
    })
}
