//! The spec of an `App`. The schema has no defaults: the controller resolves them into a Release.

use std::collections::{BTreeMap, BTreeSet};

use kube_derive::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    AppStatus, Compatibility, ConfigVar, Connection, DURATION, EdgeSettings, HostCertificate, Process,
    RehearsalSettings, UpdateSettings, VolumeRequest, is_default,
};

/// What a project is built from, and how it runs.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[kube(group = "shpyrd.io", version = "v1alpha1", derive = "PartialEq", derive = "Default")]
#[kube(kind = "App", namespaced, status = "AppStatus")]
#[serde(rename_all = "camelCase")]
#[kube(printcolumn = r#"{"name":"Phase","type":"string","jsonPath":".status.phase"}"#)]
#[kube(printcolumn = r#"{"name":"Live","type":"integer","jsonPath":".status.liveRelease"}"#)]
#[kube(printcolumn = r#"{"name":"Latest","type":"integer","jsonPath":".status.latestRelease"}"#)]
#[kube(printcolumn = r#"{"name":"URL","type":"string","jsonPath":".status.url"}"#)]
#[kube(printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#)]
pub struct AppSpec {
    /// Names the project's images and cache, together with its namespace. Default: the App's UID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// What is built.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<Source>,
    /// The repository at a forge that it is connected to, as `app connect` sets it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connection: Option<Connection>,
    /// An image to run instead. It is pinned when it is deployed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// A Secret of type `kubernetes.io/dockerconfigjson` for that image, and for base images.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image_pull_secret: Option<String>,
    /// How the source is built. A change builds it again.
    #[serde(default, skip_serializing_if = "is_default")]
    pub build: BuildSettings,
    /// Settings by process type. `release` runs once before each rollout.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub processes: BTreeMap<String, Process>,
    /// Variables that are not secret. Config vars win over them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub env: Vec<Variable>,
    /// The config vars that the app needs, by name. Their values are not here.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub config: BTreeMap<String, ConfigVar>,
    /// The platform whose environment variables and request headers the app expects.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compatibility: Option<Compatibility>,
    /// Which of the installation's variables the app gets.
    #[serde(default, skip_serializing_if = "is_default")]
    pub globals: Globals,
    /// How long a rollout may take, and what its failure does. A change counts from the next release.
    #[serde(default, skip_serializing_if = "is_default")]
    pub rollout: Rollout,
    /// When a release is tried on copies of its databases first. A change makes no release.
    #[serde(default, skip_serializing_if = "is_default")]
    pub rehearsal: RehearsalSettings,
    /// When images are updated to the digests that their tags name then. A change makes no release.
    #[serde(default, skip_serializing_if = "is_default")]
    pub updates: UpdateSettings,
    /// Further host names of `web`, beside `NAME.DOMAIN`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub domains: Vec<String>,
    /// Certificates of those hosts that differ from the installation's.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tls: Vec<HostCertificate>,
    /// What the platform's edge does for the app. A change makes no release.
    #[serde(default, skip_serializing_if = "is_default")]
    pub edge: EdgeSettings,
    /// Projects whose pods may connect to this one's. A change applies at once.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allow: Vec<String>,
    /// Whether `web` gets a route. Default: `external`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exposure: Option<Exposure>,
    /// Who may open the app. All but `public`, the default, need the platform's edge.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub access: Option<Access>,
    /// Add-ons whose variables the app gets. They win over config vars.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bindings: Vec<Binding>,
    /// Volumes that are made when a process mounts them. One that exists stays as it is.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub volumes: BTreeMap<String, VolumeRequest>,
    /// Previews of pull requests. They need `connection`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub review: Option<Review>,
    /// Whether the edge answers every request with a maintenance page.
    #[serde(default, skip_serializing_if = "is_default")]
    pub maintenance: bool,
    /// In the settings of a deploy: the protections that they switch off by name, such as `rehearsal.enabled`. The
    /// other fields cannot tell `false` from a key that is left out. An App does not store this.
    #[serde(skip)]
    pub switched_off: BTreeSet<&'static str>,
}

/// An archive or a Git repository.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Source {
    /// A Git repository.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub git: Option<Git>,
    /// An archive, as `app deploy` uploads it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub blob: Option<Blob>,
    /// The folder to build.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sub_path: Option<String>,
    /// The app's own folder inside of that one, with its Procfile and Dockerfile. Default: the same folder.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app_path: Option<String>,
}

/// A Git repository.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Git {
    /// Its `https` or `http` URL, without credentials.
    pub url: String,
    /// A branch, a tag or a whole commit hash. Default: `HEAD`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<String>,
    /// A Secret whose key `token` opens it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credentials_secret: Option<String>,
}

/// A tar archive, compressed with gzip.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Blob {
    /// Its SHA-256 in hex.
    #[schemars(pattern("^[0-9a-f]{64}$"))]
    pub sha256: String,
    /// Where it is fetched. Default: the installation's source store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The revision that it was made of.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub r#ref: Option<String>,
}

