//! Publishes a package: [`Push::prepare`], the caller's build of the image if one is due, [`Push::publish`].
//!
//! IO: files, the registry.

use std::path::Path;

use anyhow::anyhow;
use bko_delivery_core::api::Mode;
use bko_delivery_core::manifest::Metadata;
use bko_delivery_core::package::layer::Packed;
use bko_delivery_core::package::{self, Package, Sealed};
use bko_registry::{Client, Digest, Published, Reference, Repository};
use serde::Serialize;

use super::build::{Draft, Options, check_registry};
use super::{Failure, Notice, Notify, package_failure, refused, registry_failure, usage};
use crate::package::layout::{self, Layout};
use crate::package::source::IGNORE;

/// What to push, and where.
pub struct Push<'a> {
    /// The registry's client.
    pub client: Client,
    /// `HOST[/PREFIX]`.
    pub prefix: &'a str,
    /// A source folder, or an OCI layout.
    pub folder: &'a Path,
    /// What enters a source's package beside its files.
    pub options: Options,
    /// The context from which the caller builds the image, if it does.
    pub context: Option<&'a Path>,
    /// An empty folder for the package's files.
    pub scratch: &'a Path,
}

/// A package before it is published.
pub enum Prepared {
    /// It is complete.
    Ready(Box<Layout>),
    /// This image has to be built and pushed first. Then [`Push::pin`] completes the package.
    NeedsImage(Reference, Box<Unpinned>),
}

/// A package that lacks only the digest of its image.
pub struct Unpinned {
    draft: Draft,
    layers: [Packed; 2],
}

/// A package in its registry.
#[derive(Debug, Serialize)]
pub struct Pushed {
    /// `REPOSITORY:TAG@DIGEST`.
    pub reference: String,
    repository: String,
    version: String,
    digest: String,
    image: Option<String>,
    /// Whether the registry lacked it.
    pub changed: bool,
}

