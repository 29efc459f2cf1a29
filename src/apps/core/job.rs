//! What the controller tells the Job of a build, and what the Job answers. Pure.
//!
//! The Job runs `bko-install app-agent build` in an image that has `buildctl`. It runs no code of the project.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::api::{BuildFailure, BuildPhase, BuildSettings, Declared, ProcessBuilds, Source, Step, Strategy};
use crate::config::StaticImages;
use crate::settings_file::source::SourceFile;

/// The container that builds.
pub const CONTAINER: &str = "build";
/// The variable that holds the [`Order`] as JSON.
pub const ORDER: &str = "BKO_BUILD";
/// An empty folder, the only one that can be written. `app-agent install` has put the executable into its `bin`.
pub const WORK: &str = "/work";
/// The projected token for the farm.
pub const TOKEN: &str = "/run/bko/identity/token";
/// The Secret [`crate::project::PUSH_SECRET`]: `.dockerconfigjson`, `ca.pem`, and `token` for the source store.
pub const CREDENTIALS: &str = "/run/bko/push";
/// One file for each config var of `build.secrets`, if there is any.
pub const SECRETS: &str = "/run/bko/secrets";
/// The file `token` and perhaps `username`, if a Git source has credentials.
pub const GIT: &str = "/run/bko/git";
/// Whose password that token is, if the Secret names nobody.
pub const GIT_USER: &str = "x-access-token";
/// The file `.dockerconfigjson`, if the App names a pull secret.
pub const PULL: &str = "/run/bko/pull";
/// The script that starts the server in the image of a static site.
pub const STATIC_START: &str = "/etc/nginx/start.sh";
/// The kubelet keeps so many bytes of a termination message in a pod with two containers.
pub const LONGEST_REPORT: usize = 4096;
/// How long the source store holds the call of a pod that stands by for its [`Order`].
pub const LONGEST_POLL: Duration = Duration::from_secs(25);

/// The names under which Dockerfiles and buildpacks look for the commit.
pub const COMMIT: [&str; 3] = ["REVISION", "SOURCE_VERSION", "SOURCE_COMMIT"];

/// What to build.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Order {
    /// The App.
    #[serde(default)]
    pub app: String,
    /// The build's number in that App.
    #[serde(default)]
    pub number: u32,
    /// Who or what has started the build, for the farm's history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_by: Option<String>,
    /// The source. An archive's `url` is always set.
    pub source: Source,
    /// The commit of a Git source, or the `ref` of an archive.
    pub revision: Option<String>,
    /// How. `arch` is resolved.
    pub settings: BuildSettings,
    /// The images of the process types that have their own build.
    #[serde(default)]
    pub processes: ProcessBuilds,
    /// The digests of such images of earlier builds, by the hash of their inputs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub reusable: BTreeMap<String, String>,
    /// How many images may be built at once. 0 counts as 1.
    #[serde(default)]
    pub parallel: usize,
    /// The installation's builder for buildpacks.
    pub default_builder: Option<String>,
    /// The installation's images for static sites.
    #[serde(default)]
    pub static_images: StaticImages,
    /// Whether the app may rely on buildpacks. Then `strategy: auto` detects no static site in its main image.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub prefers_buildpacks: bool,
    /// The name to push, with a tag.
    pub image: String,
    /// The farm's routing API.
    pub farm_url: String,
    /// The repository that the farm gives this Job's identity.
    pub repo: String,
    /// What has become of the `shpyrd.yaml` in the source so far.
    #[serde(default)]
    pub file_use: FileUse,
    /// The folder with the `shpyrd.yaml` whose settings the App is to take, if it is to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settings_folder: Option<String>,
    /// Whether every step runs again, on freshly pulled base images.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_cache: bool,
}

/// What has become of the `shpyrd.yaml` in a source before its build.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum FileUse {
    /// Nobody has read it.
    #[default]
    Unread,
    /// The deploy has brought the settings from a file.
    Applied,
    /// The source is that of the live release, whose image a restore makes again. The file must not hinder that.
    Released,
}

/// The `basis` of a build that a restore has asked for. It answers no request.
pub const RESTORED: &str = "restored";

