//! Finds the `shpyrd.yaml` of the app in a source, and tells how open it lets the app be. IO: reads those files.

use std::path::{Path, PathBuf};

use bko_apps_core::api::{Access, BuildFailure, Declared, Exposure};
use bko_apps_core::job::{FileUse, Order};
use bko_apps_core::settings_file::{self, NAMES, Outline};
use bko_base::printable;

use crate::report::failure;
use crate::source_file;
use crate::tree::{self, Tree};

/// In characters. The report has little room beside a long Procfile.
const LONGEST_PLACE: usize = 60;
/// Keys that a warning names.
const MOST_NAMED: usize = 12;

/// A file, by its path from the top of the source.
pub(crate) struct Found {
    place: String,
    pub(crate) outline: Outline,
}

/// What the app's files say, if that closes it in any way. `warn` is told of what they say in vain.
pub(crate) fn read(order: &Order, tree: &Tree, warn: impl Fn(&str)) -> Result<Option<Declared>, BuildFailure> {
    if order.file_use == FileUse::Released {
        return Ok(None);
    }
    let mut files = find(order, tree, &warn).map_err(|fault| {
        failure("InvalidSource", format!("{fault}; fix that file, because it may restrict who can open the app"))
    })?;
    if order.file_use == FileUse::Unread {
        files.iter().filter_map(unread).for_each(|warning| warn(&warning));
    }
    files.retain(|file| file.outline.access != Access::Public || file.outline.exposure == Exposure::Internal);
    let stricter = |one: Access, other: Access| if one.is_more_open_than(other) { other } else { one };
    let places = Vec::from_iter(files.iter().map(|file| file.place.as_str())).join(" with ");
    Ok(files.iter().map(|file| file.outline.access).reduce(stricter).map(|access| Declared {
        file: printable::clip(&printable::line(&places, usize::MAX), LONGEST_PLACE),
        access: Some(access).filter(|access| *access != Access::Public),
        exposure: files.iter().map(|file| file.outline.exposure).find(|exposure| *exposure == Exposure::Internal),
    }))
}

/// The nearest file, and any further one whose `subPath` names the app's folder.
fn find(order: &Order, tree: &Tree, warn: &impl Fn(&str)) -> Result<Vec<Found>, String> {
    let (root, own) = (tree.root(), tree.app_folder());
    let mut files = Vec::new();
    for folder in folders(order, tree) {
        let names_app = |file: &Found| {
            let sub_path = file.outline.sub_path.as_ref();
            sub_path.is_some_and(|path| tree::resolve(root, &folder.join(path)).as_ref() == Some(&own))
        };
        match in_folder(tree, &folder) {
            Ok(file) => files.extend(file.filter(|file| files.is_empty() || names_app(file))),
            Err(fault) if files.is_empty() => return Err(fault),
            // In a monorepo, the broken file of one app must not stop all others.
            Err(fault) => warn(&format!("warning: {fault}; assuming that the file belongs to another app")),
        }
    }
    Ok(files)
}

/// The app's own folder, that of a Dockerfile which is named, and those above the app's.
fn folders(order: &Order, tree: &Tree) -> Vec<PathBuf> {
    let own = tree.app_folder();
    let dockerfile = order.settings.dockerfile.as_ref().and_then(|name| tree.file(name).ok().flatten());
    let beside = dockerfile.and_then(|file| Some(file.parent()?.strip_prefix(tree.root()).ok()?.to_owned()));
    let mut all = Vec::from_iter(own.ancestors().map(Path::to_owned));
    if let Some(beside) = beside.filter(|beside| !all.contains(beside)) {
        all.insert(1, beside);
    }
    all
}

pub(crate) fn in_folder(tree: &Tree, folder: &Path) -> Result<Option<Found>, String> {
    let whole = tree.whole();
    for path in NAMES.map(|name| folder.join(name)) {
        let Some(content) = source_file::load(&whole, &path) else { continue };
        let place = path.to_string_lossy().into_owned();
        let content = content.map_err(|error| format!("cannot read {place}: {error}"))?;
        if let Some(outline) = settings_file::outline(&place, &content).map_err(|fault| fault.to_string())? {
            return Ok(Some(Found { place, outline }));
        }
    }
    Ok(None)
}

fn unread(Found { place, outline }: &Found) -> Option<String> {
    let keys = outline.unread[..outline.unread.len().min(MOST_NAMED)].join(", ");
    (!keys.is_empty()).then(|| {
        format!(
            "warning: this deploy ignores these settings in {place}: {keys}; the app keeps its current settings \
                 until a deploy applies that file, as `bko-install app deploy` in its folder does"
        )
    })
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "makes a source")]
mod tests {
    use std::cell::RefCell;

