//! The decision what goes when somebody removes images under `farm/`. Pure.
//!
//! In: a repository with or without a tag, what the cluster names, and what the volume holds. Out: what may go.

use super::keep::{self, Images, Unkept};
use super::named::Named;
use crate::error::RemovalError;

/// `PATH` stands for a whole repository, and `PATH:TAG` for one tag with what no other tag of it needs.
pub(super) fn unkept<'a>(name: &str, named: &Named, images: &'a Images) -> Result<Unkept<'a>, RemovalError> {
    let (path, wanted) = name.split_once(':').map_or((name, None), |(path, tag)| (path, Some(tag)));
    if !path.starts_with("farm/") {
        return Err(RemovalError::NotOfFarm(name.to_owned()));
    }
    let missing = || RemovalError::Missing(name.to_owned());
    let repository = images.repositories.iter().find(|repository| repository.path == path).ok_or_else(missing)?;
    let (tags, others): (Vec<_>, Vec<_>) =
        repository.tags.iter().partition(|(tag, _)| wanted.is_none_or(|wanted| wanted == *tag));
    let roots = match wanted {
        Some(_) => Vec::from_iter(tags.iter().map(|(_, revision)| *revision)),
        None => Vec::from_iter(&repository.revisions),
    };
    if roots.is_empty() {
        return Err(missing());
    }
    let shared = keep::with_children(images, others.iter().map(|(_, revision)| *revision).collect());
    let mut revisions = keep::with_children(images, roots);
    revisions.retain(|revision| repository.revisions.contains(*revision) && !shared.contains(revision));
    let is_named = tags.iter().any(|(tag, _)| named.tags.contains(&format!("{path}:{tag}")));
    if is_named || !revisions.is_disjoint(&keep::in_use(named, images)) {
        return Err(RemovalError::InUse(name.to_owned()));
    }
    let (revisions, tags) = (revisions.into_iter().map(String::as_str), tags.into_iter().map(|(tag, _)| tag.as_str()));
    // The folder stays, because other repositories may lie within it.
    Ok(Unkept { path: &repository.path, revisions: revisions.collect(), tags: tags.collect(), whole: false })
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;
    use crate::collect::keep::Repository;

    #[test]
    fn a_tag_goes_with_what_only_it_needs_and_nothing_goes_that_is_in_use() {
        let tags = [("v1", "index"), ("v2", "shared"), ("latest", "shared")];
        let repository = Repository {
            path: "farm/team/base".into(),
            revisions: ["index", "own", "shared", "untagged"].map(String::from).into(),
            tags: tags.map(|(tag, revision)| (tag.to_owned(), revision.to_owned())).into(),
            changed: SystemTime::UNIX_EPOCH,
        };
        let references = [("index".to_owned(), vec!["own".to_owned(), "shared".to_owned()])].into();
        let images = Images { repositories: vec![repository], references, ..Images::default() };
        let gone = |name: &str, named: &Named| {
            unkept(name, named, &images).map(|it| format!("{} / {}", it.revisions.join(" "), it.tags.join(" ")))
        };
        let mut named = Named::default();
        assert_eq!(gone("farm/team/base:v1", &named).unwrap(), "index own / v1");
        assert_eq!(gone("farm/team/base:v2", &named).unwrap(), " / v2");
        assert_eq!(gone("farm/team/base", &named).unwrap(), "index own shared untagged / latest v1 v2");
        for name in ["farm/team", "farm/team/base:v3", "farm/../apps"] {
            assert_eq!(gone(name, &named), Err(RemovalError::Missing(name.into())));
        }
        assert_eq!(gone("apps/a", &named), Err(RemovalError::NotOfFarm("apps/a".into())));

        named.digests.insert("own".into());
        named.tags.insert("farm/team/base:v2".into());
        for name in ["farm/team/base", "farm/team/base:v1", "farm/team/base:v2"] {
            assert_eq!(gone(name, &named), Err(RemovalError::InUse(name.into())));
        }
    }
}
