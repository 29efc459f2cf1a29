//! What the registry has said about a generation, and when it is asked again.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::observed::Observed;
use super::plan::Plan;
use super::validate::given;
use super::verdict::Verdict;
use crate::api::{PackageDeployment, Phase, Resolved, condition, reason};
use crate::package::{self, Package};

/// The reason of `Resolved` when the tag names another digest than the one that runs.
pub(crate) const TAG_MOVED: &str = "TagMoved";
/// From this failure on, the phase is `Failed`.
const PATIENCE: u32 = 5;

/// The state of a generation's resolution.
#[derive(Clone, Debug)]
pub enum Pull {
    /// The first attempt has not ended.
    Pending,
    /// The same after a restart: the status tells how an earlier leader's attempt has ended.
    Repeating,
    /// The package may run.
    Done(Arc<Pulled>),
    /// The last attempt has failed.
    Failed(Failed),
}

/// A package that the cell's policy admits.
#[derive(Clone, Debug, Default)]
pub struct Pulled {
    /// The package, with its digest.
    pub package: Arc<Package>,
    /// The signer, or reason and message of a policy that only warns. `None` if signatures are off.
    pub signer: Option<Result<String, (&'static str, String)>>,
    /// The other digest that the tag names.
    pub tag_moved: Option<String>,
    /// The image's `USER`, if it could be read.
    pub image_user: Option<String>,
}

/// Whether asking again can help.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retry {
    /// The failure may pass.
    Soon,
    /// The package is not there.
    Rarely,
    /// Only another spec helps.
    Never,
}

/// Why a package may not run.
#[derive(Clone, Debug)]
pub struct Failed {
    /// `Resolved` or `Verified`.
    pub condition: &'static str,
    /// The condition's reason.
    pub reason: &'static str,
    /// The condition's message.
    pub message: String,
    /// Whether asking again can help.
    pub retry: Retry,
    /// Failures in a row, from 1.
    pub count: u32,
}

impl Failed {
    /// The pause before the next attempt.
    pub fn pause(&self) -> Option<Duration> {
        match self.retry {
            Retry::Soon => Some(Duration::from_secs((5 << self.count.saturating_sub(1).min(6)).min(300))),
            Retry::Rarely => Some(Duration::from_secs(600)),
            Retry::Never => None,
        }
    }

    fn verdict(&self) -> Verdict {
        let phase = if self.count < PATIENCE { Phase::Pulling } else { Phase::Failed };
        match self.retry {
            Retry::Soon => Verdict::waiting(self.reason, self.message.clone()).during(phase),
            Retry::Rarely | Retry::Never => Verdict::stalled(self.reason, self.message.clone()),
        }
    }
}

/// The resolution that the status holds for the current generation.
pub fn recorded(object: &PackageDeployment) -> Option<&Resolved> {
    object.status.as_ref()?.resolved.as_ref().filter(|resolved| Some(resolved.generation) == object.metadata.generation)
}

/// The digest that must run, wherever the tag points by now.
pub fn pinned(object: &PackageDeployment) -> Option<&str> {
    given(&object.spec.package.digest).or_else(|| Some(&recorded(object)?.digest))
}

/// The package's repository.
pub fn repository(object: &PackageDeployment) -> String {
    let wanted = &object.spec.package;
    package::repository(&wanted.registry, given(&wanted.namespace), &wanted.name)
}

/// Records the resolution, or says why there is none.
pub fn admit<'a>(observed: &'a Observed, plan: &mut Plan) -> Result<&'a Pulled, Verdict> {
    let (type_, verdict) = match &observed.pull {
        Pull::Done(pulled) => {
            record(observed, pulled, plan);
            return Ok(pulled);
        }
        Pull::Failed(failed) => (failed.condition, failed.verdict()),
        Pull::Pending | Pull::Repeating => {
            let message = format!("waiting for the registry of {}", repository(&observed.object));
            (condition::RESOLVED, Verdict::waiting(reason::PULLING, message).during(Phase::Pulling))
        }
    };
    plan.conditions.push((type_, verdict.clone()));
    Err(verdict)
}

fn record(observed: &Observed, pulled: &Pulled, plan: &mut Plan) {
    let (object, digest) = (&observed.object, &pulled.package.digest);
    let tag = package::tag(&object.spec.package.version);
    let resolved = match &pulled.tag_moved {
        Some(other) => {
            Verdict::ready(TAG_MOVED, format!("tag {tag:?} now points to {other}; the pinned {digest} keeps running"))
        }
        None => Verdict::ready(reason::PACKAGE_READY, format!("the package is {digest}")),
    };
    let verified = match &pulled.signer {
        Some(Ok(signer)) => Verdict::ready("SignatureVerified", format!("signed by {signer}")),
        Some(Err((reason, why))) => Verdict::waiting(reason, format!("{why}; the cell's policy only warns")),
        None => Verdict::ready("NotRequired", "the cell does not check signatures"),
    };
    plan.conditions.extend([(condition::RESOLVED, resolved), (condition::VERIFIED, verified)]);
    plan.status.resolved = Some(Resolved {
        digest: digest.clone(),
        image: pulled.package.pinned_image(),
        tag,
        at: recorded(object).and_then(|resolved| resolved.at.clone()).or(Some(Time(observed.now))),
        signer: pulled.signer.clone().and_then(Result::ok),
        generation: object.metadata.generation.unwrap_or_default(),
    });
}
