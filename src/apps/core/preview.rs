//! Previews: a project of its own for each open pull request of a connected app, which is their parent. Pure.
//!
//! | | |
//! |---|---|
//! | `limits`, `approvals` | what the parent asks for, and the commits that its members have approved |
//! | `plan`, `message` | which previews there are; what each pull request is told |
//! | `making`, `variables` | what a preview is made of; its config vars |
//! | [`data`] | who may begin with a copy of whose database |
//! | `sizes`, `sleep` | how large its parts are; when its add-ons sleep |
//! | `terms` | what its App is held to, whatever the pull request's `shpyrd.yaml` says |

mod approvals;
pub mod data;
mod limits;
mod making;
mod message;
mod plan;
pub mod sizes;
pub mod sleep;
mod terms;
#[cfg(test)]
mod tests;
mod variables;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use sha2::{Digest as _, Sha256};

pub use self::approvals::{Approval, approvals, approve};
pub use self::limits::{DEFAULT_TTL, Limits, check};
pub use self::making::Preview;
pub use self::message::Message;
pub use self::message::not_copied;
pub use self::plan::{Observed, Plan, Question, plan};
pub use self::terms::Terms;
pub(crate) use self::terms::confine;
pub use self::variables::Variables;
use crate::api::App;
use crate::project::LONGEST_NAME;

/// The label on the namespace and the App of a preview that names its parent. Only the namespace's is out of the reach
/// of developers.
pub const PARENT: &str = "shpyrd.io/preview-of";

/// An open pull request, as the forge lists it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Request {
    /// Its number.
    pub number: u32,
    /// Its page.
    pub url: String,
    /// Its title.
    pub title: String,
    /// Who has opened it.
    pub author: String,
    /// Its branch.
    pub branch: String,
    /// Its newest commit.
    pub head: String,
    /// Whether that is of another repository.
    pub from_fork: bool,
    /// Its last change of any kind. A comment is one.
    pub updated: Timestamp,
}

/// The parent that a namespace or an App names, if it is a preview's.
pub fn parent(metadata: &ObjectMeta) -> Option<&str> {
    metadata.labels.as_ref()?.get(PARENT).map(String::as_str)
}

/// Whether an App asks for previews.
pub fn is_enabled(app: &App) -> bool {
    app.spec.connection.is_some() && app.spec.review.as_ref().is_some_and(|review| review.enabled)
}

/// The project of a pull request. Where the parent's name is too long for it, a hash stands for the end of that.
pub fn name(parent: &str, number: u32) -> String {
    let end = format!("-pr-{number}");
    if parent.len() + end.len() <= LONGEST_NAME {
        return format!("{parent}{end}");
    }
    let hash = hex::encode(&Sha256::digest(parent)[..3]);
    let start = String::from_iter(parent.chars().take(LONGEST_NAME - end.len() - hash.len() - 1));
    format!("{}-{hash}{end}", start.trim_end_matches('-'))
}

/// The Secret in the parent's namespace with the config vars of its previews.
pub fn config_secret(parent: &str) -> String {
    format!("{parent}-previews-env")
}
