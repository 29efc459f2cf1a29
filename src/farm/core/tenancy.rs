//! Ownership of projects. Checks that a request matches the project under its key, that the
//! repository still owns the cache, and that it stays within its quota of projects. Pure.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use crate::api::{BuildProject, BuildProjectSpec};
use crate::key::{Project, ProjectKey, Repo, RepositoryIds};
use crate::provisioner::project::Owner;
use crate::provisioner::{ProvisionError, TenancyReason};

/// Annotation of a BuildProject: the id of its repository, at the provider.
pub const REPOSITORY_ID: &str = "buildkit-operator.socialgouv.github.io/repository-id";

/// Annotation of a BuildProject: the id of the repository's owner.
pub const OWNER_ID: &str = "buildkit-operator.socialgouv.github.io/owner-id";

/// Of the projects that a repository may have, one in so many may be a fork
/// whose project nobody has built yet.
const ORPHANS: usize = 10;

/// Why a build does not get the project that it asks for.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct TenancyRefusal {
    /// Which rule.
    pub why: TenancyReason,
    /// The message for the client.
    pub message: String,
}

impl TenancyRefusal {
    fn new(why: TenancyReason, message: String) -> Self {
        Self { why, message }
    }

    /// Adds the command that hands the cache to a repository with different ids.
    #[must_use]
    pub fn or_accept(mut self, command: &str) -> Self {
        if self.why == TenancyReason::OtherIds {
            let _ =
                write!(self.message, "; an administrator of the farm can give the repository this cache: {command}");
        }
        self
    }
}

/// Checks that an existing project may serve a build: it must match the request and still belong to
/// the same repository.
///
/// # Errors
/// [`TenancyReason::Contested`] and [`TenancyReason::OtherIds`].
pub fn check(wanted: &Project, there: &BuildProject) -> Result<(), TenancyRefusal> {
    if !is_for(wanted, &there.spec) {
        let message = format!(
            "the key {} belongs to another project: two projects have the same key, or the project was created \
                 by hand; build with another name or target",
            there.spec.key
        );
        return Err(TenancyRefusal::new(TenancyReason::Contested, message));
    }
    merged(wanted.ids.as_ref(), &there.metadata, &there.spec.key).map(drop)
}

/// Whether a specification was made for what is wanted.
///
/// A specification whose fields yield its own key is compared field by field. An adopted one may
/// lack fields or spell them differently, so only the fields that it has are compared.
fn is_for(wanted: &Project, spec: &BuildProjectSpec) -> bool {
    let arch = spec.arch.as_str();
    // Only how a name and a target are spelled is of interest here.
    let Ok(there) = Project::of(wanted.repo.clone(), &spec.name, &spec.target, arch, false) else { return false };
    let whole = Project::new(&spec.repo, &spec.name, &spec.target, arch, false)
        .is_ok_and(|own| spec.key.ends_with(own.canonical_key().as_str()));
    let lacks = |field: &str| !whole && field.trim().is_empty();
    (lacks(&spec.repo) || wanted.repo.is(&spec.repo))
        && (lacks(&spec.name) || there.name == wanted.name)
        && (lacks(&spec.target) || there.target == wanted.target)
        && there.arch == wanted.arch
}

/// The ids that a project is pinned to.
pub fn pinned(metadata: &ObjectMeta) -> Option<RepositoryIds> {
    let annotation = |name: &str| metadata.annotations.as_ref()?.get(name).cloned();
    RepositoryIds::new(annotation(REPOSITORY_ID), annotation(OWNER_ID))
}

/// The owner of a project.
pub fn owner(project: &BuildProject) -> Owner {
    Owner { repo: project.spec.repo.clone(), ids: pinned(&project.metadata) }
}

/// The ids that a project has to be pinned to from now on; nothing when it is
/// already, or when the token has none.
///
/// # Errors
/// [`TenancyReason::OtherIds`].
pub fn merged(
    ids: Option<&RepositoryIds>,
    metadata: &ObjectMeta,
    key: &str,
) -> Result<Option<RepositoryIds>, TenancyRefusal> {
    let Some(ids) = ids else { return Ok(None) };
    let Some(pinned) = pinned(metadata) else { return Ok(Some(ids.clone())) };
    if !pinned.agrees(ids) {
        let message = format!(
            "{ids} does not own the cache {key}: the repository was recreated or transferred, or its name now \
                 belongs to somebody else"
        );
        return Err(TenancyRefusal::new(TenancyReason::OtherIds, message));
    }
    let all = pinned.or(ids);
    Ok(Some(all).filter(|all| *all != pinned))
}

impl From<TenancyRefusal> for ProvisionError {
    fn from(TenancyRefusal { why, message }: TenancyRefusal) -> Self {
        Self::Denied { why, message }
    }
}

