//! Which sources are static sites, and how they are built. Pure: the caller reads the files.

mod frameworks;
mod packages;
mod server;
#[cfg(test)]
mod tests;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

pub use self::packages::Install;
use crate::api::{App, AppSpec, Build, BuildPhase, BuildSettings, StaticSite, Strategy};

/// On a Build, or on the App of a preview: `strategy: auto` detects no static site.
const PREFERS_BUILDPACKS: &str = "shpyrd.io/prefers-buildpacks";
const LONGEST_COMMAND: usize = 4096;
const LONGEST_PATH: usize = 255;
/// Switches off a command or a fallback page that would be detected.
const NONE: &str = "none";
const INDEX: &str = "index.html";
const PUBLIC_INDEX: &str = "public/index.html";
const MANIFEST: &str = "package.json";
/// Where a site is that needs no build.
const PLAIN_FOLDERS: [&str; 2] = ["public", "."];
/// Where an unknown tool may have put one.
const USUAL_FOLDERS: [&str; 6] = ["dist", "build", "out", "_site", "public", "."];

/// The files of a build's context.
pub struct Files<'a> {
    /// The app's own folder in the context; empty for its top.
    pub app: &'a str,
    /// The names in that folder.
    pub names: &'a [String],
    /// Returns the start of a file, by its path in the context. Its text is empty if it cannot be read.
    pub load: &'a dyn Fn(&str) -> Option<String>,
}

impl Files<'_> {
    /// A file in the app's own folder.
    fn own(&self, name: &str) -> Option<String> {
        (self.load)(&join(self.app, name))
    }

    fn has(&self, name: &str) -> bool {
        self.own(name).is_some()
    }

    /// The `package.json` of a folder; null if it is missing or broken, which the package manager reports.
    fn package(&self, folder: &str) -> Value {
        let text = (self.load)(&join(folder, MANIFEST)).unwrap_or_default();
        serde_json::from_str(text.trim_start_matches('\u{feff}')).unwrap_or_default()
    }
}

/// How a site is built and served. Commands and folders start from the app's own folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Site {
    /// The name of the framework, if it is a known one.
    pub framework: Option<&'static str>,
    /// How its dependencies are installed, if it is built and has a `package.json`.
    pub install: Option<Install>,
    /// The shell command that builds it.
    pub command: Option<String>,
    /// What is served.
    pub output: Output,
    /// The page for paths without a file.
    pub fallback: Option<String>,
}

/// The folder that is served. Its path is safe in a shell without quotes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// That of `build.static.folder`.
    Named(String),
    /// The first of these shell patterns that has an `index.html` or the fallback page after the build.
    FirstOf(Vec<String>),
}

/// Whether the settings say that the source is a static site, whatever files it has.
pub fn is_chosen(settings: &BuildSettings) -> bool {
    match settings.strategy.unwrap_or_default() {
        Strategy::Auto => settings.r#static.is_some() && settings.dockerfile.is_none(),
        strategy => strategy == Strategy::Static,
    }
}

/// Whether `strategy: auto` takes a source without a Dockerfile for a static site. In doubt it does not, since a
/// server that is taken for one would stop working, and its code could be published.
pub fn is_detected(settings: &BuildSettings, files: &Files<'_>) -> bool {
    let asks_for_buildpacks = settings.builder.is_some()
        || !settings.buildpacks.is_empty()
        || settings.env.iter().any(|variable| variable.name.starts_with("BP_"));
    let package = files.package(files.app);
    let is_site = frameworks::find(&package).is_some() || files.has(INDEX) || files.has(PUBLIC_INDEX);
    is_site && !asks_for_buildpacks && !server::is_server(files, &package)
}

/// Whether a process type runs its own command in the app's image. That of a static site has nothing to run it with.
pub fn runs_commands(spec: &AppSpec) -> bool {
    spec.processes.values().any(|it| !it.has_own_image() && (!it.command.is_empty() || !it.args.is_empty()))
}

/// Whether buildpacks have made the last image of these builds. Their files do not show all that such an app may rely
/// on, such as config vars that a development server reads.
pub(crate) fn used_buildpacks<'a>(builds: impl IntoIterator<Item = &'a Build>) -> bool {
    let succeeded = builds.into_iter().filter(|build| build.phase() == BuildPhase::Succeeded);
    let last = succeeded.max_by_key(|build| build.spec.number);
    last.and_then(|last| last.status.as_ref()?.strategy) == Some(Strategy::Buildpacks)
}

