//! Builds a package from its source, and has the steps that a push shares with that. IO: files, Git.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use bko_base::fault::Faults;
use bko_delivery_core::api::Mode;
use bko_delivery_core::manifest::{self, Contents, Metadata, Report};
use bko_delivery_core::package::layer::Packed;
use bko_delivery_core::package::{self, Image, Sealed, Stamp};
use bko_registry::{Reference, Repository};
use jiff::Timestamp;
use serde::Serialize;

use super::{Code, Failure, Notice, Notify, usage};
use crate::package::layout::{self, Layout};
use crate::package::source::{IGNORE, Source, git_ignored};

/// What enters a package beside its files.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Instead of the version in `dk.yaml`.
    pub package_version: Option<String>,
    /// Instead of the image in `dk.yaml`.
    pub image: Option<String>,
    /// Record the commit and its time, as Git has them for HEAD.
    pub git_stamp: bool,
    /// Record this commit.
    pub revision: Option<String>,
    /// Record this time, in seconds since 1970.
    pub source_date_epoch: Option<u32>,
    /// Use only the media types of an image.
    pub standard_types: bool,
}

/// A source without faults, and what the options add to it.
pub(super) struct Draft {
    /// The image with its variables filled in.
    pub(super) image: Option<Reference>,
    source: Source,
    contents: Contents,
    stamp: Stamp,
    standard_types: bool,
}

/// A package in a layout.
#[derive(Debug, Serialize)]
pub struct Built {
    name: String,
    version: String,
    /// The package's digest.
    pub digest: String,
    image: Option<String>,
}

/// Builds the source in `folder` into an OCI layout in `out`. `registry` is what `${REGISTRY}` stands for.
pub fn build(
    folder: &Path,
    out: &Path,
    registry: Option<&str>,
    options: &Options,
    notify: Notify<'_>,
) -> Result<Built, Failure> {
    registry.map_or(Ok(()), check_registry)?;
    let draft = options.draft(folder, registry, notify)?;
    let replaced = layout::replaced(out).map_err(|error| usage(error).hint("choose another --layout"))?;
    let image = draft.image.as_ref().map(ToString::to_string);
    let sealed = draft.seal(image.as_deref(), &draft.pack(out)?)?;
    let layout = Layout::create(out, sealed, &package::tag(draft.version()))?;
    for stale in replaced.iter().filter(|path| !layout.paths().contains(path)) {
        // A blob that stays only takes room.
        let _ = std::fs::remove_file(stale);
    }
    let pinned = image.as_deref().and_then(Image::parse).map(|image| image.pinned());
    if let (Some(image), None) = (image, &pinned) {
        notify(Notice::Warning(format!("image {image} is not pinned; `pkg push` pins it, which changes the digest")));
    }
    let (name, version) = (draft.metadata().name.clone(), draft.version().to_owned());
    Ok(Built { name, version, digest: layout.envelope.digest, image: pinned })
}

/// Warns of what lint has found, and fails with its faults.
pub fn accept(found: &Report, notify: Notify<'_>) -> Result<(), Failure> {
    found.warnings.iter().for_each(|warning| notify(Notice::Warning(warning.to_string())));
    if found.faults.is_empty() { Ok(()) } else { Err(usage(Faults(found.faults.clone()))) }
}

impl Options {
    /// Whether an option is given that only a source folder can follow.
    pub(super) fn is_set(&self) -> bool {
        self.package_version.is_some()
            || self.image.is_some()
            || self.revision.is_some()
            || self.git_stamp
            || self.standard_types
    }

    pub(super) fn draft(&self, folder: &Path, registry: Option<&str>, notify: Notify<'_>) -> Result<Draft, Failure> {
        let mut source = Source::read(folder);
        accept(&source.report, notify)?;
        let manifest::Linted { mut contents, image } = std::mem::take(&mut source.report.linted);
        if self.image.is_some() && contents.transform.spec.mode == Some(Mode::Semantic) {
            return Err(usage("--image has no effect: a semantic package runs no image"));
        }
        if self.package_version.is_some() {
            contents.transform.metadata.version.clone_from(&self.package_version);
        }
        let stamp = self.stamp(folder, &source).map_err(|error| Failure::new(Code::Usage, error))?;
        refuse_ignored(folder, &source)?;
        let mut draft = Draft { image: None, source, contents, stamp, standard_types: self.standard_types };
        if let Some(template) = self.image.as_ref().or(image.as_ref()) {
            let filled = manifest::image::fill(template, draft.version(), registry);
            let parsed = filled.and_then(|text| text.parse::<Reference>().map_err(|error| error.to_string()));
            draft.image =
                Some(parsed.map_err(|message| usage(format!("cannot determine the image's name: {message}")))?);
        }
        Ok(draft)
    }

