//! What must hold once the faults are over: the cluster is as wished, and nothing more is written.

use bko_simulation::{Kind, seconds, violate};
use k8s_openapi::ByteString;
use serde_json::Value;

use crate::delivery::check::require;
use crate::delivery::read::{self, MADE, all, word};
use crate::delivery::user::{CANARY, Quality, Shape};
use crate::delivery::world::{State, World};

/// Longer than the longest pause between two attempts of a pass.
const STILL: u64 = 65;
/// Together longer than the longest pause between two attempts of a resolution.
const ROUNDS: usize = 8;

type Checked = Result<(), &'static str>;

impl World {
    /// Waits until all is as wished and still.
    pub(crate) async fn rest(&self) {
        let mut fault = "";
        for _ in 0..ROUNDS {
            let before = self.state().writers.len();
            seconds(STILL).await;
            let state = self.state();
            match require(state.writers.len() == before, "it never becomes still").and_then(|()| as_wished(&state)) {
                Ok(()) => return,
                Err(found) => fault = found,
            }
        }
        violate(fault);
    }

    /// Requires that nothing is written for longer than any timer of the controller.
    pub(crate) async fn stay_still(&self) {
        let before = self.state().writers.len();
        seconds(700).await;
        if self.state().writers.len() != before {
            violate("something is written without a cause");
        }
    }
}

fn as_wished(state: &State) -> Checked {
    let (model, package) = (&state.model, all(&state.model, Kind::Package).next());
    let owners = ["", package.map_or("", read::uid)];
    let mut made = MADE.into_iter().flat_map(|kind| all(model, kind));
    require(made.all(|object| owners.contains(&read::owner(object))), "an object outlives its owner")?;
    let Some(package) = package else { return Ok(()) };
    require(!read::is_going(package), "a deletion never ends")?;
    require(package["status"]["observedGeneration"] == read::generation(package), "the spec is not observed")?;
    runs(state, package)?;
    if state.facts.wish_of(package).quality == Quality::Refused {
        return require(package["status"]["phase"] == "Failed", "a refused package is not reported");
    }
    require(package["status"]["resolved"]["generation"] == read::generation(package), "the spec is not resolved")?;
    if workload(state, package)? { leftovers(state, package) } else { Ok(()) }
}

/// Only a Job whose image cannot be pulled is still open.
fn runs(state: &State, package: &Value) -> Checked {
    let open: Vec<_> = all(&state.model, Kind::Job).filter(|job| read::end(job).is_empty()).collect();
    require(!open.iter().any(|job| read::is_suspended(job)), "a Job stays held")?;
    require(open.iter().all(|job| state.facts.wish_of(job).quality == Quality::Unstartable), "a run never ends")?;
    let mut running = read::history(package).iter().filter(|run| run["status"] == "Running");
    require(running.all(|run| open.iter().any(|job| run["uid"] == read::uid(job))), "the end of a run is not reported")
}

/// Returns whether the workload is one that works.
fn workload(state: &State, package: &Value) -> Result<bool, &'static str> {
    let (wish, digest) = (state.facts.wish_of(package), word(&package["status"]["resolved"]["digest"]));
    let (request, ready) = (read::annotation(package, "run"), read::ready(package));
    if wish.shape == Shape::Once {
        let is_it = |run: &&Value| run["digest"] == digest && ["", word(&run["request"])].contains(&request);
        return Ok(read::history(package).iter().find(is_it).ok_or("the revision has no run")?["status"] == "Succeeded");
    }
    if wish.shape == Shape::Streaming && wish.quality != Quality::Good {
        return require(package["status"]["phase"] == "Failed", "a failed rollout is not reported").map(|()| false);
    }
    let live = all(&state.model, wish.kind()).find(|it| read::namespace(it) == wish.cell && read::digest(it) == digest);
    let live = live.filter(|live| !read::is_suspended(live)).ok_or("the recorded digest does not run")?;
    require(wish.quality != Quality::Good || ready["status"] == "True", "a good package is not Ready")?;
    let is_served = ["", word(&package["status"]["runRequest"])].contains(&request);
    require(wish.shape != Shape::Scheduled || is_served, "a request has no run")?;
    require(wish.shape == Shape::Semantic || has_password(state, live), "the workload lacks the current password")?;
    Ok(true)
}

fn has_password(state: &State, workload: &Value) -> bool {
    let Some(secret) = state.model.get(Kind::Secret, &read::secret(workload)) else { return false };
    let dsn: ByteString = serde_json::from_value(secret.value["data"]["DK_STORE_DSN_DB"].clone()).unwrap();
    String::from_utf8(dsn.0).unwrap().contains(&format!("{CANARY}{}@", state.rotations))
}

fn leftovers(state: &State, package: &Value) -> Checked {
    let (model, wish) = (&state.model, state.facts.wish_of(package));
    for kind in [Kind::CronJob, Kind::Deployment, Kind::ConfigMap] {
        require(all(model, kind).count() == usize::from(kind == wish.kind()), "an old workload stays")?;
    }
    let open = all(model, Kind::Job).filter(|job| read::end(job).is_empty()).count();
    let secrets = all(model, Kind::Secret).filter(|secret| !read::owner(secret).is_empty()).count();
    require(secrets <= 1 + open, "an old Secret stays")?;
    require(all(model, Kind::Job).filter(|job| read::end(job) == "Complete").count() <= 1, "an old Job stays")
}
