//! The package manager of a site, and what it needs to install the dependencies. Pure.

use serde_json::Value;

use super::{Files, join};

/// Each lock file with its package manager. Of several, the first counts.
const LOCKS: [(&str, &str); 6] = [
    ("pnpm-lock.yaml", "pnpm"),
    ("yarn.lock", "yarn"),
    ("package-lock.json", "npm"),
    ("npm-shrinkwrap.json", "npm"),
    ("bun.lock", "bun"),
    ("bun.lockb", "bun"),
];
const PNPM_WORKSPACE: &str = "pnpm-workspace.yaml";
const SETTINGS: [&str; 6] = ["package.json", ".npmrc", ".yarnrc", ".yarnrc.yml", PNPM_WORKSPACE, "bunfig.toml"];
/// In those files, these words refer to other files of the source.
const REFERENCES: &str = "\"workspaces\" packages: file: link: portal: \"./ \"../ patch yarnPath yarn-path plugins: \
    offline-mirror cafile \"preinstall\" \"install\" \"postinstall\" \"prepare\" \"prepublish\"";

/// How dependencies are installed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Install {
    /// The program that runs scripts.
    pub manager: &'static str,
    /// Where the command runs, seen from the context: the app's folder, or the root of its workspace.
    pub folder: String,
    /// The shell command. It keeps downloads in `/cache`.
    pub command: String,
    /// The only files of that folder that it needs, so that no other change repeats it. None if it needs the source.
    pub inputs: Option<Vec<&'static str>>,
}

impl Install {
    pub(super) fn of(files: &Files<'_>) -> Self {
        let folder = root(files);
        let load = |name: &str| (files.load)(&join(folder, name));
        let package = files.package(folder);
        let pinned = package["packageManager"].as_str().and_then(|pinned| pinned.split_once('@'));
        let named =
            LOCKS.into_iter().map(|(_, manager)| manager).find(|it| pinned.is_some_and(|(name, _)| name == *it));
        let lock = LOCKS.into_iter().find(|(lock, of)| named.is_none_or(|named| named == *of) && load(lock).is_some());
        let manager = named.or(lock.map(|(_, manager)| manager)).unwrap_or("npm");
        let version = named.and(pinned).map(|(_, version)| version);
        let command = command(manager, version, lock.and_then(|(name, _)| load(name)).as_deref());

        let refers = |text: String| REFERENCES.split(' ').any(|word| text.contains(word));
        let needs_source = SETTINGS.into_iter().filter_map(load).any(refers) || load(".pnpmfile.cjs").is_some();
        let present = SETTINGS.into_iter().filter(|name| load(name).is_some());
        let inputs = (!needs_source).then(|| present.chain(lock.map(|(name, _)| name)).collect());
        Self { manager, folder: folder.to_owned(), command, inputs }
    }
}

/// The nearest folder above the app's that declares a workspace, unless the app has a lock file of its own.
fn root<'a>(files: &Files<'a>) -> &'a str {
    let app = files.app;
    if LOCKS.iter().any(|(lock, _)| files.has(lock)) {
        return app;
    }
    let is_workspace = |folder: &&str| {
        files.package(folder)["workspaces"] != Value::Null || (files.load)(&join(folder, PNPM_WORKSPACE)).is_some()
    };
    let parent = |path: &&'a str| {
        let path: &'a str = path;
        (!path.is_empty()).then(|| path.rsplit_once('/').map_or("", |(parent, _)| parent))
    };
    std::iter::successors(Some(app), parent).find(is_workspace).unwrap_or(app)
}

/// `version` is that of `packageManager`, which Corepack reads itself. Otherwise the lock file's format chooses one.
fn command(manager: &str, version: Option<&str>, lock: Option<&str>) -> String {
    let corepack = |default: &str| match version {
        Some(_) => "corepack enable".to_owned(),
        None => format!("corepack enable && corepack install --global {manager}@{default}"),
    };
    let frozen = |flag: &'static str| if lock.is_some() { flag } else { "" };
    let lock_has = |text: &str| lock.is_some_and(|lock| lock.contains(text));
    match manager {
        "pnpm" => {
            let formats = [("lockfileVersion: 5", "7"), ("lockfileVersion: '6", "8")];
            let major = formats.into_iter().find(|(format, _)| lock_has(format)).map_or("10", |(_, major)| major);
            format!("{} && pnpm install --store-dir /cache/pnpm{}", corepack(major), frozen(" --frozen-lockfile"))
        }
        // Later versions of Yarn run the build from their cache, so it has to stay in the layer.
        "yarn" if version.map_or(lock_has("__metadata:"), |version| !version.starts_with("1.")) => {
            format!("{} && yarn install{}", corepack("4"), frozen(" --immutable"))
        }
        "yarn" => {
            format!("{} && yarn install --cache-folder /cache/yarn{}", corepack("1"), frozen(" --frozen-lockfile"))
        }
        "bun" => format!("npm install --global bun && bun install{}", frozen(" --frozen-lockfile")),
        _ => {
            let verb = if lock.is_some() { "ci" } else { "install" };
            format!("npm {verb} --include=dev --no-audit --no-fund --cache /cache/npm")
        }
    }
}
