//! Makes a plan's writes. A refusal is noted, and the next pass shows it as a condition.

use bko_base::object::Live;
use bko_base::printable;
use bko_base::write::Write;
use bko_delivery_core::api::{PackageDeployment, annotation, label, reason};
use bko_delivery_core::reconcile::observed::labelled;
use bko_delivery_core::reconcile::plan::written_migration;
use bko_delivery_core::reconcile::verdict::Verdict;
use bko_runtime::queue::Key;
use bko_runtime::requests::Error;
use bko_runtime::writer::{Failure, Writer};
use futures::{FutureExt as _, StreamExt as _, TryFutureExt as _, TryStreamExt as _};

use super::Controller;

/// Migrations that are created at once.
const AT_ONCE: usize = 16;
/// What a condition quotes of a refusal.
const LONGEST_REFUSAL: usize = 800;

impl Controller {
    pub(super) async fn apply(&self, key: &Key, object: &PackageDeployment, writes: &[Write]) -> Result<(), Error> {
        for together in writes.chunk_by(|a, b| is_unordered(a) && is_unordered(b)) {
            let Err((write, error)) = self.write_all(together).await else { continue };
            self.doubt(write.namespace(), &error);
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
        let writer = Writer::new(&self.requests, &self.kinds);
        match (write, writer.send(write).await) {
            (Write::Create(object), Err(Error::Exists)) => {
                match writer.collection(write)?.get_metadata(write.name()).await? {
                    // The cache does not show an earlier pass's object yet.
                    Some(live) if labelled(&live, label::OWNER) == Live(object).label(label::OWNER) => Ok(()),
                    Some(_) => Err(Error::Exists),
                    None => Err(Error::Overtaken),
                }
            }
            // A name or a quota may be held by the object that it replaces.
            (Write::Validate(_), Err(Error::Exists | Error::Refused { code: 403, .. })) => Ok(()),
            (_, sent) => sent.map(drop),
        }
    }
}

/// Whether a write creates a migration that needs no order among such writes. A migration waits for its predecessor.
fn is_unordered(write: &Write) -> bool {
    matches!(write, Write::Create(_))
        && written_migration(write).is_some_and(|migration| migration.annotation(annotation::RELEASE).is_none())
}

fn refusal(write: &Write, error: &Error) -> Option<Verdict> {
    let what =
        format!("cannot {} {} {:?} in namespace {:?}", write.verb(), write.kind(), write.name(), write.namespace());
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
