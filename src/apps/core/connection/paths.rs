//! Which paths of a repository concern an app.

use crate::api::App;
use crate::settings_file::NAMES;
use crate::settings_file::source::{Following, join};

/// A change whose paths have more bytes concerns every app, since matching takes time.
const LARGEST_CHANGE: usize = 256 << 10;

/// Whether some change could leave a connected app as it is.
pub(crate) fn has_paths(app: &App) -> bool {
    app.spec.connection.as_ref().is_some_and(|connection| !connection.watch.is_empty() || !built_folder(app).is_empty())
}

/// Whether a change of these paths concerns an app. One of its `shpyrd.yaml` always does.
pub fn touches(app: &App, changed: &[String]) -> bool {
    let is_small = changed.iter().map(String::len).sum::<usize>() <= LARGEST_CHANGE;
    let Some(connection) = app.spec.connection.as_ref().filter(|_| is_small && has_paths(app)) else { return true };
    let home = Following::of(app).map(|following| following.folder).or_else(|| connection.path.clone());
    let settings = NAMES.map(|name| join(home.as_deref().unwrap_or_default(), name));
    let (folder, only_leaves_out) = (built_folder(app), connection.watch.iter().all(|one| one.starts_with('!')));
    changed.iter().any(|path| {
        let (own, top) = (parts(path), parts(&folder));
        // The last pattern that fits decides.
        let mut patterns = connection.watch.iter().rev();
        let last = patterns.find(|pattern| covers(pattern.strip_prefix('!').unwrap_or(pattern), &own));
        // A submodule or a link may be a folder above the app's.
        let is_built = own.starts_with(&top) || top.starts_with(&own);
        last.map_or(only_leaves_out && is_built, |pattern| !pattern.starts_with('!'))
            || settings.iter().flatten().any(|file| file == path)
    })
}

/// What a build gets of the repository. Empty for all of it.
fn built_folder(app: &App) -> String {
    let (connection, source) = (app.spec.connection.as_ref(), app.spec.source.as_ref());
    let folder = match source {
        Some(source) if source.git.as_ref().map(|git| &git.url) == connection.map(|it| &it.url) => {
            source.sub_path.as_deref()
        }
        // An archive that begins above the app does not say where.
        Some(source) if source.app_path.is_some() => None,
        _ => connection.and_then(|connection| connection.path.as_deref()),
    };
    join("", folder.unwrap_or_default()).unwrap_or_default()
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