impl Push<'_> {
    /// Opens the layout, or packs the source. It writes nothing to the registry.
    pub async fn prepare(&self, notify: Notify<'_>) -> Result<Prepared, Failure> {
        check_registry(self.prefix)?;
        if layout::is_layout(self.folder) {
            if self.options.is_set() || self.context.is_some() {
                let error = format!(
                    "{:?} is an OCI layout that is already built, so build options cannot change it",
                    self.folder
                );
                return Err(usage(error).hint("push the source folder instead"));
            }
            return Ok(Prepared::Ready(Box::new(Layout::open(self.folder)?)));
        }
        let draft = self.options.draft(self.folder, Some(self.prefix), notify)?;
        if draft.lacks_image() {
            let hint = "pass --image REFERENCE, or set spec.image in dk.yaml";
            return Err(usage("the package has no image, so it could never run").hint(hint));
        }
        let target = self.target(draft.metadata())?;
        self.check_image(draft.image.as_ref(), &target)?;
        let unpinned = Unpinned { layers: draft.pack(self.scratch)?, draft };
        let layout = match (unpinned.draft.image.clone(), self.context) {
            (None, _) => self.write(&unpinned, unpinned.draft.seal(None, &unpinned.layers)?)?,
            (Some(image), None) => self.pin(&unpinned, self.resolve(&image).await?)?,
            (Some(image), Some(_)) => match self.existing(&target).await? {
                Some(existing) => self.write(&unpinned, self.repeat(&unpinned, &existing, &target, notify)?)?,
                None => return Ok(Prepared::NeedsImage(image, Box::new(unpinned))),
            },
        };
        Ok(Prepared::Ready(Box::new(layout)))
    }

    /// Completes a package with the digest of its image.
    pub fn pin(&self, unpinned: &Unpinned, digest: Digest) -> Result<Layout, Failure> {
        let image = unpinned.draft.image.clone().map(|image| Reference { digest: Some(digest), ..image }.to_string());
        self.write(unpinned, unpinned.draft.seal(image.as_deref(), &unpinned.layers)?)
    }

    fn write(&self, unpinned: &Unpinned, sealed: Sealed) -> Result<Layout, Failure> {
        Ok(Layout::create(self.scratch, sealed, &package::tag(unpinned.draft.version()))?)
    }

    fn target(&self, Metadata { name, namespace, version, .. }: &Metadata) -> Result<Reference, Failure> {
        let repository = package::repository(self.prefix, namespace.as_deref(), name).parse::<Repository>();
        let tag = package::tag(version.as_deref().unwrap_or_default());
        repository.and_then(|repository| repository.tagged(&tag)).map_err(usage)
    }

    fn check_image(&self, image: Option<&Reference>, target: &Reference) -> Result<(), Failure> {
        if image.is_some_and(|image| image.repository == target.repository && image.tag == target.tag) {
            let hint = "give the package a metadata.namespace, or the image another repository";
            return Err(usage(format!("the package and its image would both be {target}")).hint(hint));
        }
        if self.context.is_some() && image.is_none_or(|image| image.digest.is_some()) {
            return Err(usage("--build needs an image in dk.yaml that has no digest"));
        }
        Ok(())
    }

    async fn resolve(&self, image: &Reference) -> Result<Digest, Failure> {
        // A mirror may remember what a tag named before. A digest means the same everywhere.
        let client = if image.digest.is_some() { self.client.clone() } else { self.client.origin() };
        client.resolve(image).await.map_err(|error| {
            let hint = if error.is_not_found() {
                Some("push the image first, or pass --build".to_owned())
            } else {
                error.hint()
            };
            Failure { hint, ..Failure::from(anyhow!(error).context(format!("cannot resolve the image {image}"))) }
        })
    }

    async fn existing(&self, target: &Reference) -> Result<Option<Package>, Failure> {
        let writer = self.client.writer();
        let Some(digest) = writer.find(target).await.map_err(registry_failure)? else { return Ok(None) };
        crate::package::fetch(&writer, &target.repository.at(&digest)).await.map(Some).map_err(package_failure)
    }

    /// A published version gets no second image. That would take the tag from the pinned one, which a registry's
    /// garbage collection then deletes.
    fn repeat(
        &self,
        Unpinned { draft, layers }: &Unpinned,
        existing: &Package,
        target: &Reference,
        notify: Notify<'_>,
    ) -> Result<Sealed, Failure> {
        let image =
            draft.image.as_ref().zip(existing.image.as_ref()).map(|(image, pin)| format!("{image}@{}", pin.digest));
        let sealed = draft.seal(image.as_deref(), layers)?;
        if sealed.envelope.digest != existing.digest {
            return Err(taken(target, existing.digest.parse()?, sealed.envelope.digest.parse()?));
        }
        let folder = self.folder.canonicalize()?;
        let context = self.context.and_then(|context| context.canonicalize().ok());
        if folder.join(IGNORE).exists() || !context.is_some_and(|context| context.starts_with(folder)) {
            let error = format!(
                "{target} already exists as {}, and its image may have been built from other files",
                existing.digest
            );
            return Err(refused(error).hint("increase the version, or push without --build"));
        }
        let text = "the image is not built again: this version was published from the same files";
        notify(Notice::Progress(text.to_owned()));
        Ok(sealed)
    }

    /// Uploads the package, unless its version is there already.
    pub async fn publish(&self, layout: &Layout) -> Result<Pushed, Failure> {
        let package = layout.package()?;
        let (target, image) = (self.target(&package.transform.metadata)?, package.pinned_image());
        match &image {
            Some(image) => drop(self.resolve(&image.parse()?).await?),
            None if package.transform.spec.mode == Some(Mode::Semantic) => {}
            None => {
                let hint = "push the source folder, or build the layout with --image NAME@sha256:…";
                return Err(usage("the package's image is not pinned, so it could never run").hint(hint));
            }
        }
        let (wanted, tag) = (package.digest.parse::<Digest>()?, package::tag(package.version()));
        let changed = match self.client.writer().find(&target).await.map_err(registry_failure)? {
            Some(existing) if existing == wanted => false,
            Some(existing) => return Err(taken(&target, existing, wanted)),
            None => matches!(
                layout.upload(&self.client, &target.repository, &tag).await.map_err(package_failure)?,
                Published::Created
            ),
        };
        let (reference, repository) = (format!("{target}@{wanted}"), target.repository.to_string());
        Ok(Pushed {
            reference,
            repository,
            version: package.version().to_owned(),
            digest: package.digest,
            image,
            changed,
        })
    }
}

fn taken(target: &Reference, existing: Digest, wanted: Digest) -> Failure {
    registry_failure(bko_registry::Error::Taken { reference: target.to_string(), existing, wanted })
}