    use serde_json::{Value, json};

    use super::*;

    const CLOSED: &str = "access: authenticated";

    /// What is declared or the failure, and the warnings. A text that begins with `-> ` is the target of a link.
    fn outcome(files: &[(&str, &str)], (sub_path, app_path): (&str, &str), order: &Order) -> (Value, Vec<String>) {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(root.path().join("apps/web")).unwrap();
        for (name, text) in files {
            let path = root.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            match text.strip_prefix("-> ") {
                Some(target) => tree::symlink(target, path).unwrap(),
                None => std::fs::write(path, text).unwrap(),
            }
        }
        let tree = Tree::open(root.path(), sub_path).unwrap().with_app(app_path).unwrap();
        let warnings = RefCell::new(Vec::new());
        let found = read(order, &tree, |warning| warnings.borrow_mut().push(warning.to_owned()));
        (found.map_or_else(|failure| json!(failure.cause), |declared| json!(declared)), warnings.into_inner())
    }

    #[test]
    fn the_file_that_is_nearest_to_the_app_counts() {
        let own = "apps/web/shpyrd.yaml";
        let pointing = "subPath: ./apps/web/\naccess: authenticated";
        for (files, paths, want) in [
            (&[("shpyrd.yml", CLOSED)][..], ("", ""), Some("shpyrd.yml")),
            (&[("app.yaml", "runtime: go122"), ("shpyrd.yml", CLOSED)], ("", ""), Some("shpyrd.yml")),
            (&[("shpyrd.yaml", ""), ("shpyrd.yml", CLOSED)], ("", ""), None),
            (&[("shpyrd.yaml", "-> apps/real"), ("apps/real", CLOSED)], ("", ""), Some("shpyrd.yaml")),
            (&[(own, CLOSED)], ("", ""), None),
            (&[(own, CLOSED)], ("apps/web", ""), Some(own)),
            (&[(own, CLOSED), ("shpyrd.yaml", "a: [")], ("apps", "web"), Some(own)),
            (&[("shpyrd.yaml", CLOSED)], ("apps/web", ""), Some("shpyrd.yaml")),
            (&[("shpyrd.yaml", CLOSED), (own, "name: web")], ("", "apps/web"), None),
            (&[("shpyrd.yaml", pointing), (own, "name: web")], ("apps/web", ""), Some("shpyrd.yaml")),
        ] {
            let want = want.map(|file| json!({"file": file, "access": "authenticated"}));
            assert_eq!(outcome(files, paths, &Order::default()).0, json!(want), "{files:?} {paths:?}");
        }
        let mut order = Order::default();
        order.settings.dockerfile = Some("apps/web/Dockerfile".into());
        let beside = outcome(&[(own, "exposure: internal"), ("apps/web/Dockerfile", "")], ("", ""), &order);
        assert_eq!(beside.0, json!({"file": own, "exposure": "internal"}));
    }

    #[test]
    fn a_file_that_cannot_be_read_is_not_taken_for_none() {
        let long = "#".repeat(1 << 20);
        for (file, want) in [
            (("shpyrd.yaml", "access: ["), "shpyrd.yaml:"),
            (("shpyrd.yaml", "-> missing"), "a link that does not point to a file"),
            (("shpyrd.yaml", "-> ../outside"), "points outside"),
            (("shpyrd.yaml/inner", ""), "is a folder"),
            (("shpyrd.yaml", long.as_str()), "1 MiB"),
        ] {
            let said = outcome(&[file], ("", ""), &Order::default()).0.to_string();
            assert!(said.contains(want) && said.contains("fix that file"), "{said}");
            let released = Order { file_use: FileUse::Released, ..Order::default() };
            assert_eq!(outcome(&[file], ("", ""), &released).0, Value::Null);
        }
    }

    #[test]
    fn settings_that_nobody_has_read_get_a_warning() {
        let files = [("shpyrd.yaml", "name: a\naccess: identified\nenv: {A: b}\nbindings: []")];
        let (_, warnings) = outcome(&files, ("", ""), &Order::default());
        assert!(matches!(&warnings[..], [one] if one.contains("in shpyrd.yaml: env, bindings;")), "{warnings:?}");
        let applied = outcome(&files, ("", ""), &Order { file_use: FileUse::Applied, ..Order::default() });
        assert_eq!(applied, (json!({"file": "shpyrd.yaml", "access": "identified"}), Vec::new()));
    }
}
