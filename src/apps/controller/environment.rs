//! All that the controller learns from elsewhere than the API server. A simulation brings its own.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use bko_apps_core::api::{Commit, Git, Image};
use bko_apps_core::connection::{Check, Notice, Repository};
use bko_apps_core::preview::Request;
use bko_apps_core::reconcile::{ImageQuery, Settings, Unavailable};
pub use bko_dns::Answer as DnsAnswer;
use bko_runtime::server::Server;
use futures::future::BoxFuture;

/// What a server will say.
pub type Lookup<'a, T> = BoxFuture<'a, Result<T, Unavailable>>;

/// The controller's files, the registries, the Git servers and forges, DNS, the edge's pods and the authorities of certificates.
pub trait Environment: Send + Sync {
    /// The settings, as they were read last.
    fn settings(&self) -> Arc<Settings>;

    /// Reads them again, and returns whether they have changed. After an error the old ones hold.
    fn reload(&self) -> anyhow::Result<bool>;

    /// Pins a reference. `credentials` are Docker configurations, and `nodes` the architectures of the nodes.
    fn image<'a>(&'a self, reference: &'a str, credentials: &'a [String], nodes: &'a [String]) -> Lookup<'a, Image>;

    /// The same for a query, whose user takes the place of the image's.
    fn queried_image<'a>(&'a self, query: &'a ImageQuery, nodes: &'a [String]) -> Lookup<'a, Image> {
        if query.user.is_some() { unanswered() } else { self.image(&query.reference, &query.credentials, nodes) }
    }

    /// The digest that a tag names now.
    fn digest<'a>(&'a self, _query: &'a ImageQuery) -> Lookup<'a, String> {
        unanswered()
    }

    /// A label of an image, if it has it.
    fn label<'a>(
        &'a self,
        _reference: &'a str,
        _credentials: &'a [String],
        _name: &'a str,
    ) -> Lookup<'a, Option<String>> {
        Box::pin(async { Ok(None) })
    }

    /// The commit that a revision names.
    fn head<'a>(&'a self, git: &'a Git, username: Option<&'a str>, token: Option<&'a str>) -> Lookup<'a, String>;

    /// The paths that differ between two commits, if that is known for sure.
    fn changed<'a>(
        &'a self,
        _repository: &'a Repository,
        _from: &'a str,
        _to: &'a str,
    ) -> Lookup<'a, Option<Vec<String>>> {
        unanswered()
    }

    /// The checks of a commit, with our own statuses.
    fn checks<'a>(&'a self, _repository: &'a Repository, _commit: &'a str) -> Lookup<'a, Vec<Check>> {
        unanswered()
    }

    /// Gives a commit a status, unless it has that one.
    fn set_status<'a>(&'a self, _repository: &'a Repository, _notice: &'a Notice) -> Lookup<'a, ()> {
        unanswered()
    }

    /// The open pull requests. One of the `known` numbers that is not among them is closed.
    fn open_requests<'a>(&'a self, _repository: &'a Repository, _known: &'a [u32]) -> Lookup<'a, Vec<Request>> {
        unanswered()
    }

    /// The paths that a pull request changes, unless they are too many to know.
    fn changed_by<'a>(&'a self, _repository: &'a Repository, _number: u32) -> Lookup<'a, Option<Vec<String>>> {
        unanswered()
    }

    /// Makes or edits the one comment that `key` has on a pull request.
    fn comment<'a>(
        &'a self,
        _repository: &'a Repository,
        _number: u32,
        _key: &'a str,
        _text: &'a str,
    ) -> Lookup<'a, ()> {
        unanswered()
    }

    /// Copies the files of a commit into the source store of the project with this id, and returns the archive's SHA-256.
    fn store_commit<'a>(&'a self, _repository: &'a Repository, _commit: &'a str, _id: &'a str) -> Lookup<'a, String> {
        unanswered()
    }

    /// The subject and the author of a commit.
    fn describe_commit<'a>(&'a self, _repository: &'a Repository, _commit: &'a str) -> Lookup<'a, Commit> {
        unanswered()
    }

    /// Where DNS leads a name. A name that does not exist has an empty answer.
    fn resolve<'a>(&'a self, _name: &'a str) -> Lookup<'a, DnsAnswer> {
        unanswered()
    }

    /// The TXT records of a name.
    fn texts<'a>(&'a self, _name: &'a str) -> Lookup<'a, Vec<String>> {
        unanswered()
    }

    /// The requests that a pod of the edge has counted, by [`bko_apps_core::edge::service_name`].
    fn requests(&self, _pod: IpAddr) -> Lookup<'_, BTreeMap<String, u64>> {
        unanswered()
    }

    /// The services, by the same names, that this pod lets no request reach without the waking check.
    fn checked(&self, _pod: IpAddr) -> Lookup<'_, BTreeSet<String>> {
        unanswered()
    }

    /// Issues and renews the edge's certificates, until it is dropped at the end of a term.
    fn certificates<'a>(&'a self, _server: &'a Server) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }

    /// Tells people of faults, for as long.
    fn notifications<'a>(&'a self, _server: &'a Server) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }

    /// Applies the policy for the nodes' disks, for as long.
    fn disks<'a>(&'a self, _server: &'a Server) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }

    /// Keeps databases, key-value stores and buckets, for as long.
    fn addons<'a>(&'a self, _server: &'a Server) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }
}

fn unanswered<'a, T: 'a>() -> Lookup<'a, T> {
    Box::pin(async { Err(Unavailable::Away("this lookup is not available here".into())) })
}
