//! The mounts of a service → volumes. Pure.

use std::path::{Path, PathBuf};

use indexmap::IndexMap;

use super::super::{Node, Plan, Volume};
use super::interpolation::Dotenv;
use super::service::Service;

/// A volume on such a folder keeps what the image has there. Ours starts empty, and would hide it.
pub(super) const DEPENDENCIES: [&str; 9] =
    ["node_modules", "bundle", "gems", "vendor", "venv", ".venv", ".next", "_build", "deps"];
/// A mounted folder with one of these as a word of its name, on either side, holds what the app writes.
pub(super) const DATA: [&str; 5] = ["data", "upload", "uploads", "storage", "media"];

struct Mount<'a> {
    from: Node<'a>,
    source: String,
    is_read_only: bool,
}

/// What a service mounts, as far as that is written in the usual way. Nothing is named.
pub(super) fn sources(service: &Service<'_>, dotenv: &Dotenv) -> Vec<String> {
    let source = |mount: &Node<'_>| {
        let written = mount.peek().as_str().or(mount.peek()["source"].as_str())?;
        dotenv.expand(written).plain()?.split(':').next().map(str::to_owned)
    };
    service.keys.get("volumes").items().iter().filter_map(source).collect()
}

/// Returns the paths at which it has mounted a volume.
pub(super) fn read<'a>(
    service: &Service<'a>,
    process: &str,
    dotenv: &Dotenv,
    plan: &mut Plan,
) -> Vec<(Node<'a>, String)> {
    let (mut by_target, mut mounted) = (IndexMap::new(), Vec::new());
    for from in service.keys.get("volumes").items() {
        if let Some((target, mount)) = parse(from, dotenv)
            && let Some(earlier) = by_target.insert(target, mount)
        {
            earlier.from.needless("a later mount uses the same path");
        }
    }
    for (target, Mount { from, source, is_read_only }) in by_target {
        let last = |path: &str| path.trim_end_matches('/').rsplit(['/', '\\']).next().unwrap_or_default().to_owned();
        let (name, is_bind) = (last(&source), source.contains(['/', '\\']) || source.starts_with(['.', '~']));
        let is_file = name.rfind('.').is_some_and(|at| at > 0) || name == ".";
        let is_data = !is_file
            && [name, last(&target)].iter().any(|name| name.split(['-', '_', '.']).any(|word| DATA.contains(&word)));
        if DEPENDENCIES.contains(&last(&target).as_str()) {
            from.needless("the image has these files");
        } else if source.is_empty() {
            from.leave("what a process writes there is deleted with its instance; to keep it, mount a volume");
        } else if is_read_only || (is_bind && !is_data) {
            from.leave(&unmounted(is_read_only, service.is_built()));
        } else {
            let leaf = if from.peek().is_object() { from.get("target") } else { from.clone() };
            // `./data/` is the folder `./data`, and the volume `data` is another thing.
            let identity = Path::new(&source).components().collect::<PathBuf>().display().to_string();
            plan.volume(&leaf, process, &Volume { identity: &identity, name: &identity, size: None }, &target);
            from.remark("the volume starts empty, and hides what the image has at its path; copy its files over");
            mounted.push((leaf, target));
        }
    }
    mounted
}

/// What a process lacks without a mount. Only an image that is built here can be given the files.
fn unmounted(is_read_only: bool, is_built: bool) -> String {
    let lost = "it is not mounted, so what a process writes there is lost on a restart; to keep it, mount a volume";
    match (is_read_only, is_built) {
        (true, true) => "it is not mounted; copy its files into the image".into(),
        (true, false) => "it is not mounted; check whether the app runs with only the files in its image".into(),
        (false, true) => format!("{lost}; copy read-only files into the image"),
        (false, false) => lost.into(),
    }
}

/// `[SOURCE:]TARGET[:MODE]`, or the long syntax.
fn parse<'a>(from: Node<'a>, dotenv: &Dotenv) -> Option<(String, Mount<'a>)> {
    if from.peek().is_object() {
        let is_plain = matches!(from.get("type").text().as_deref(), None | Some("volume" | "bind"));
        if !is_plain || from.get("volume").get("subpath").exists() {
            from.leave("only a whole volume can be mounted");
            return None;
        }
        let source = if from.get("source").exists() { dotenv.text(&from.get("source"))? } else { String::new() };
        let (target, is_read_only) = (dotenv.text(&from.get("target"))?, from.get("read_only").flag() == Some(true));
        return Some((target, Mount { from, source, is_read_only }));
    }
    let text = dotenv.text(&from)?;
    let (rest, mode) = text.rsplit_once(':').filter(|(_, last)| !last.starts_with('/')).unwrap_or((&text, ""));
    let (source, target) = rest.rsplit_once(':').unwrap_or(("", rest));
    let is_read_only = mode.split(',').any(|option| option == "ro");
    Some((target.to_owned(), Mount { from, source: source.to_owned(), is_read_only }))
}