/// Whether the next Build of an App is to be marked.
pub(crate) fn needs_mark(app: &App, earlier: &[&Build]) -> bool {
    is_marked(&app.metadata) || runs_commands(&app.spec) || used_buildpacks(earlier.iter().copied())
}

/// Says whether no site is to be detected in a Build, or in any Build of an App.
pub(crate) fn mark(metadata: &mut ObjectMeta, prefers_buildpacks: bool) {
    if prefers_buildpacks {
        metadata.annotations.get_or_insert_default().insert(PREFERS_BUILDPACKS.into(), "true".into());
    } else if let Some(all) = &mut metadata.annotations {
        all.remove(PREFERS_BUILDPACKS);
    }
}

pub(crate) fn is_marked(metadata: &ObjectMeta) -> bool {
    metadata.annotations.as_ref().is_some_and(|all| all.contains_key(PREFERS_BUILDPACKS))
}

/// Completes `build.static` with what the files say.
///
/// # Errors
/// The first fault of those settings.
pub fn plan(settings: &BuildSettings, files: &Files<'_>) -> Result<Site, String> {
    let given = settings.r#static.clone().unwrap_or_default();
    check(&given)?;
    if !files.app.is_empty() && !is_path(files.app) {
        return Err("the folder of a static site in build.context may only have letters, digits and . _ - @ + /".into());
    }
    let package = files.package(files.app);
    let framework = frameworks::find(&package);
    let install = files.has(MANIFEST).then(|| Install::of(files));
    let detected = install.as_ref().and_then(|install| {
        let script = ["build", "docs:build"].into_iter().find(|name| package["scripts"][name].is_string());
        let script = script.map(|name| format!("{} run {name}", install.manager));
        script.or_else(|| framework.map(|framework| framework.command.to_owned()))
    });
    let command = given.command.or(detected).filter(|command| command != NONE);
    let output = match (given.folder, framework) {
        (Some(folder), _) => Output::Named(folder),
        (None, _) if command.is_none() => Output::FirstOf(PLAIN_FOLDERS.map(str::to_owned).into()),
        (None, Some(framework)) => Output::FirstOf(framework.folders(files)),
        (None, None) => Output::FirstOf(USUAL_FOLDERS.map(str::to_owned).into()),
    };
    let fallback = given.fallback.or_else(|| frameworks::fallback(framework, files, &package));
    Ok(Site {
        framework: framework.map(|framework| framework.name),
        install: install.filter(|_| command.is_some()),
        command,
        output,
        fallback: fallback.filter(|page| page != NONE),
    })
}

/// Checks `build.static`.
///
/// # Errors
/// The first fault, which begins with its key.
pub fn check(site: &StaticSite) -> Result<(), String> {
    if site.command.as_ref().is_some_and(|it| it.trim().is_empty() || it.len() > LONGEST_COMMAND || it.contains('\0')) {
        return Err("build.static.command: expected a shell command of at most 4 KiB, or none".into());
    }
    let form = "of at most 255 letters, digits and . _ - @ + /, without .. and without a leading /";
    if site.folder.as_deref().is_some_and(|path| !is_path(path)) {
        return Err(format!("build.static.folder: expected a path {form}"));
    }
    if site.fallback.as_deref().is_some_and(|path| !is_path(path)) {
        return Err(format!("build.static.fallback: expected none, or a path {form}"));
    }
    Ok(())
}

/// Whether a path stays inside its folder, and is plain text to Dockerfiles, shells and nginx.
fn is_path(path: &str) -> bool {
    (1..=LONGEST_PATH).contains(&path.len())
        && path.chars().all(|c| c.is_ascii_alphanumeric() || "._-@+/".contains(c))
        && !path.starts_with('/')
        && !path.split('/').any(|part| part == "..")
}

fn join(folder: &str, name: &str) -> String {
    if folder.is_empty() { name.to_owned() } else { format!("{folder}/{name}") }
}

fn depends_on(package: &Value, name: &str) -> bool {
    ["dependencies", "devDependencies"].iter().any(|section| package[section].get(name).is_some())
}