    fn stamp(&self, folder: &Path, source: &Source) -> anyhow::Result<Stamp> {
        let (mut revision, mut seconds) = (self.revision.clone(), 0);
        if self.git_stamp {
            let changed = git(folder, &["status", "--porcelain", "--untracked-files=normal", "."])?;
            ensure!(changed.is_empty(), "--git-stamp needs a clean folder; commit or remove these changes:\n{changed}");
            ensure_tracked(folder, source)?;
            for path in source.imported() {
                let changed =
                    git(folder, &["--literal-pathspecs", "status", "--porcelain", "-uall", "--ignored", "--", path])?;
                ensure!(changed.is_empty(), "--git-stamp packs only committed files; commit the data set {path}");
            }
            revision = Some(git(folder, &["rev-parse", "HEAD"])?);
            seconds = git(folder, &["log", "-1", "--no-show-signature", "--format=%ct"])?.parse()?;
        }
        Ok(Stamp { time: Timestamp::from_second(self.source_date_epoch.unwrap_or(seconds).into())?, revision })
    }
}

impl Draft {
    pub(super) fn metadata(&self) -> &Metadata {
        &self.contents.transform.metadata
    }

    pub(super) fn version(&self) -> &str {
        self.metadata().version.as_deref().unwrap_or_default()
    }

    pub(super) fn lacks_image(&self) -> bool {
        self.image.is_none() && self.contents.transform.spec.mode != Some(Mode::Semantic)
    }

    pub(super) fn pack(&self, folder: &Path) -> anyhow::Result<[Packed; 2]> {
        layout::prepare(folder)?;
        self.source.pack(&self.stamp, folder)
    }

    pub(super) fn seal(&self, image: Option<&str>, layers: &[Packed; 2]) -> Result<Sealed, Failure> {
        package::seal(&self.contents, image, &self.stamp, layers)
            .and_then(|sealed| if self.standard_types { sealed.with_standard_types() } else { Ok(sealed) })
            .map_err(|error| usage(error).hint("list the files that the package does not need in .dkignore"))
    }
}

/// A name without a host would mean an account on Docker Hub, which anybody may own.
pub(crate) fn check_registry(registry: &str) -> Result<(), Failure> {
    Repository::under(registry, "any").map(drop).map_err(|_| {
        usage("--registry or DK_REGISTRY: expected HOST[/PREFIX] in lower case, without scheme or credentials")
            .hint("a host has a dot or a port, as in registry:5000 or docker.io/ACCOUNT")
    })
}

/// `git status` is silent on what Git ignores, and a package may hold that all the same.
fn ensure_tracked(folder: &Path, source: &Source) -> anyhow::Result<()> {
    let listed = git(folder, &["ls-files", "-z", "--recurse-submodules"])?;
    let tracked: BTreeSet<&str> = listed.split('\0').collect();
    let strays: Vec<&str> = source.packed().filter(|path| !tracked.contains(path)).take(10).collect();
    ensure!(
        strays.is_empty(),
        "--git-stamp packs only what Git tracks; commit these files, or list them in {IGNORE}:\n{}",
        strays.join("\n")
    );
    Ok(())
}

/// What Git ignores may be a secret, but also build output that the package needs, so the author must say which.
fn refuse_ignored(folder: &Path, source: &Source) -> Result<(), Failure> {
    const NAMED: usize = 10;
    let ignored = git_ignored(folder, source.packed_by_default());
    if ignored.is_empty() {
        return Ok(());
    }
    let names = ignored.iter().take(NAMED).map(|path| format!("{path:?}")).collect::<Vec<_>>().join(", ");
    let more = if ignored.len() > NAMED { format!(" and {} more", ignored.len() - NAMED) } else { String::new() };
    let hint = format!(
        "in {IGNORE}, write PATH to leave a file or folder out, or !PATH to publish it; !* publishes every file of a \
         generated package"
    );
    Err(usage(format!("the package would publish files that Git ignores: {names}{more}")).hint(hint))
}

fn git(folder: &Path, arguments: &[&str]) -> anyhow::Result<String> {
    let output = Command::new("git").current_dir(folder).args(arguments).output().context("cannot run git")?;
    ensure!(output.status.success(), "--git-stamp: {}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
}
