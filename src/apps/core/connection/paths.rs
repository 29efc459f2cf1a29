//! Which paths of a repository concern an app.

use crate::api::{App, ProcessBuilds};
use crate::settings_file::NAMES;
use crate::settings_file::source::{Following, app_folder, join};

/// A change whose paths have more bytes concerns every app, since matching takes time.
const LARGEST_CHANGE: usize = 256 << 10;

/// Whether some change could leave a connected app as it is.
pub(crate) fn has_paths(app: &App) -> bool {
    let builds_all = built_folders(app).iter().any(String::is_empty);
    app.spec.connection.as_ref().is_some_and(|connection| !connection.watch.is_empty() || !builds_all)
}

/// Whether a change of these paths concerns an app. One of its `shpyrd.yaml` always does.
pub fn touches(app: &App, changed: &[String]) -> bool {
    let is_small = changed.iter().map(String::len).sum::<usize>() <= LARGEST_CHANGE;
    let Some(connection) = app.spec.connection.as_ref().filter(|_| is_small && has_paths(app)) else { return true };
    let home = Following::of(app).map(|following| following.folder).or_else(|| connection.path.clone());
    let settings = NAMES.map(|name| join(home.as_deref().unwrap_or_default(), name));
    let (folders, only_leaves_out) = (built_folders(app), connection.watch.iter().all(|one| one.starts_with('!')));
    changed.iter().any(|path| {
        let own = parts(path);
        // The last pattern that fits decides.
        let mut patterns = connection.watch.iter().rev();
        let last = patterns.find(|pattern| covers(pattern.strip_prefix('!').unwrap_or(pattern), &own));
        // A submodule or a link may be a folder above the app's.
        let is_built =
            folders.iter().map(|folder| parts(folder)).any(|top| own.starts_with(&top) || top.starts_with(&own));
        last.map_or(only_leaves_out && is_built, |pattern| !pattern.starts_with('!'))
            || settings.iter().flatten().any(|file| file == path)
    })
}

/// What the builds get of the repository. An empty one stands for all of it.
fn built_folders(app: &App) -> Vec<String> {
    let (connection, source) = (app.spec.connection.as_ref(), app.spec.source.as_ref());
    let path = connection.and_then(|connection| connection.path.clone()).unwrap_or_default();
    let (context, home) = match source {
        Some(source) if source.git.as_ref().map(|git| &git.url) == connection.map(|it| &it.url) => {
            (source.sub_path.clone().unwrap_or_default(), app_folder(source))
        }
        // An archive that begins above the app does not say where.
        Some(source) if source.app_path.is_some() => (String::new(), path),
        _ => (path.clone(), path),
    };
    let builds = ProcessBuilds::of(&app.spec);
    let of_processes = builds.images.iter().map(|image| join(&home, image.context()));
    // A Dockerfile may lie outside of its context.
    let dockerfiles = builds.images.iter().filter_map(|image| {
        let context = join(&home, image.context())?;
        Some(join(&context, image.build.settings.dockerfile.as_deref()?))
    });
    of_processes.chain(dockerfiles).chain([join("", &context)]).map(Option::unwrap_or_default).collect()
}

fn parts(path: &str) -> Vec<&str> {
    path.split('/').filter(|part| !matches!(*part, "" | ".")).collect()
}

/// Whether a pattern names this path, or a folder above it.
fn covers(pattern: &str, path: &[&str]) -> bool {
    let mut wanted = parts(pattern);
    wanted.push("**");
    fits(&wanted, path, &"**", |wanted, name| {
        let [wanted, name] = [wanted, name].map(|text| Vec::from_iter(text.chars()));
        fits(&wanted, &name, &'*', |wanted, found| *wanted == '?' || wanted == found)
    })
}

/// `any` stands for any number of items. Only the last one that was met is ever widened, so no pattern takes long.
fn fits<T: PartialEq>(pattern: &[T], text: &[T], any: &T, is_alike: impl Fn(&T, &T) -> bool) -> bool {
    let (mut at, mut read, mut retry) = (0, 0, None);
    while let Some(item) = text.get(read) {
        match (pattern.get(at), retry) {
            (Some(wanted), _) if wanted == any => (at, retry) = (at + 1, Some((at + 1, read + 1))),
            (Some(wanted), _) if is_alike(wanted, item) => (at, read) = (at + 1, read + 1),
            (_, Some((after, next))) => (at, read, retry) = (after, next, Some((after, next + 1))),
            (_, None) => return false,
        }
    }
    pattern.iter().skip(at).all(|wanted| wanted == any)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn concerns(folder: &str, watch: &[&str], path: &str) -> bool {
        let url = "https://git.example/a/b.git";
        let connection = json!({"forge": "gitea", "url": url, "path": folder, "watch": watch});
        let spec = json!({"connection": connection, "source": {"git": {"url": url}, "subPath": folder}});
        touches(&bko_base::json::from_value(&json!({"metadata": {}, "spec": spec})).unwrap(), &[path.into()])
    }

    #[test]
    fn a_connection_watches_the_folder_that_is_built() {
        for (path, want) in [("apps/web/a/b.js", true), ("apps/web2/a.js", false), ("README.md", false), ("apps", true)]
        {
            assert_eq!(concerns("./apps/web/", &[], path), want, "{path}");
            assert!(concerns(".", &[], path), "{path}");
        }
        assert!(!concerns("web", &["!**/*.md"], "web/README.md") && concerns("web", &["!**/*.md"], "web/a.js"));
        assert!(!concerns("web", &["!**/*.md"], "api/a.js"));
    }

    #[test]
    fn a_connection_watches_the_contexts_of_processes_too() {
        let url = "https://git.example/a/b.git";
        let concerns = |context: &str, path: &str| {
            let (connection, source) =
                (json!({"forge": "gitea", "url": url}), json!({"git": {"url": url}, "subPath": "deploy"}));
            let processes = json!({"api": {"build": {"context": context, "dockerfile": "../docker/api"}}});
            let spec = json!({"connection": connection, "source": source, "processes": processes});
            touches(&bko_base::json::from_value(&json!({"metadata": {}, "spec": spec})).unwrap(), &[path.into()])
        };
        assert_eq!(
            ["api/a.py", "deploy/a.conf", "blog/a.md"].map(|path| concerns("../api", path)),
            [true, true, false]
        );
        assert!(concerns("..", "blog/a.md"));
        assert!(concerns("../api", "docker/api"));
    }

    #[test]
    fn a_connection_with_patterns_watches_those_and_its_settings() {
        let watch = ["web/src", "/libs/*/src/**/*.t?", "!**/*.test.*", "pages/[id]", "*.lock"];
        for (path, want) in [
            ("web/src/a.js", true),
            ("web/other.js", false),
            ("web/shpyrd.yaml", true),
            ("web/src/a.test.js", false),
            ("libs/ui/src/a.ts", true),
            ("libs/ui/src/x/y/a.ts", true),
            ("libs/ui/deep/src/a.ts", false),
            ("libs/ui/src/a.tsx", false),
            ("pages/[id]/a.js", true),
            ("pages/i/a.js", false),
            ("yarn.lock", true),
            ("api/yarn.lock", false),
        ] {
            assert_eq!(concerns("web", &watch, path), want, "{path}");
        }
        assert!(!concerns("web", &[&format!("{}b", "*a".repeat(60))], &"a".repeat(4000)));
    }
}
