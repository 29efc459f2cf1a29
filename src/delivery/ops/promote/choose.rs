//! Finds the digest that a command means, and fetches its package. A tag is resolved once.

use bko_delivery_core::package::{self, Package};
use bko_delivery_core::policy::Policy;
use bko_delivery_core::promotion::Promotion;
use bko_delivery_core::promotion::gates::Refusal;
use bko_delivery_core::promotion::history::{Past, pin_of};
use bko_delivery_core::tree::{Pin, Place, render, values};
use bko_registry::{Digest, Repository};

use super::{Origin, Session, Site};
use crate::ops::tree::{self, Tree};
use crate::ops::{Failure, reason, refused, registry_failure, usage};

/// A package that the environment's registry has.
pub(super) struct Choice {
    pub(super) promotion: Promotion,
    pub(super) registry: String,
    pub(super) namespace: Option<String>,
    pub(super) repository: Repository,
    pub(super) digest: Digest,
    pub(super) package: Package,
}

/// The failure for a version or digest that the repository lacks.
type Absent<'a> = &'a (dyn Fn(&str) -> Failure + Sync);

impl Session<'_> {
    pub(super) async fn site(
        &self,
        tree: &Tree<'_>,
        policy: &Policy,
        name: &str,
        cell: Option<&str>,
    ) -> Result<Site, Failure> {
        let environment = policy.environment(name).map_err(usage)?.clone();
        let cell = environment.cell(cell).map_err(usage)?.clone();
        let place = Place::new(name, &cell.name, &self.request.package.name);
        let files = tree.files(&place)?;
        let live = if self.applies() { self.live(&environment, &cell).await? } else { None };
        let pin = match &files.values {
            Some(text) if !self.applies() => values::pin(&place.values(), text).map_err(usage)?,
            _ => live.as_ref().map(pin_of),
        };
        let namespace =
            live.as_ref().and_then(|live| live.spec.package.namespace.clone()).or(render::namespace(&files));
        Ok(Site { environment, cell, place, files, live, pin, namespace: namespace.filter(|name| !name.is_empty()) })
    }

    pub(super) async fn choose(&self, tree: &Tree<'_>, policy: &Policy, site: &Site) -> Result<Choice, Failure> {
        let named = self.request.package.namespace(policy, &site.environment)?;
        let (version, digest) =
            self.request.package.pin(self.request.version.map(str::to_owned), self.request.digest.cloned())?;
        let (recorded, inherited) = match self.request.origin {
            Origin::History => (Some(self.earlier(tree, site, version.as_deref(), digest.as_ref()).await?), None),
            Origin::Environment(..) if version.is_some() || digest.is_some() => {
                let error = "both the reference and --from specify what to promote";
                return Err(usage(error).hint("remove --from, or pass the package as NAMESPACE/NAME"));
            }
            Origin::Environment(from, from_cell) => {
                let source = self.site(tree, policy, from, from_cell).await?;
                (Some(taken(policy, &source, site)?), source.namespace)
            }
            Origin::Registry => (None, None),
        };
        let (name, registry) = (&site.place.package, site.environment.registry.clone());
        let namespace = self.namespace(site, named, inherited)?;
        let repository: Repository =
            package::repository(&registry, namespace.as_deref(), name).parse().map_err(usage)?;
        let (version, given) = match recorded {
            Some(pin) => (Some(pin.version), pin.digest.map(|digest| digest.parse()).transpose().map_err(usage)?),
            None => (version, digest),
        };
        let absent = |what: &str| absent(&repository, what, namespace.is_none().then_some(name));
        let digest = match given.clone() {
            Some(digest) => digest,
            None => self.resolve(site, &repository, version.as_deref(), &absent).await?,
        };
        let package = self.fetch(&repository, &digest, &absent).await?;
        expect(&package, namespace.as_deref(), name, version.as_deref())?;
        if given.is_some() {
            self.compare_tag(&repository, package.version(), &digest).await?;
        }
        let pin = Pin { version: package.version().to_owned(), digest: Some(digest.to_string()) };
        let rollback = self.request.origin == Origin::History;
        let promotion = Promotion { place: site.place.clone(), pin, previous: site.pin.clone(), rollback };
        Ok(Choice { promotion, registry, namespace, repository, digest, package })
    }

    /// Packages of two teams may share a name. One must not replace the other.
    fn namespace(
        &self,
        site: &Site,
        named: Option<String>,
        inherited: Option<String>,
    ) -> Result<Option<String>, Failure> {
        // A reference without a namespace says that there is none. A bare name leaves it open.
        let is_exact = self.request.package.is_reference();
        match (if is_exact { named } else { named.or(inherited) }, &site.namespace) {
            (wanted, Some(present)) if wanted.as_ref().map_or(is_exact, |wanted| wanted != present) => {
                let (place, name) = (&site.place, &site.place.package);
                let wanted = wanted.map_or(name.clone(), |wanted| format!("{wanted}/{name}"));
                let error = format!("{place} already has {present}/{name}, which is a different package than {wanted}");
                Err(refused(error).hint("remove that package first, or choose another cell"))
            }
            (wanted, present) => Ok(wanted.or(present.clone())),
        }
    }

    async fn resolve(
        &self,
        site: &Site,
        repository: &Repository,
        version: Option<&str>,
        absent: Absent<'_>,
    ) -> Result<Digest, Failure> {
        let version = version.ok_or_else(|| usage("specify what to promote: a version, --digest or --from"))?;
        if site.environment.require_digest {
            let reason = format!("{} has requireDigest, so a version is not enough", site.environment.name);
            return Err(closed(reason).hint("promote with --from or --digest"));
        }
        let digest = self.tagged(repository, version).await?.ok_or_else(|| absent(version))?;
        match site.pin.as_ref().filter(|pin| pin.version == version).and_then(|pin| pin.digest.as_deref()) {
            Some(pinned) if pinned != digest.as_str() => {
                Err(closed(moved(version, &digest, pinned)).hint("pass --digest to promote the new content"))
            }
            _ => Ok(digest),
        }
    }

    /// A digest that has been in an environment stands. One that a push has just reported may have lost its tag in a race.
    async fn compare_tag(&self, repository: &Repository, version: &str, digest: &Digest) -> Result<(), Failure> {
        let Some(other) = self.tagged(repository, version).await?.filter(|tagged| tagged != digest) else {
            return Ok(());
        };
        let moved = moved(version, &other, digest.as_str());
        if self.request.origin == Origin::Registry {
            return Err(closed(moved).hint("another push already used this version: push yours under a new version"));
        }
        self.warn(moved);
        Ok(())
    }

    async fn tagged(&self, repository: &Repository, version: &str) -> Result<Option<Digest>, Failure> {
        self.registry.find(&repository.tagged(&package::tag(version)).map_err(usage)?).await.map_err(registry_failure)
    }

    async fn fetch(&self, repository: &Repository, digest: &Digest, absent: Absent<'_>) -> Result<Package, Failure> {
        use crate::package::Error;
        crate::package::fetch(&self.registry, &repository.at(digest)).await.map_err(|error| match error {
            Error::Registry(error) if error.is_not_found() => absent(digest.as_str()),
            Error::Registry(error) => registry_failure(error),
            other => closed(other.to_string()),
        })
    }

    /// Where a rollback leads.
    async fn earlier(
        &self,
        tree: &Tree<'_>,
        site: &Site,
        version: Option<&str>,
        digest: Option<&Digest>,
    ) -> Result<Pin, Failure> {
        let (past, place) = (self.past(tree, site).await, &site.place);
        let found = match (version, digest.map(Digest::as_str)) {
            (None, None) => site.pin.as_ref().and_then(|current| past.before(current)),
            (version, digest) => past.named(version, digest),
        };
        let pin = found.ok_or_else(|| {
            refused(format!("the history of {} in {place} has no such version to roll back to", place.package)).hint(
                "choose a version that was deployed there, fetch the full history of a shallow clone, or use \
                     `pkg promote`",
            )
        })?;
        if !past.has_completed(&pin) {
            self.warn(format!("no completed run of {} in {place} is known", pin.version));
        }
        Ok(pin)
    }

    /// A rollback is urgent, so either source is enough.
    async fn past(&self, tree: &Tree<'_>, site: &Site) -> Past {
        let (mut past, mut live) = (Past::default(), site.live.clone());
        if !self.applies() {
            match tree::log(self.git, tree.commit.map_or("HEAD", |(_, commit)| commit), &site.place) {
                Ok(log) => past.log = log,
                Err(error) => self.warn(format!("cannot read the history in Git: {error}")),
            }
        }
        if !self.applies() && self.context(&site.environment).is_some() {
            match self.live(&site.environment, &site.cell).await {
                Ok(found) => live = found,
                Err(failure) => self.warn(format!("cannot read the history in the cluster: {}", reason(&failure))),
            }
        }
        past.runs = live.and_then(|live| live.status).map(|status| status.history).unwrap_or_default();
        past
    }
}

