//! Makes a plan's writes. A refusal is noted, and the next pass shows it as a condition.

use bko_base::json::to_value;
use bko_base::printable;
use bko_base::write::Write as Request;
use bko_delivery_core::api::{PackageDeployment, label, reason};
use bko_delivery_core::reconcile::observed::{labelled, name, namespace};
use bko_delivery_core::reconcile::plan::{Object, Write};
use bko_delivery_core::reconcile::semantic::{self, ANNOUNCEMENT};
use bko_delivery_core::reconcile::verdict::Verdict;
use bko_runtime::queue::Key;
use bko_runtime::requests::{Collection, Error};
use bko_runtime::writer::{Failure, Writer};
use futures::{FutureExt as _, StreamExt as _, TryFutureExt as _, TryStreamExt as _};
use jiff::Timestamp;
use k8s_openapi::api::batch::v1::CronJob;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::{Value, json};

use super::{Controller, resource};

/// Migrations that are created at once.
const AT_ONCE: usize = 16;
/// What a condition quotes of a refusal.
const LONGEST_REFUSAL: usize = 800;

impl Controller {
    pub(super) async fn apply(&self, key: &Key, object: &PackageDeployment, writes: &[Write]) -> Result<(), Error> {
        for together in writes.chunk_by(|a, b| is_free(a) && is_free(b)) {
            let Err((write, error)) = self.write_all(together).await else { continue };
            self.doubt(namespace(write.subject().2), &error);
            if let Some(verdict) = refusal(write, &error) {
                let noted = (object.metadata.generation, verdict);
                let earlier = self.note(key, |notes| notes.refusal.replace(noted.clone()));
                match earlier.filter(|earlier| earlier.0 == noted.0 && earlier.1.reason == noted.1.reason) {
                    // Words that differ each time would change the status, and so retry without a pause.
                    Some(earlier) => self.note(key, |notes| notes.refusal = Some(earlier)),
                    None => self.queue.add(key.clone()),
                }
            }
            return Err(error);
        }
        if self.note(key, |notes| notes.refusal.take()).is_some() {
            self.queue.add(key.clone());
        }
        Ok(())
    }

    async fn write_all<'a>(&self, writes: &'a [Write]) -> Result<(), (&'a Write, Error)> {
        let all: Vec<_> =
            writes.iter().map(|write| self.write(write).map_err(move |error| (write, error)).boxed()).collect();
        futures::stream::iter(all).buffered(AT_ONCE).try_collect().await
    }

    async fn write(&self, write: &Write) -> Result<(), Error> {
        let (_, kind, metadata) = write.subject();
        let objects = self.objects(kind, namespace(metadata));
        let kinds = [resource(kind)];
        let writer = Writer::new(&self.requests, &kinds);
        match write {
            Write::Create(object) => match writer.send(&Request::Create(to_value(object))).await {
                Err(Error::Exists) => match objects.get_metadata(name(metadata)).await? {
                    // The cache does not show an earlier pass's object yet.
                    Some(live) if labelled(&live, label::OWNER) == labelled(metadata, label::OWNER) => Ok(()),
                    Some(_) => Err(Error::Exists),
                    None => Err(Error::Overtaken),
                },
                created => created.map(drop),
            },
            Write::Rehearse(object) => match writer.dry_run().send(&Request::Create(to_value(object))).await {
                // A name or a quota may be held by the object that it replaces.
                Err(Error::Exists | Error::Refused { code: 403, .. }) => Ok(()),
                rehearsed => rehearsed.map(drop),
            },
            Write::Update(object) => writer.send(&Request::Update(to_value(object))).await.map(drop),
            Write::Reschedule(cron_job, from) => reschedule(&objects, cron_job.clone(), *from).await,
            Write::Announce(_, revision) => {
                let fields = json!({"spec": {"template": {"metadata": {"annotations": {ANNOUNCEMENT: revision}}}}});
                objects.patch(metadata, None, fields).await.map(drop)
            }
            Write::Mount(_, mount) => {
                let mut cube: Value = objects.get(name(metadata)).await?.ok_or(Error::Overtaken)?;
                cube["metadata"]["resourceVersion"] = metadata.resource_version.clone().into();
                semantic::hand_over(&mut cube, mount);
                objects.update(name(metadata), &cube).await.map(drop)
            }
            Write::Delete(..) => writer.send(&Request::delete_of(&kinds[0], metadata)).await.map(drop),
        }
    }
}

/// Whether a write needs no order among its like. A migration waits for the one that it comes after.
fn is_free(write: &Write) -> bool {
    matches!(write, Write::Create(Object::Migration(step)) if step.release().is_none())
}

/// The dry run comes first: a schedule that is refused must not cost the old one a start.
async fn reschedule(objects: &Collection, mut next: Box<CronJob>, from: Timestamp) -> Result<(), Error> {
    objects.dry_run().update(name(&next.metadata), &Object::CronJob(next.clone())).await?;
    let status = json!({"status": {"lastScheduleTime": Time(from)}});
    let stored = objects.patch(&next.metadata, Some("status"), status).await?.metadata()?;
    next.metadata.resource_version.clone_from(&stored.resource_version);
    objects.update(name(&stored), &Object::CronJob(next)).await.map(drop)
}

fn refusal(write: &Write, error: &Error) -> Option<Verdict> {
    let (verb, kind, metadata) = write.subject();
    let what = format!("cannot {verb} {kind:?} {:?} in namespace {:?}", name(metadata), namespace(metadata));
    let quoted = |why| format!("{what}: {}", printable::line(why, LONGEST_REFUSAL));
    match Failure::from(error) {
        Failure::NameTaken => {
            let why = "an object of that name already exists and has another owner; remove it, or rename this \
                 PackageDeployment";
            Some(Verdict::waiting("NameTaken", quoted(why)))
        }
        Failure::Invalid(why) => Some(Verdict::stalled(reason::VALIDATION_FAILED, quoted(why))),
        Failure::Denied(why) | Failure::Broken(why) => Some(Verdict::waiting("ApplyFailed", quoted(why))),
        Failure::Conflict | Failure::Unanswered => None,
    }
}
