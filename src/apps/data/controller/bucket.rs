//! The pass of a bucket. Garage is brought to the spec first, and the plan then tells the project. IO: Garage,
//! and the API server to start it.

mod admin;
mod http;
mod s3;
mod start;
mod store;

use std::time::Duration;

use bko_apps_core::api::{AddonStatus, BucketStatus, ObjectBucket};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::data_loss::{self, Cause, DATA_LOST, REPLACING_DISK};
use bko_apps_data_core::bucket::{self, Key, LOOK_EVERY, browsers};
use bko_apps_data_core::pass::{Pass, Phase, Plan, State};
use bko_apps_data_core::project::Project;
use bko_apps_data_core::unfilled;
use bko_base::condition;

use self::store::Store;
use crate::context::{Context, Stop};
use crate::pass::Addon;

impl Addon for ObjectBucket {
    const KIND: AddonKind = AddonKind::ObjectBucket;

    fn common(&mut self) -> &mut AddonStatus {
        &mut self.status.get_or_insert_default().addon
    }

    async fn plan(&self, context: &Context, project: &Project) -> Result<Plan, Stop> {
        let now = context.server.clock.now();
        let mut pass = Pass::new(Self::KIND, &self.metadata, project, &context.settings.config, now);
        // Nothing is made in Garage before the finalizer is written.
        if !pass.plan.writes.is_empty() {
            return Ok(pass.plan);
        }
        let mut status = self.status.clone().unwrap_or_default();
        let bound = pass.bound();
        let mut state = if pass.is_deleted() && bound.is_none() {
            match leave(&mut pass, self).await {
                Some(state) => state,
                None => return Ok(pass.release()),
            }
        } else {
            let served = serve(&mut pass, self, &mut status).await;
            bound.unwrap_or(served.unwrap_or_else(|problem| problem))
        };
        if state.reason == http::UNAVAILABLE && pass.config.garage.as_ref().is_some_and(|it| it.starts_on_first_use) {
            start::garage(&context.requests).await?;
            if status.bucket.is_none() {
                state.message = format!("the bucket waits for its server to start; {}", state.message);
            }
        }
        let plan = pass.finish(&state, self.status.as_ref(), status, |status| &mut status.addon);
        Ok(if state.phase == Phase::Ready { Plan { again: Some(LOOK_EVERY.unsigned_abs()), ..plan } } else { plan })
    }
}

fn store(pass: &Pass<'_>) -> Result<Store, State> {
    let garage = pass.config.garage.as_ref().ok_or_else(bucket::switched_off)?;
    Store::open(garage, bucket::name(pass.namespace, pass.name), pass.now)
}

async fn serve(pass: &mut Pass<'_>, wanted: &ObjectBucket, status: &mut BucketStatus) -> Result<State, State> {
    browsers::check(&wanted.spec).map_err(|fault| State::failed("InvalidSpec", fault))?;
    let (store, secret) = (store(pass)?, pass.own_secret(&bucket::secret_name(wanted))?);
    let awaited = unfilled::state(wanted.spec.recovery.as_ref(), &status.addon.conditions);
    let is_lost = data_loss::find(&status.addon.conditions).is_some();
    let found = match store.find().await? {
        Some(found) if status.bucket.is_none() && found.usage.objects > 0 && !has_key(pass, &store).await? => {
            return Err(bucket::of_another_project());
        }
        Some(found) => found,
        None if status.bucket.is_some() && (awaited.is_none() || is_lost) => return Err(lost(pass, status)),
        None => {
            let made = store.create().await?;
            status.measured_at = None;
            if secret.is_some() && awaited.is_none() {
                pass.event(
                    true,
                    "MadeAgain",
                    "the bucket was missing from the storage server (Garage), so it was recreated empty",
                );
            }
            made
        }
    };
    status.addon.conditions.retain(|condition| condition.type_ != DATA_LOST);
    let key = store.grant(&found, secret.and_then(Key::of)).await?;
    store.limit(&found, &key, &wanted.spec).await?;
    let origins = browsers::origins(&wanted.spec, pass.project.app.as_ref(), pass.config);
    store.allow(&found, &origins).await?;
    status.origins = origins;
    // Before the Secret, so that no app loses its variable to a release while the installation lacks the host.
    browsers::unserved(&wanted.spec, pass.config).map_or(Ok(()), Err)?;
    bucket::publish(pass, wanted, status, &key, store.endpoint())?;
    bucket::measure(status, found.usage, wanted.metadata.generation, pass.now);
    Ok(awaited.unwrap_or(State::new(Phase::Ready, "Ready", "the bucket is accessible with its key")))
}

/// The state of a bucket that Garage has forgotten. After a person's answer, the next pass makes it like a new one.
fn lost(pass: &Pass<'_>, status: &mut BucketStatus) -> State {
    if data_loss::is_answered(pass.metadata, &status.addon.conditions) {
        data_loss::start_over(&mut status.addon.conditions);
        (status.bucket, status.bytes, status.objects) = (None, None, None);
        return State::new(Phase::Pending, REPLACING_DISK, "the bucket is being created again");
    }
    let loss = Cause::Wiped.condition(pass.kind.into(), pass.app(), pass.name, pass.now);
    let state = State::failed(DATA_LOST, &loss.message);
    condition::set(&mut status.addon.conditions, loss);
    state
}

/// Whether the project has kept a key of the bucket. A later project of its name has none.
async fn has_key(pass: &Pass<'_>, store: &Store) -> Result<bool, State> {
    for secret in &pass.project.secrets {
        let is_own = pass.own_secret(secret.metadata.name.as_deref().unwrap_or_default()).is_ok();
        if let Some(key) = Key::of(secret).filter(|_| is_own)
            && store.knows(&key).await? == Some(true)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns what holds it, if anything does.
async fn leave(pass: &mut Pass<'_>, deleted: &ObjectBucket) -> Option<State> {
    let deletes_data = pass.deletion(&BackupSource::from(deleted)).deletes_data;
    let secret = bucket::secret_name(deleted);
    let is_done = match store(pass) {
        Ok(store) if deletes_data => store.remove().await,
        Ok(store) => store.close().await.map(|()| true),
        Err(_) if !deletes_data && pass.config.garage.is_none() => Ok(true),
        Err(problem) => Err(problem),
    };
    let was_made = deleted.status.as_ref().is_some_and(|status| status.bucket.is_some())
        || pass.own_secret(&secret).is_ok_and(|found| found.is_some());
    // Nobody else would empty the bucket of a preview.
    let may_wait = !pass.project.is_leaving || (pass.project.is_preview && pass.config.garage.is_some());
    match is_done {
        Ok(false) => {
            pass.again(Duration::from_secs(1));
            Some(State::new(Phase::Deleting, "Emptying", "the bucket's objects are being deleted"))
        }
        Err(problem) if was_made && may_wait => Some(State { phase: Phase::Deleting, ..problem }),
        Err(State { message: error, .. }) => {
            tracing::warn!(object.namespace = pass.namespace, object.name = pass.name, error, "left a bucket as it is");
            None
        }
        Ok(true) => {
            if deletes_data {
                pass.delete("Secret", &secret);
            }
            None
        }
    }
}