/// How a source is built.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BuildSettings {
    /// What turns the source into an image. Default: `auto`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub strategy: Option<Strategy>,
    /// Build arguments, or the environment of buildpacks and of a static site's build.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub env: Vec<Variable>,
    /// The builder image of buildpacks or of `strategy: static`, or the frontend's image by digest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub builder: Option<String>,
    /// The builder's buildpacks that run, in this order. Default: those of `project.toml`, else those that it detects.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub buildpacks: Vec<String>,
    /// The Dockerfile, or the frontend's plan file. Default: `Dockerfile`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dockerfile: Option<String>,
    /// The text of a Dockerfile, up to 32 KiB, which is built instead of a file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dockerfile_inline: Option<String>,
    /// The stage to build.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    /// How a static site is built and served. With `strategy: auto`, this key says that the source is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub r#static: Option<StaticSite>,
    /// Config vars that the build may mount as secrets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<String>,
    /// The architectures to build for, as one image. Default: those of the nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub arch: Vec<String>,
    /// How long a build may take. Default: `30m`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(DURATION))]
    pub timeout: Option<String>,
    /// Whether the image runs as root. Default: only if it names root, or names no user and exposes a port below 1024.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub root: Option<bool>,
}

impl BuildSettings {
    /// The limit of `dockerfileInline`, in bytes.
    pub const LONGEST_DOCKERFILE: usize = 32 << 10;
}

/// What is not set is detected.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StaticSite {
    /// The shell command that builds the site, or `none`. Default: the script `build` of `package.json`, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
    /// The folder to serve. Default: the framework's, such as `dist`, or the one with `index.html`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub folder: Option<String>,
    /// The page in that folder for paths without a file, or `none`. Default: `index.html` in a single-page app.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fallback: Option<String>,
}

/// What turns a source into an image.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Strategy {
    /// The first that applies: a Dockerfile, a frontend with its plan file, a static site, a builder.
    #[default]
    Auto,
    /// A Dockerfile.
    Dockerfile,
    /// Any BuildKit frontend.
    Frontend,
    /// Cloud Native Buildpacks.
    Buildpacks,
    /// A static site, which nginx serves.
    Static,
}

/// An environment variable.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Variable {
    /// Its name.
    pub name: String,
    /// Its value.
    #[serde(default, skip_serializing_if = "is_default")]
    pub value: String,
}

/// Which of the installation's variables an app gets.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Globals {
    /// Whether it gets none.
    #[serde(default, skip_serializing_if = "is_default")]
    pub disabled: bool,
    /// Names that it does not get.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exclude: Vec<String>,
}

/// The limits of a rollout.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Rollout {
    /// What a failed rollout does. Default: `rollback`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_failure: Option<OnFailure>,
    /// How long a rollout may take before it fails. Default: `10m`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(DURATION))]
    pub deadline: Option<String>,
    /// How long a new instance must stay ready before an old one goes. Default: the installation's, which is `7s`, and
    /// four times that before a process without a health check goes live.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(DURATION))]
    pub watch: Option<String>,
    /// Whether a release command or a new image waits for the backups that are its restore points. Default: `true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<bool>,
}

/// What a failed rollout does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum OnFailure {
    /// Every process returns to the live release.
    #[default]
    Rollback,
    /// The processes stay as they are, for a person to look at.
    Hold,
}

/// From where an app is reached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Exposure {
    /// Through the installation's routing.
    #[default]
    External,
    /// By its Service only.
    Internal,
}

/// Who may open an app.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Access {
    /// Anybody.
    #[default]
    Public,
    /// People who have signed in.
    Authenticated,
    /// Anybody; the app learns who has signed in.
    Identified,
}

impl Access {
    /// Whether it lets more people in than the other, or tells the app less about them.
    pub const fn is_more_open_than(self, other: Self) -> bool {
        matches!(
            (self, other),
            (Self::Public, Self::Identified) | (Self::Public | Self::Identified, Self::Authenticated)
        )
    }

    /// As an App spells it.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Public => "public",
            Self::Authenticated => "authenticated",
            Self::Identified => "identified",
        }
    }
}

impl std::str::FromStr for Access {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let found = [Self::Public, Self::Authenticated, Self::Identified].into_iter().find(|it| it.as_str() == text);
        found.ok_or("expected public, authenticated or identified")
    }
}

/// An add-on that an app uses.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Binding {
    /// `Postgres`, `MariaDB`, `Redis` or `ObjectBucket`.
    pub kind: String,
    /// Its name.
    pub name: String,
    /// The first word of its variables. Default: `DATABASE`, `REDIS` or `BUCKET`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// The version with which a deploy creates it, such as `"18"`. It does not change an add-on that exists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
}

/// One app for each pull request.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Review {
    /// Whether they are made.
    #[serde(default, skip_serializing_if = "is_default")]
    pub enabled: bool,
    /// How long one is kept after its last new commit or approval, from `10s` to `2160h`. Default: `120h`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl: Option<String>,
    /// How many there may be, up to the installation's `apps.previews.max`. Default: 5.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max: Option<i32>,
    /// Their variables that are not secret.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub env: Vec<Variable>,
    /// Must be empty: a preview gets no config var of its parent.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub inherit: Vec<String>,
    /// Where their add-ons come from. Only `fresh`, the default, is supported.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub addons: Option<String>,
    /// Who may open them. Default: `authenticated`. They are never more open than their parent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub access: Option<Access>,
    /// After how long without requests they sleep. Default: `30m`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sleep_after: Option<String>,
    /// The app whose scrubbed data their databases begin with, as far as an admin of that app has allowed it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_from: Option<String>,
}
