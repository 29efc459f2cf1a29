//! What must hold at every write: one run per revision; what runs is the recorded digest; nothing old goes
//! before the new is ready.

use std::collections::{BTreeMap, BTreeSet};

use bko_simulation::{Kind, Model, qualified};
use serde_json::Value;

use crate::delivery::read::{self, all, annotation, digest, owner, serial, uid, word};
use crate::delivery::registry;
use crate::delivery::user::{Shape, Wish};

/// The runs that a status remembers.
const HISTORY: usize = 10;

/// A state that is worth counting, or a violation.
type Checked = Result<Option<&'static str>, &'static str>;

pub(crate) fn require(holds: bool, violation: &'static str) -> Result<(), &'static str> {
    if holds { Ok(()) } else { Err(violation) }
}

/// What has happened so far.
#[derive(Default)]
pub(crate) struct Facts {
    /// By serial number.
    pub(crate) wishes: Vec<Wish>,
    /// By the UID of the PackageDeployment.
    pub(crate) lives: BTreeMap<String, Life>,
}

#[derive(Default)]
pub(crate) struct Life {
    /// The wish of each generation.
    wished: BTreeMap<u64, usize>,
    /// The digest that the status gave each generation.
    digests: BTreeMap<u64, String>,
    /// The Jobs that the status has ever named.
    recorded: BTreeSet<String>,
    /// The revision of each Job that was started: its digest, which tells the spec too, and its request.
    started: BTreeMap<String, (String, String)>,
    /// How each Job has ended.
    ends: BTreeMap<String, String>,
    /// The digests whose workload has been ready.
    pub(crate) proven: BTreeSet<String>,
    /// The Secret of the pod that serves, for each Deployment.
    serving: BTreeMap<String, String>,
}

impl Facts {
    pub(crate) fn wish_of(&self, object: &Value) -> Wish {
        self.wishes[serial(object)]
    }

    /// Anybody has created or changed an object.
    pub(crate) fn written(&mut self, model: &Model, kind: Kind, old: Option<&Value>, new: &Value) -> Checked {
        if kind == Kind::Package {
            return self.lives.entry(uid(new).into()).or_default().reported(model, old.unwrap_or(&Value::Null), new);
        }
        let Some(life) = self.lives.get_mut(owner(new)).filter(|_| !matches!(kind, Kind::Secret | Kind::Pod)) else {
            return Ok(None);
        };
        require(life.digests.values().any(|known| known == digest(new)), "a workload has an unrecorded digest")?;
        require(annotation(new, "digest") == digest(new), "a workload names another digest than it runs")?;
        require(old.and_then(read::written_for) <= read::written_for(new), "a workload returns to an earlier spec")?;
        if matches!(kind, Kind::CronJob | Kind::ConfigMap) || read::works(new) || read::is_rolled_out(new) {
            life.proven.insert(digest(new).into());
            life.serving.insert(uid(new).into(), read::secret(new));
        }
        life.ends.insert(uid(new).into(), read::end(new).into());
        match kind == Kind::Job && !read::is_suspended(new) && old.is_none_or(read::is_suspended) {
            true if read::is_scheduled(new) => Ok(Some("a scheduled run starts")),
            true => life.start(model, new, self.wishes[serial(new)]),
            false => Ok(None),
        }
    }

    /// A server has deleted an object.
    pub(crate) fn deleted(&self, model: &Model, kind: Kind, old: &Value) -> Checked {
        if !all(model, Kind::Package).any(|package| uid(package) == owner(old) && !read::is_going(package)) {
            return require(kind == Kind::Package || !owner(old).is_empty(), "a user's object goes").map(|()| None);
        }
        let (life, mut working) = (&self.lives[owner(old)], all(model, Kind::Job).filter(|job| read::works(job)));
        match kind {
            Kind::Job => {
                let may_replace = life.wished.values().any(|serial| self.wishes[*serial].policy == "Replace");
                require(may_replace || !read::works(old), "a run is cut")?;
                Ok(read::is_suspended(old).then_some("a held Job goes"))
            }
            Kind::Secret => {
                let name = qualified(old);
                require(!working.any(|job| read::secret(job) == name), "a Secret goes that a run uses")?;
                let serves = all(model, Kind::Deployment).any(|live| life.serving.get(uid(live)) == Some(&name));
                require(!serves, "a Secret goes that a service uses").map(|()| Some("an old Secret goes"))
            }
            _ => {
                require(!working.any(|job| read::parent(job)["uid"] == uid(old)), "a run is cut")?;
                require(life.is_succeeded(old), "the old goes before the new is ready")?;
                Ok(Some("an old workload goes"))
            }
        }
    }
}

impl Life {
    fn reported(&mut self, model: &Model, old: &Value, new: &Value) -> Checked {
        self.wished.insert(read::generation(new), serial(new));
        let resolved = &new["status"]["resolved"];
        if let (Some(generation), Some(digest)) = (resolved["generation"].as_u64(), resolved["digest"].as_str()) {
            require(registry::is_of(digest, self.wished[&generation]), "the digest is of another version")?;
            require(
                self.digests.entry(generation).or_insert(digest.into()) == digest,
                "a generation gets two digests",
            )?;
        }
        let history = read::history(new);
        for (job, run) in history.iter().map(|run| (word(&run["uid"]), run)).filter(|(job, _)| !job.is_empty()) {
            let was_there = read::history(old).iter().any(|run| run["uid"] == job);
            require(self.recorded.insert(job.into()) || was_there, "a run is recorded twice")?;
            let is_true = match word(&run["status"]) {
                "Succeeded" => self.ends[job] == "Complete",
                "Failed" => self.ends[job] == "Failed",
                "Aborted" => all(model, Kind::Job).all(|live| uid(live) != job),
                _ => true,
            };
            require(is_true, "a run is reported with a false end")?;
        }
        require(history.len() <= HISTORY, "the history grows without bound")?;
        if history.len() == HISTORY {
            // A return to a revision that a full history has dropped runs it again.
            let is_kept = |job: &str| history.iter().any(|run| run["uid"] == job);
            self.started.retain(|job, (digest, _)| is_kept(job) || resolved["digest"] == **digest);
        }
        Ok(None)
    }

    fn start(&mut self, model: &Model, job: &Value, wish: Wish) -> Checked {
        let revision = (digest(job).to_owned(), annotation(job, "run").to_owned());
        require(self.started.values().all(|earlier| *earlier != revision), "a revision runs twice")?;
        let is_asked = !revision.1.is_empty() && self.started.values().all(|earlier| earlier.1 != revision.1);
        require(wish.shape == Shape::Once || is_asked, "a run starts that nobody asked for")?;
        require(self.recorded.contains(uid(job)), "a run starts unrecorded")?;
        let is_alone = !all(model, Kind::Job).any(|other| self.started.contains_key(uid(other)) && read::works(other));
        require(is_alone || wish.policy == "Allow", "two runs overlap")?;
        self.started.insert(uid(job).into(), revision);
        Ok(Some("a run starts"))
    }

    /// Whether the workload of a later generation has been ready.
    fn is_succeeded(&self, old: &Value) -> bool {
        let first = || self.digests.iter().find(|(_, known)| *known == digest(old)).map(|(generation, _)| *generation);
        let mut later = self.digests.range(read::written_for(old).or_else(first).unwrap() + 1..);
        later.any(|(_, new)| new != digest(old) && self.proven.contains(new))
    }
}
