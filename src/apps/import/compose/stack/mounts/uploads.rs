//! What an app writes into its mounted code stays on the host in Compose. Here such folders get volumes. Pure.

use super::super::super::build;
use super::super::member::{Kind, Member, Mount};
use super::source::is_in;
use crate::import::Folder;

/// Where frameworks keep uploads. Laravel's `storage` also has caches, so only its `app` counts.
const FOLDERS: &str = "storage/app storage media mediafiles uploads upload public/uploads public/media public/system \
                       static/uploads wwwroot/uploads var/uploads";
/// The ends of the names of files that show a folder of code.
pub(super) const CODE: &str = ".py .js .jsx .ts .tsx .go .rb .php .java .cs .rs .ex .vue .css";

/// The folders for uploads in a folder of code. A fresh clone has them, or ignores them.
fn folders(path: &str, folder: &Folder<'_>) -> Vec<&'static str> {
    let place = |name: &str| if path == "." { name.to_owned() } else { format!("{path}/{name}") };
    let ignored = folder.mounted_text(&place(".gitignore")).unwrap_or_default();
    let mut found = Vec::<&'static str>::new();
    for name in FOLDERS.split_whitespace() {
        let files = folder.list.map(|list| list(&place(name))).unwrap_or_default();
        let is_ignored = ignored.lines().any(|line| line.trim().trim_matches(['/', '*']) == name);
        let is_code = files.iter().any(|file| CODE.split(' ').any(|end| file.ends_with(end)));
        if (is_ignored || !files.is_empty()) && !is_code && !found.iter().any(|inner| is_in(inner, name)) {
            found.push(name);
        }
    }
    found
}

/// Gives a member a volume for each such folder. Members that mount the same code share it.
pub(in crate::import::compose::stack) fn add_uploads(member: &mut Member<'_, '_>, folder: &Folder<'_>) {
    for Mount { from, target, kind } in member.mounts.clone() {
        let Kind::Code(source) = kind else { continue };
        let is_read_only =
            from.peek()["read_only"] == true || from.peek().as_str().is_some_and(|it| it.ends_with(":ro"));
        let Some(path) = build::locate(folder, &source).filter(|_| !is_read_only && !member.service.is_proxy()) else {
            continue;
        };
        for name in folders(&path, folder) {
            let target = format!("{target}/{name}");
            let has_volume =
                |mount: &Mount<'_>| matches!(mount.kind, Kind::Volume { .. }) && is_in(&target, &mount.target);
            if !member.mounts.iter().any(has_volume) {
                member.service.node.remark(&format!("{target} gets a volume, since the mounted code kept its files"));
                let source = format!("{path}/{name}").trim_start_matches(['.', '/']).replace('/', "-");
                let kind = Kind::Volume { source, sub_path: None, is_read_only: false, starts_empty: false };
                member.mounts.push(Mount { from: member.service.node.clone(), target, kind });
            }
        }
        super::sqlite::keep(member, &path, &target, folder);
    }
}

/// Gives a proxy that has a copy of some code the volumes of uploads in that code.
pub(in crate::import::compose::stack) fn serve_uploads(members: &mut [Member<'_, '_>]) {
    let mut uploads = Vec::new();
    for member in members.iter() {
        for Mount { target, kind, .. } in &member.mounts {
            let Kind::Volume { source, sub_path: None, .. } = kind else { continue };
            if FOLDERS.split_whitespace().any(|name| target.ends_with(&format!("/{name}"))) {
                // Laravel serves its public disk through a link, which the image seldom has.
                let linked = target.strip_suffix("/storage/app").map(|root| format!("{root}/public/storage"));
                let sub_path = linked.is_some().then(|| "public".to_owned());
                let kind = Kind::Volume { source: source.clone(), sub_path, is_read_only: true, starts_empty: true };
                uploads.push((member.service.name.clone(), linked.unwrap_or_else(|| target.clone()), kind));
            }
        }
    }
    for member in members {
        for Mount { from, target, kind } in member.mounts.clone() {
            let Kind::Copied { service, path } = kind else { continue };
            for (_, place, kind) in uploads.iter().filter(|(owner, place, _)| *owner == service && is_in(place, &path))
            {
                let target = format!("{target}{}", &place[path.len()..]);
                if member.mounts.iter().all(|known| known.target != target) {
                    member.mounts.push(Mount { from: from.clone(), target, kind: kind.clone() });
                }
            }
        }
    }
}
