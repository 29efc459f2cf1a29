//! Describes and unpacks packages. IO: files, the registry.

use std::fs;
use std::path::Path;

use anyhow::Context as _;
use bko_base::printable;
use bko_delivery_core::manifest::Migration;
use bko_delivery_core::package::{self, BuildInfo, File, Package};
use bko_registry::{Client, Reference, Repository};
use bko_signature::Signed;
use serde::Serialize;

use super::{Failure, package_failure, registry_failure, usage};
use crate::package::layout::{self, Layout};

/// What a user's text names.
#[derive(Debug)]
pub enum Location<'a> {
    /// The folder of an OCI layout.
    Layout(&'a Path),
    /// One package in a registry.
    Reference(Reference),
    /// All versions of a package.
    Repository(Repository),
}

/// A package as it is shown.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Description<'a> {
    name: &'a str,
    namespace: Option<&'a str>,
    version: &'a str,
    digest: &'a str,
    description: Option<&'a str>,
    owner: Option<&'a str>,
    mode: &'static str,
    image: Option<String>,
    build_info: &'a BuildInfo,
    migrations: &'a [Migration],
    files: &'a [File],
    #[serde(skip_serializing_if = "Option::is_none")]
    unverified_signers: Option<Vec<Signed>>,
}

/// A package's metadata, and who claims to have signed it.
pub async fn inspect(client: &Client, reference: &Reference) -> Result<(Package, Vec<Signed>), Failure> {
    let package = crate::package::fetch(client, reference).await.map_err(package_failure)?;
    let signers = bko_signature::claims(client, &reference.repository, &package.digest.parse()?).await;
    Ok((package, signers.map_err(registry_failure)?))
}

/// Unpacks the layout that `obtain` opens, or downloads into the scratch folder that it is given.
pub fn unpack(folder: &Path, obtain: impl FnOnce(&Path) -> Result<Layout, Failure>) -> Result<Package, Failure> {
    if !layout::is_vacant(folder) {
        return Err(usage(format!("{folder:?} is not an empty folder")).hint("choose a new folder"));
    }
    let existed = folder.exists();
    fs::create_dir_all(folder).with_context(|| format!("cannot create {folder:?}"))?;
    fill(folder, obtain).inspect_err(|_| {
        if !existed {
            let _ = fs::remove_dir(folder);
        }
    })
}

/// Files appear in the folder only after the whole package has passed.
fn fill(folder: &Path, obtain: impl FnOnce(&Path) -> Result<Layout, Failure>) -> Result<Package, Failure> {
    let scratch = tempfile::tempdir_in(folder).with_context(|| format!("cannot write in {folder:?}"))?;
    let files = scratch.path().join("files");
    let package = obtain(scratch.path())?.unpack(&files)?;
    for entry in fs::read_dir(&files)?.collect::<Result<Vec<_>, _>>()? {
        fs::rename(entry.path(), folder.join(entry.file_name()))?;
    }
    Ok(package)
}

impl<'a> Location<'a> {
    /// Tells a folder from a reference.
    pub fn parse(text: &'a str) -> Result<Self, Failure> {
        // A local folder must not stand in for a digest.
        if !text.contains("@sha256:") && layout::is_layout(Path::new(text)) {
            return Ok(Self::Layout(Path::new(text)));
        }
        if text.starts_with(['.', '/']) || !text.contains('/') {
            // What stands before an `@` may be a password.
            let text = text.rsplit_once('@').map_or(text.to_owned(), |(_, rest)| format!("…@{rest}"));
            let error = format!("{text:?} is neither an OCI layout nor a reference");
            return Err(usage(error)
                .hint("pass HOST/NAMESPACE/NAME:VERSION, or the --layout folder of `bko-install pkg build`"));
        }
        Ok(match package::tag(text).parse::<Reference>().map_err(usage)? {
            Reference { repository, tag: None, digest: None } => Self::Repository(repository),
            reference => Self::Reference(reference),
        })
    }
}

impl<'a> Description<'a> {
    /// The signers are `None` if nobody looked for them.
    pub fn of(package: &'a Package, unverified_signers: Option<Vec<Signed>>) -> Self {
        let spec = &package.transform.spec;
        Self {
            name: package.name(),
            namespace: package.namespace(),
            version: package.version(),
            digest: &package.digest,
            description: spec.description.as_deref(),
            owner: spec.owner.as_deref(),
            mode: spec.mode.unwrap_or_default().as_str(),
            image: package.pinned_image(),
            build_info: &package.build_info,
            migrations: &package.migrations,
            files: &package.files,
            unverified_signers,
        }
    }

    /// For people.
    pub fn text(&self) -> String {
        // One line each, so that a package cannot forge a row.
        let row = |name: &str, value: &str| format!("{name:<13}{}\n", printable::line(value, 1100));
        let facts = [
            ("Name", Some(self.name)),
            ("Namespace", self.namespace),
            ("Version", Some(self.version)),
            ("Digest", Some(self.digest)),
            ("Description", self.description),
            ("Owner", self.owner),
            ("Mode", Some(self.mode)),
            ("Image", self.image.as_deref().or(Some("none pinned"))),
            ("Commit", self.build_info.git_commit.as_deref()),
            ("Signer", self.unverified_signers.as_ref().is_some_and(Vec::is_empty).then_some("none")),
        ];
        let mut text: String = facts.into_iter().filter_map(|(name, value)| Some(row(name, value?))).collect();
        for Signed { signer, form } in self.unverified_signers.iter().flatten() {
            text += &row("Signer", &format!("not verified: {signer} ({form})"));
        }
        for Migration { store, database, order, .. } in self.migrations {
            text += &row("Migration", &format!("{order} of database {database} in store {store}"));
        }
        text += &format!("\n{}", row("BYTES", "FILE"));
        text.extend(self.files.iter().map(|file| row(&file.size.to_string(), &file.path)));
        text
    }
}
