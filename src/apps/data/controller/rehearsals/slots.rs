//! Gathers what decides whether a queued rehearsal may start. IO: lists Rehearsals.

use std::sync::Mutex;

use bko_apps_core::api::Rehearsal;
use bko_apps_core::failures::Failures;
use bko_apps_core::preview;
use bko_apps_data_core::rehearsal::has_slot_among;
use bko_runtime::lock;
use bko_runtime::queue::Key;
use bko_runtime::requests::Error;
use bko_runtime::watches::{Cache, Metadata};

use crate::context::Context;

/// The competitors for the slots of rehearsals.
pub(super) struct Slots {
    pub(super) rehearsals: Cache<Rehearsal>,
    pub(super) apps: Cache<Metadata>,
    /// By the key of the Rehearsal. One whose passes keep failing cannot end, and so blocks only its own project.
    pub(super) failures: Mutex<Failures>,
}

impl Slots {
    /// Whether a queued rehearsal gets a slot now.
    pub(super) async fn admit(&self, context: &Context, own: &Rehearsal) -> Result<bool, Error> {
        if !self.has_slot(own, self.rehearsals.all().iter().map(AsRef::as_ref)) {
            return Ok(false);
        }
        // The cache may not know of the rehearsal that started last, so the API server must confirm a free slot.
        let all = context.requests.of::<Rehearsal>(None).list::<Rehearsal>("").await?;
        Ok(self.has_slot(own, all.iter()))
    }

    fn has_slot<'a>(&self, own: &Rehearsal, all: impl Iterator<Item = &'a Rehearsal>) -> bool {
        let is_failing = |one: &Rehearsal| lock(&self.failures).is_failing(&Key::of(&one.metadata).to_string());
        let is_preview = |one: &Rehearsal| {
            let app = self.apps.get(&Key::of(&one.metadata).namespace, &one.spec.app);
            app.is_some_and(|app| preview::parent(&app.metadata).is_some())
        };
        let counted = all.filter(|one| one.metadata.namespace == own.metadata.namespace || !is_failing(one));
        has_slot_among(own, counted, &is_preview)
    }
}
