//! What a builder has to do: one image, or the targets of a bake. Pure.

use std::ffi::OsString;
use std::path::PathBuf;

use super::{Bake, Flag};

/// What the builder has to do.
#[derive(Clone, Debug)]
pub enum Job {
    /// One image.
    Build(Spec),
    /// The targets of a bake or Compose file.
    Bake(Bake),
}

impl Job {
    /// The builder's progress mode, if one was given.
    pub fn progress(&self) -> Option<&str> {
        match self {
            Self::Build(spec) => spec.progress.as_deref(),
            Self::Bake(bake) => bake.progress.as_deref(),
        }
    }

    /// Where the builder writes what was built.
    pub fn metadata_file(&mut self) -> &mut Option<PathBuf> {
        match self {
            Self::Build(spec) => &mut spec.metadata_file,
            Self::Bake(bake) => &mut bake.metadata_file,
        }
    }

    /// The platforms that it is built for; none means those of its daemons.
    pub fn platforms(&self) -> &[String] {
        match self {
            Self::Build(spec) => &spec.platforms,
            Self::Bake(bake) => &bake.platforms,
        }
    }

    /// Whether it is handed to Docker.
    pub(super) fn loads(&self) -> bool {
        match self {
            Self::Build(spec) => spec.load,
            Self::Bake(bake) => bake.load,
        }
    }
}

/// What to build, and what to do with it: what both builders understand.
#[derive(Clone, Debug, Default)]
pub struct Spec {
    /// Folder, or the URL of a repository or an archive.
    pub context: String,
    /// Dockerfile, within or beside the context.
    pub file: Option<PathBuf>,
    /// Its target.
    pub target: String,
    /// Names of the image.
    pub tags: Vec<String>,
    /// Whether to push the image.
    pub push: bool,
    /// Whether to hand the image to Docker.
    pub load: bool,
    /// Other exports, as the builders take them.
    pub outputs: Vec<String>,
    /// `NAME=VALUE`, or `NAME` for the variable's own value.
    pub build_args: Vec<String>,
    /// `NAME=VALUE`.
    pub labels: Vec<String>,
    /// `id=NAME,src=FILE` and the like; never a value.
    pub secrets: Vec<String>,
    /// `default`, or `id=socket`.
    pub ssh: Vec<String>,
    /// `mode=max`, `false`.
    pub provenance: Option<String>,
    /// `true`, or a generator.
    pub sbom: Option<String>,
    /// `type=registry,ref=…`.
    pub cache_from: Vec<String>,
    /// Same syntax as `cache_from`.
    pub cache_to: Vec<String>,
    /// Where to write what was built, as JSON.
    pub metadata_file: Option<PathBuf>,
    /// `auto`, `plain`, `tty`, `rawjson`, `quiet`.
    pub progress: Option<String>,
    /// Repeats every step.
    pub no_cache: bool,
    /// Further arguments of the builder, untouched.
    pub extra: Vec<OsString>,
    /// Such as `linux/arm64`; none means those of the daemons.
    pub platforms: Vec<String>,
    /// Where to write the image's ID.
    pub iid_file: Option<PathBuf>,
    /// Other flags of `docker build`.
    pub flags: Vec<Flag>,
    /// A stage that shares its project with others, and so has a cold cache of its own.
    pub cache_part: Option<String>,
}