/// Ids as annotations.
pub fn annotations(ids: &RepositoryIds) -> impl Iterator<Item = (String, String)> {
    let pairs = [(REPOSITORY_ID, ids.repository()), (OWNER_ID, ids.owner())];
    pairs.into_iter().filter_map(|(name, id)| Some((name.to_owned(), id?.to_owned())))
}

/// Takes both annotations away; says whether there was one.
pub fn unpin(metadata: &mut ObjectMeta) -> bool {
    let Some(annotations) = &mut metadata.annotations else { return false };
    let pins = [REPOSITORY_ID, OWNER_ID].map(|name| annotations.remove(name).is_some());
    if annotations.is_empty() {
        metadata.annotations = None;
    }
    pins.contains(&true)
}

/// Checks that a repository may have one more project or fork. Takes the `key` and `repo` of each
/// existing one. Clones do not count. Without `most` there is no limit.
///
/// # Errors
/// [`TenancyReason::TooManyProjects`] and [`TenancyReason::TooManyForks`].
pub fn room<'a>(
    there: impl Iterator<Item = (&'a str, &'a str)>,
    key: &ProjectKey,
    repo: &Repo,
    most: usize,
) -> Result<(), TenancyRefusal> {
    if most == 0 {
        return Ok(());
    }
    let own =
        there.filter(|(other, of)| *other != key.as_str() && repo.is(of) && crate::key::clone::split(other).is_none());
    let own = own.filter_map(|(other, _)| other.parse::<ProjectKey>().ok()).collect::<BTreeSet<_>>();
    let (forks, projects): (Vec<_>, Vec<_>) = own.iter().partition(|other| other.is_fork());
    if !key.is_fork() {
        return if projects.len() < most { Ok(()) } else { Err(too_many_projects(repo, most)) };
    }
    let orphan = |fork: &ProjectKey| !own.contains(&fork.canonical());
    if forks.len() >= most {
        let message =
            format!("{repo} already has {most} forks, which is the limit; forks are deleted when they are idle");
        return Err(TenancyRefusal::new(TenancyReason::TooManyForks, message));
    }
    let orphans = (most / ORPHANS).max(1);
    if orphan(key) && forks.iter().filter(|fork| orphan(fork)).count() >= orphans {
        let message = format!(
            "{repo} already has {orphans} forks of projects that were never built from reviewed code, which is \
                 the limit; forks are deleted when they are idle; build this name and target from a branch first"
        );
        return Err(TenancyRefusal::new(TenancyReason::TooManyForks, message));
    }
    Ok(())
}

