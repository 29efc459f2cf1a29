//! What the cluster's Apps, Builds and Releases name.
//!
//! In: a client. Out: [`Named`], or an error if any page is missing. IO: three lists.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::time::Duration;

use bko_apps_core::api::{App, Build, Release, Source};
use bko_apps_core::attempt::{Attempt, ReleaseSettings};
use bko_apps_core::promotion::Promotion;
use bko_apps_core::{preview, project};
use kube::api::ListParams;
use kube::{Api, Client, Resource};
use serde::de::DeserializeOwned;

use crate::error::Error;

/// Objects of a page, and how long it may take.
const PAGE: (u32, Duration) = (250, Duration::from_secs(60));

/// All that is in use. Digests are in hex, without `sha256:`.
#[derive(Debug, Default)]
pub struct Named {
    pub(super) digests: BTreeSet<String>,
    /// `PATH:TAG` of images that may not be pinned yet.
    pub(super) tags: BTreeSet<String>,
    pub(super) sources: BTreeSet<String>,
    /// The ids of projects that have an App.
    pub(super) projects: BTreeSet<String>,
    /// Those that are previews.
    pub(super) previews: BTreeSet<String>,
    /// Those with a Build that has not ended.
    pub(super) building: BTreeSet<String>,
    by_namespace: BTreeMap<Option<String>, Vec<String>>,
}

impl Named {
    /// Names pass from Apps to Builds to Releases. Listed in that order, none slips through between two lists.
    pub(super) async fn list(client: &Client) -> Result<Self, Error> {
        let mut named = Self::default();
        each(client, |app| named.app(app)).await?;
        each(client, |build| named.build(build)).await?;
        each(client, |release| named.release(release)).await?;
        Ok(named)
    }

    /// Adds an App's project, image and source.
    pub fn app(&mut self, app: &App) {
        let status = app.status.as_ref();
        let ids = [Some(project::id(app)), status.and_then(|status| status.project_id.clone())];
        self.previews.extend(preview::parent(&app.metadata).map(|_| project::id(app)));
        self.projects.extend(ids.iter().flatten().cloned());
        self.by_namespace.entry(app.metadata.namespace.clone()).or_default().extend(ids.into_iter().flatten());
        let pinned = status.and_then(|status| status.image.as_ref()).map(|pinned| &pinned.image.reference);
        app.spec.image.iter().chain(pinned).for_each(|image| self.image(image));
        Promotion::of(app).iter().flat_map(|promotion| promotion.built.values()).for_each(|image| self.image(image));
        app.spec.source.iter().for_each(|source| self.source(source));
        // What a retry needs.
        if let Some(failed) = Attempt::of(app).and_then(|attempt| attempt.settings(app)) {
            failed.spec.image.iter().for_each(|image| self.image(image));
            failed.spec.source.iter().for_each(|source| self.source(source));
        }
    }

    /// Adds a Build's source and images. Its App must be added first.
    pub fn build(&mut self, build: &Build) {
        self.source(&build.spec.source);
        if let Some(status) = &build.status {
            let images = status.all_images().map(|image| &image.reference);
            status.digest.iter().chain(images).for_each(|image| self.image(image));
        }
        if !build.phase().has_ended() {
            // It pushes none of the images that it reuses, so their age does not protect them.
            build.spec.reusable.values().for_each(|digest| self.image(digest));
            self.building.extend(self.by_namespace.get(&build.metadata.namespace).into_iter().flatten().cloned());
        }
    }

    /// Adds a Release's images, and the source that the App may return to.
    pub fn release(&mut self, release: &Release) {
        release.spec.images().iter().for_each(|image| self.image(&image.reference));
        if let Some(source) = ReleaseSettings::recorded(release).and_then(|settings| settings.spec.source) {
            self.source(&source);
        }
    }

    fn source(&mut self, source: &Source) {
        self.sources.extend(source.blob.as_ref().map(|blob| blob.sha256.clone()));
    }

    /// Takes a reference or a bare digest. The host does not count: the registry has several names.
    fn image(&mut self, reference: &str) {
        let last = reference.rsplit('@').next().unwrap_or_default();
        if let Some(digest) = last.strip_prefix("sha256:") {
            self.digests.insert(digest.to_owned());
        } else if let Some((_, path)) = reference.split_once('/') {
            self.tags.insert(if path.contains(':') { path.to_owned() } else { format!("{path}:latest") });
        }
    }
}

pub(super) async fn each<K>(client: &Client, mut take: impl FnMut(&K)) -> Result<(), Error>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned,
{
    let (api, mut params) = (Api::<K>::all(client.clone()), ListParams::default().limit(PAGE.0));
    let failed = |cause| Error::List(K::plural(&()).into_owned(), cause);
    loop {
        let page = tokio::time::timeout(PAGE.1, api.list(&params)).await.map_err(|late| failed(late.into()))?;
        let page = page.map_err(|error| failed(error.into()))?;
        page.items.iter().for_each(&mut take);
        params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
        if params.continue_token.is_none() {
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_names_the_digest_of_each_process_whatever_its_registry() {
        let pinned = |digest: &str| serde_json::json!({"pinned": {"image": {"reference": format!("hub/x@{digest}")}}});
        let resolved = serde_json::json!({"db": pinned("sha256:a"), "web": pinned("sha256:b")});
        let (mut named, mut release) = (Named::default(), Release::default());
        release.spec.resolved = bko_base::json::from_value(&resolved).unwrap();
        named.release(&release);
        assert_eq!(Vec::from_iter(&named.digests), ["a", "b"]);
    }

    #[test]
    fn a_running_build_names_the_images_that_it_may_reuse() {
        let (mut named, mut build) = (Named::default(), Build::default());
        build.spec.reusable.insert("inputs".into(), "sha256:a".into());
        named.build(&build);
        assert_eq!(Vec::from_iter(&named.digests), ["a"]);
    }

    #[test]
    fn a_reference_names_a_digest_or_else_a_tag() {
        let mut named = Named::default();
        for reference in ["sha256:a", "r:5000/x@sha256:b", "r:5000/x:v1@sha256:c", "r:5000/x/y:v2", "r:5000/z"] {
            named.image(reference);
        }
        assert_eq!(Vec::from_iter(&named.digests), ["a", "b", "c"]);
        assert_eq!(Vec::from_iter(&named.tags), ["x/y:v2", "z:latest"]);
    }
}
