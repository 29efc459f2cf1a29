//! What a promotion or rollback is asked to do. IO: none.

use std::path::Path;
use std::str::FromStr;

use bko_delivery_core::package;
use bko_delivery_core::policy::{self, Environment, Policy};
use bko_delivery_core::promotion::PackageName;
use bko_forge::Forge;
use bko_registry::{Digest, Reference, Repository};

use crate::ops::{Failure, usage};

/// A promotion, or a rollback.
pub struct Request<'a> {
    /// The package.
    pub package: &'a Named,
    /// Its version.
    pub version: Option<&'a str>,
    /// Its digest.
    pub digest: Option<&'a Digest>,
    /// Where the digest is found.
    pub origin: Origin<'a>,
    /// The environment to change.
    pub to: &'a str,
    /// Its cell; by default the only one, else `c0`.
    pub cell: Option<&'a str>,
    /// The folder that holds `gitops/`.
    pub dir: &'a Path,
    /// The branch that the clusters follow; by default `main`, else the remote's default.
    pub branch: Option<&'a str>,
    /// Where the change is written.
    pub target: Target<'a>,
    /// Also tag the digest and its image, against garbage collection.
    pub retain: bool,
    /// Check the gates, and write nothing.
    pub dry_run: bool,
}

/// Where a digest is found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin<'a> {
    /// In the registry, by the request's version or digest.
    Registry,
    /// In an earlier environment, and a cell of it.
    Environment(&'a str, Option<&'a str>),
    /// In the cell's own history, which makes it a rollback.
    History,
}

/// Where a change is written.
#[derive(Clone, Copy)]
pub enum Target<'a> {
    /// To the folder's files.
    Folder,
    /// To the remote's branch.
    Branch,
    /// To a pull request.
    PullRequest(&'a Forge),
    /// To the environment's cluster, and to no file.
    Cluster,
}

impl Target<'_> {
    pub(super) fn uses_git(self) -> bool {
        matches!(self, Self::Branch | Self::PullRequest(_))
    }
}

/// `[NAMESPACE/]NAME`, or `REGISTRY/[NAMESPACE/]NAME[:VERSION][@DIGEST]`.
#[derive(Clone, Debug)]
pub struct Named {
    pub(super) name: String,
    namespace: Option<String>,
    reference: Option<Reference>,
}

impl FromStr for Named {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if !text.contains([':', '@']) && !text.split_once('/').is_some_and(|(host, _)| host.contains('.')) {
            let PackageName { namespace, name } = text.parse::<PackageName>()?;
            return Ok(Self { name, namespace, reference: None });
        }
        // A version's `+` is `_` in its tag.
        let reference = text
            .replace('+', "_")
            .parse::<Reference>()
            .map_err(|error| format!("expected NAME, NAMESPACE/NAME or a reference; {error}"))?;
        let last = reference.repository.path().rsplit('/').next().unwrap_or_default();
        Ok(Self { name: last.parse::<PackageName>()?.name, namespace: None, reference: Some(reference) })
    }
}

impl Named {
    pub(super) fn is_reference(&self) -> bool {
        self.reference.is_some()
    }

    /// Only a registry of the tree tells where a reference's prefix ends. That of the environment `to` comes first.
    pub(super) fn namespace(&self, policy: &Policy, to: &Environment) -> Result<Option<String>, Failure> {
        let Some(Reference { repository, .. }) = &self.reference else { return Ok(self.namespace.clone()) };
        let parent = repository.path().rsplit('/').nth(1);
        for Environment { registry, .. } in [to].into_iter().chain(&policy.environments) {
            for namespace in [None, parent] {
                let named = package::repository(registry, namespace, &self.name).parse::<Repository>();
                if named.as_ref() == Ok(repository) {
                    return Ok(namespace.map(str::to_owned));
                }
            }
        }
        let error = format!("{repository} is not in any registry of {}; {} has {}", policy::FILE, to.name, to.registry);
        Err(usage(error).hint("copy the package there with `pkg copy`, or pass it as NAMESPACE/NAME VERSION"))
    }

    /// The version and the digest, of the reference or of the other arguments.
    pub(super) fn pin(
        &self,
        version: Option<String>,
        digest: Option<Digest>,
    ) -> Result<(Option<String>, Option<Digest>), Failure> {
        let Some(reference) = &self.reference else { return Ok((version, digest)) };
        let tagged = reference.tag.as_ref().map(|tag| tag.replace('_', "+"));
        Ok((agreed("VERSION", tagged, version)?, agreed("--digest", reference.digest.clone(), digest)?))
    }
}

fn agreed<T: PartialEq + std::fmt::Display>(
    what: &str,
    own: Option<T>,
    given: Option<T>,
) -> Result<Option<T>, Failure> {
    match (own, given) {
        (Some(own), Some(given)) if own != given => {
            Err(usage(format!("{what} is {given}, but the reference has {own}")).hint(format!("omit {what}")))
        }
        (own, given) => Ok(own.or(given)),
    }
}