fn too_many_projects(repo: &Repo, most: usize) -> TenancyRefusal {
    let message = format!(
        "{repo} already has {most} projects, which is the limit for one repository: each name, target and \
             architecture counts; remove some, or raise --max-projects-per-repository (value \
             projects.maxPerRepository)"
    );
    TenancyRefusal::new(TenancyReason::TooManyProjects, message)
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU32;

    use bko_base::arch::Arch;

    use super::*;
    use crate::lifecycle::tests::project;

    const SHOP: &str = "p41bd34a2227aca39";

    fn wanted(repo: &str, name: &str, target: &str) -> Project {
        Project::new(repo, name, target, "amd64", false).unwrap()
    }

    fn there(key: &str, repo: &str, name: &str, target: &str) -> BuildProject {
        let mut there = project(key, &[], None);
        (there.spec.key, there.spec.repo) = (key.to_owned(), repo.to_owned());
        (there.spec.name, there.spec.target) = (name.to_owned(), target.to_owned());
        there.spec.arch = Arch::Amd64;
        there
    }

    fn ids(repository: &str, owner: &str) -> Option<RepositoryIds> {
        RepositoryIds::new(Some(repository.to_owned()), Some(owner.to_owned()))
    }

    #[test]
    fn what_stands_under_a_key_is_compared_with_what_is_wanted() {
        let shop = wanted("github.com/acme/shop", "", "");
        for (repo, name, target, same) in [
            ("github.com/acme/shop", "", "default", true),
            ("github.com/acme/shop", "", "", true),
            // As a predecessor may have written them.
            ("https://GitHub.com/Acme/Shop.git", "", "Default ", true),
            ("git@github.com:acme/shop.git", "", "", true),
            ("", "", "", true),
            ("github.com/victim/payments", "", "default", false),
            ("github.com/victim/payments", "", "", false),
            ("github.com/acme/shop", "web", "default", false),
            ("github.com/acme/shop", "", "release", false),
            ("", "", "release", false),
            ("github.com/acme/shop", "", "a\u{1b}b", false),
        ] {
            let there = there(SHOP, repo, name, target);
            assert_eq!(check(&shop, &there).is_ok(), same, "{repo} {name} {target}");
        }
        let mut arm = there(SHOP, "github.com/acme/shop", "", "default");
        arm.spec.arch = Arch::Arm64;
        assert_eq!(check(&shop, &arm).unwrap_err().why, TenancyReason::Contested);

        // The key was derived with a name, but the object lacks that name.
        let web = wanted("github.com/acme/shop", "web", "");
        let lacking = there(web.canonical_key().as_str(), "github.com/acme/shop", "", "default");
        assert_eq!(check(&web, &lacking), Ok(()));
        // An object with complete fields is taken literally: it has no name.
        assert!(check(&web, &there(SHOP, "github.com/acme/shop", "", "default")).is_err());
        // A name that normalising once more would change is still its own.
        let odd = wanted("github.com/acme/kit.git.git", "", "");
        assert_eq!(check(&odd, &there(odd.key().as_str(), odd.repo.as_str(), "", "default")), Ok(()));
    }

    #[test]
    fn a_fork_is_compared_as_its_project_is() {
        let mut fork = wanted("github.com/acme/shop", "", "");
        (fork.untrusted, fork.pull_request) = (true, NonZeroU32::new(7));
        let key = fork.key();
        assert_eq!(check(&fork, &there(key.as_str(), "github.com/acme/shop", "", "default")), Ok(()));
        assert!(check(&fork, &there(key.as_str(), "github.com/victim/payments", "", "default")).is_err());
        assert!(check(&fork, &there(SHOP, "github.com/victim/payments", "", "default")).is_err());
    }

    #[test]
    fn ids_are_pinned_once_and_a_changed_one_is_refused_with_the_way_out() {
        let mut object = there(SHOP, "github.com/acme/shop", "", "default");
        let pin = |object: &BuildProject, ids: Option<RepositoryIds>| merged(ids.as_ref(), &object.metadata, SHOP);
        assert_eq!(pin(&object, None), Ok(None));
        assert_eq!(pin(&object, ids("74", "")), Ok(ids("74", "")));
        object.metadata.annotations = Some(annotations(&ids("74", "").unwrap()).collect());
        assert_eq!(pin(&object, ids("74", "")), Ok(None));
        assert_eq!(pin(&object, ids("74", "65")), Ok(ids("74", "65")), "what lacks is added");
        assert_eq!(pin(&object, None), Ok(None), "who has no ids is not asked for any");
        let denied = pin(&object, ids("99", "65")).unwrap_err();
        assert_eq!(denied.why, TenancyReason::OtherIds);
        assert_eq!(
            denied.clone().or_accept("bko-install accept p1").message,
            "repository 99 of owner 65 does not own the cache p41bd34a2227aca39: the repository was recreated or transferred, or its name now belongs to somebody else; an administrator of the farm can give the repository this cache: bko-install accept p1"
        );
        let mut shop = wanted("github.com/acme/shop", "", "");
        shop.ids = ids("99", "65");
        assert_eq!(check(&shop, &object).unwrap_err(), denied);
        assert!(unpin(&mut object.metadata) && !unpin(&mut object.metadata));
        assert_eq!((check(&shop, &object), object.metadata.annotations), (Ok(()), None));
    }

    #[test]
    fn a_repository_has_so_many_projects_and_its_forks_are_bounded_apart() {
        let of = |target: &str, pull: u32| {
            let mut project = wanted("github.com/acme/shop", "", target);
            (project.untrusted, project.pull_request) = (pull > 0, NonZeroU32::new(pull));
            project
        };
        let mut all: Vec<(String, String)> = Vec::new();
        let mut ask = |project: &Project, most: usize| {
            let there = all.iter().map(|(key, repo)| (key.as_str(), repo.as_str()));
            let answer = room(there, &project.key(), &project.repo, most).map_err(|denied| denied.why);
            if answer.is_ok() {
                all.push((project.key().to_string(), "https://github.com/Acme/shop".to_owned()));
            }
            answer
        };
        for n in 0..20 {
            assert_eq!(ask(&of(&format!("t{n}"), 0), 20), Ok(()));
        }
        assert_eq!(ask(&of("t20", 0), 20), Err(TenancyReason::TooManyProjects));
        assert_eq!(ask(&of("t19", 0), 20), Ok(()), "what is there is not one more");
        assert_eq!(ask(&wanted("github.com/acme/other", "", ""), 20), Ok(()), "another repository");
        // Forks of projects that were never built get a tenth of the quota.
        assert_eq!([ask(&of("x1", 7), 20), ask(&of("x2", 7), 20)], [Ok(()), Ok(())]);
        assert_eq!(ask(&of("x3", 8), 20), Err(TenancyReason::TooManyForks));
        // Forks of existing projects get the full quota.
        for n in 2..20 {
            assert_eq!(ask(&of(&format!("t{n}"), 7), 20), Ok(()));
        }
        assert_eq!(ask(&of("t1", 7), 20), Err(TenancyReason::TooManyForks));
        assert_eq!(ask(&of("t1", 7), 0), Ok(()), "no bound");
    }
}