impl Order {
    /// The build arguments, or the environment of buildpacks: `build.env`, and the commit under the names that it
    /// leaves free. BuildKit's cache sees an argument only from the `ARG` that declares it.
    pub fn variables(&self) -> impl Iterator<Item = (&str, &str)> {
        let (env, secrets) = (&self.settings.env, &self.settings.secrets);
        let is_free = move |name: &&str| env.iter().map(|it| &it.name).chain(secrets).all(|taken| taken != name);
        let revision = self.revision.as_deref().filter(|revision| !revision.is_empty());
        let commit = COMMIT.into_iter().filter(is_free).filter_map(move |name| Some((name, revision?)));
        env.iter().map(|it| (it.name.as_str(), it.value.as_str())).chain(commit)
    }
}

/// What came of it: the container's termination message, as JSON. It has digests or a failure.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Report {
    /// Of the app's image, if that was pushed.
    pub digest: Option<String>,
    /// One for each image of [`Order::processes`], in that order. They are only in the printed report.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub images: Vec<ImageReport>,
    /// Why none was.
    pub failure: Option<BuildFailure>,
    /// What was used.
    pub strategy: Option<Strategy>,
    /// The commit that was built, if the source has Git's history.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commit: Option<crate::api::Commit>,
    /// The Procfile: process types and their shell commands.
    pub procfile: BTreeMap<String, String>,
    /// How the source closes the app, if it does.
    pub declared: Option<Declared>,
    /// Whether the Job has read the settings of the source. If they ask for another build, it has built nothing.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_file: bool,
    /// Those settings. A termination message has no room for them, so they are only in the printed report.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<SourceFile>,
    /// The steps that fit.
    pub steps: Vec<Step>,
    /// How many there were.
    pub total_steps: u32,
    /// How many came from the cache.
    pub cached_steps: u32,
}

/// What came of the image of process types.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(default)]
pub struct ImageReport {
    /// Its digest.
    pub digest: String,
    /// What was used.
    pub strategy: Option<Strategy>,
    /// A keyed hash of the files and settings that it is built from.
    pub inputs: String,
    /// Whether an earlier build has made it of the same inputs.
    pub reused: bool,
    /// The Procfile in its context, if buildpacks have built it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub procfile: BTreeMap<String, String>,
}

/// What the app's own image is called beside those of its processes. No process type can have this name.
pub const APP_IMAGE: &str = "(app)";

/// What each line about one of several images begins with, after its [`prefix`].
pub fn image_mark(image: &str) -> String {
    format!("[{image}] ")
}

/// The image that a line without its [`prefix`] is about, if it names one, and the rest of the line.
pub fn split_image(text: &str) -> (Option<&str>, &str) {
    let marked = text.strip_prefix('[').and_then(|rest| rest.split_once("] "));
    let marked = marked.filter(|(image, _)| *image == APP_IMAGE || crate::validate::process_type(image).is_ok());
    marked.map_or((None, text), |(image, rest)| (Some(image), rest))
}

const PREFIXES: [(BuildPhase, &str); 3] =
    [(BuildPhase::Fetching, "fetch | "), (BuildPhase::Building, "build | "), (BuildPhase::Pushing, "push  | ")];

/// What every line of the Job's log begins with in a phase.
pub fn prefix(phase: BuildPhase) -> &'static str {
    PREFIXES.iter().find(|(of, _)| *of == phase).map_or("", |(_, prefix)| prefix)
}

/// Whether the project has asked for what a log calls so, and not BuildKit itself.
pub fn is_step(name: &str) -> bool {
    let own = [
        "[internal]",
        "[context ",
        "exporting to ",
        "exporting cache",
        "importing cache",
        "resolve image config",
        "docker-image://",
    ];
    !own.iter().any(|start| name.starts_with(start))
}

/// The phase in which the last line of a log was written.
pub fn phase(log: &str) -> Option<BuildPhase> {
    let line = log.lines().next_back()?;
    PREFIXES.iter().find(|(_, prefix)| line.starts_with(prefix.trim_end())).map(|(phase, _)| *phase)
}

/// What the line of the log that follows a successful push begins with, after its [`prefix`].
pub const IMAGE_PUSHED: &str = "pushed the image; ";
/// What the last line of a build that has succeeded begins with. Its [`Report`] follows, about a second before the
/// kubelet tells of it. No step can print such a line, since all others begin with a [`prefix`].
pub const REPORT: &str = "report | ";
/// The kubelet counts the pieces of a long line as lines. A report with settings and the most images has 14 of 8 KiB.
pub const REPORT_PIECES: i64 = 16;

/// The report with which a log ends, if it does.
pub fn printed_report(log: &str) -> Option<Report> {
    serde_json::from_str(log.lines().next_back()?.strip_prefix(REPORT)?).ok()
}