/// A signature holds for every copy, so only the content tells whose package it is.
fn expect(package: &Package, namespace: Option<&str>, name: &str, version: Option<&str>) -> Result<(), Failure> {
    let digest = &package.digest;
    if package.name() != name || version.is_some_and(|version| version != package.version()) {
        return Err(closed(format!(
            "{digest} is {} {}, not the requested package and version",
            package.name(),
            package.version()
        )));
    }
    match package.namespace().zip(namespace) {
        Some((own, wanted)) if own != wanted => Err(closed(format!("{digest} is {own}/{name}, not {wanted}/{name}"))),
        _ => Ok(()),
    }
}

fn taken(policy: &Policy, source: &Site, target: &Site) -> Result<Pin, Failure> {
    let (from, to) = (&source.place, &target.place);
    if from == to || policy.is_backwards(&from.environment, &to.environment) {
        return Err(usage(format!("{from} does not come before {to}")).hint("check --from and --to"));
    }
    let pin = source.pin.clone().filter(|pin| pin.digest.is_some());
    pin.ok_or_else(|| {
        closed(format!("{from} does not pin a digest of {}", from.package)).hint("promote the package there first")
    })
}

fn moved(version: &str, tagged: &Digest, expected: &str) -> String {
    format!("the tag of {version} points at {tagged}, not at {expected}")
}

/// `bare` is the package's name, if no namespace is known.
fn absent(repository: &Repository, what: &str, bare: Option<&String>) -> Failure {
    let check = bare.map_or("check the namespace".to_owned(), |name| {
        format!("if dk.yaml has a metadata.namespace, pass the package as NAMESPACE/{name}")
    });
    closed(format!("{repository} has no {what}")).hint(format!(
        "{check}; `pkg inspect {repository}` lists its versions, and `pkg push` or `pkg copy` uploads a missing one"
    ))
}

fn closed(reason: String) -> Failure {
    refused(Refusal { gate: "digest", reason })
}
