//! A SQLite file in mounted code stays on the host in Compose. Here it needs a volume, or it is lost. Pure.

use super::super::super::build;
use super::super::member::{Kind, Member, Mount};
use super::super::template;
use super::normalized;
use super::source::{is_in, last_part};
use crate::import::Folder;

const ENDS: [&str; 4] = [".sqlite", ".sqlite3", ".db", ".db3"];
/// The files in which frameworks choose their database, and the words there that show a server.
const SETTINGS: [&str; 2] = ["settings.py", "database.yml"];
const SERVERS: [&str; 5] = ["postgres", "mysql", "DATABASE_URL", "env.db", "database_url"];
/// Where frameworks keep the file if nothing names its path.
const USUAL: [&str; 5] = ["database", "db", "data", "storage", "instance"];

/// The path in `sqlite:///db.sqlite3`, `file:./dev.db`, `Data Source=app.db` or `/app/app.db`.
fn path_in(value: &str) -> Option<&str> {
    let path = value.split([';', '?', '=']).find(|part| ENDS.iter().any(|end| part.ends_with(end)))?;
    match path.split_once(':') {
        Some((scheme, rest)) if scheme.contains("sqlite") || scheme == "file" => {
            let rest = rest.rsplit(':').next().unwrap_or(rest);
            Some(rest.strip_prefix(if scheme == "file" { "//" } else { "///" }).unwrap_or(rest))
        }
        Some(_) => None,
        None => Some(path),
    }
}

/// Whether the settings in a folder of code know no other database.
fn is_in_settings(path: &str, folder: &Folder<'_>) -> bool {
    let files = folder.list.map(|list| list(path)).unwrap_or_default();
    let settings = files.iter().filter(|file| file.matches('/').count() < 3 && SETTINGS.contains(&last_part(file)));
    settings.filter_map(|file| folder.mounted_text(&format!("{path}/{file}"))).any(|text| {
        let mut lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
        lines.clone().any(|line| line.contains("sqlite3"))
            && !lines.any(|line| SERVERS.iter().any(|it| line.contains(it)))
    })
}

/// `path` is a folder of code, which the member mounts writable at `target`.
pub(super) fn keep(member: &mut Member<'_, '_>, path: &str, target: &str, folder: &Folder<'_>) {
    let values = member.env.iter().filter(|(name, _)| !name.contains("TEST") && !name.contains("HOST"));
    let values = Vec::from_iter(values.filter_map(|(_, (_, value))| template::plain(value)));
    let volumes = member.mounts.iter().filter(|mount| matches!(mount.kind, Kind::Volume { .. }));
    let volumes = Vec::from_iter(volumes.map(|mount| mount.target.clone()));
    let is_kept = |place: &str| volumes.iter().any(|volume| is_in(place, volume));
    let stage = member.service.build.as_ref().and_then(|build| build.stage.as_ref());
    let start = stage.map(|stage| stage.folder.as_str()).filter(|start| !start.is_empty()).unwrap_or(target);
    let files = Vec::from_iter(values.iter().filter_map(|value| path_in(value)));
    let is_chosen =
        || values.iter().any(|it| it == "sqlite" || it.ends_with("sqlite3")) || is_in_settings(path, folder);
    let has_volume = volumes.iter().any(|volume| USUAL.contains(&last_part(volume)));
    let mut is_lost = files.is_empty() && is_in(start, target) && !has_volume && is_chosen();
    let from = member.service.node.clone();
    for file in files {
        let is_absolute = file.starts_with('/');
        let place = normalized(&if is_absolute { file.to_owned() } else { format!("{start}/{file}") });
        let parent = place.rsplit_once('/').map_or("", |(parent, _)| parent);
        let Some(way) = build::inside(target, parent).filter(|_| !is_kept(&place)) else { continue };
        // Frameworks differ in where a relative path starts, and a volume would hide the code in its folder.
        let source = format!("{path}/{way}").trim_start_matches(['.', '/']).to_owned();
        let is_data = |name: &String| last_part(name).starts_with('.') || ENDS.iter().any(|end| name.ends_with(end));
        if !is_absolute || way.is_empty() || !folder.list.is_some_and(|list| list(&source).iter().all(is_data)) {
            is_lost = true;
        } else if member.mounts.iter().all(|mount| mount.target != parent) {
            from.remark(&format!("{parent} gets a volume, since the mounted code kept its SQLite database"));
            let source = source.replace('/', "-");
            let kind = Kind::Volume { source, sub_path: None, is_read_only: false, starts_empty: false };
            member.mounts.push(Mount { from: from.clone(), target: parent.to_owned(), kind });
        }
    }
    if is_lost {
        let advice = format!(
            "its SQLite database lies in the code at {target}, which each restart resets; move the file into a folder \
             with a volume, or use a database server"
        );
        member.mounts.push(Mount { from, target: String::new(), kind: Kind::Lost(advice) });
    }
}
