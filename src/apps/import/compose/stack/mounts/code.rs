//! The mounts with which a developer brings source code into a built service. Production runs the image's code. Pure.

use super::super::super::build::{self, Build};
use super::super::super::service::Service;
use super::super::super::volumes::{self, DATA, DEPENDENCIES};
use super::super::File;
use super::super::member::{Kind, Member, Mount};
use super::source::{is_in, last_part};
use super::{Written, image, is_path};
use crate::import::Folder;

pub(super) const IN_IMAGE: &str =
    "this mounts source code for development, and the image has that code; what a process writes there is not kept";
pub(super) const ADDED: &str = "`build.dockerfileInline` copies this folder into the image, so a deploy updates it, and \
                                what a process writes there is not kept; make later changes to the image in that key";
/// The usual names of folders with source code.
const CODE: &str = "src app apps lib libs packages cmd internal pkg public pages components source";
/// A folder with one of these files is a project.
const PROJECTS: &str = "package.json pyproject.toml requirements.txt manage.py go.mod Gemfile composer.json Cargo.toml \
                        pom.xml mix.exs __init__.py";
/// Parts of the paths at which compilers and package managers keep what they can make again.
const CACHES: &str = ".npm .m2 .gradle .cargo .nuget .pnpm-store .nuxt .angular .svelte-kit __pycache__ go-build";

fn has(list: &str, word: &str) -> bool {
    list.split_whitespace().any(|known| known == word)
}

pub(super) fn is_for_data(path: &str) -> bool {
    last_part(path).split(['-', '_', '.']).any(|word| DATA.contains(&word))
}

/// Whether the app writes to such a folder, as Django's `collectstatic` does to `static`.
fn is_shared_output(source: &str) -> bool {
    is_for_data(source) || last_part(source).starts_with("static")
}

pub(super) fn is_project(path: &str, folder: &Folder<'_>) -> bool {
    PROJECTS.split_whitespace().any(|name| folder.is_file(format!("{path}/{name}").trim_start_matches("./")))
}

/// Whether the importer has added the step that copies a mounted folder to `target`.
pub(super) fn is_added(build: &Build, target: &str) -> bool {
    build.mounted.iter().any(|(_, place)| place == target)
}

/// Whether the image has at `target` what the folder or the file `source` of the Compose file has.
pub(super) fn is_in_image(build: &Build, folder: &Folder<'_>, source: &str, target: &str) -> bool {
    build::locate(folder, source).is_some_and(|path| build.has_at(&path, target))
}

/// What a mount of a built service is, unless it is like that of any other service.
pub(super) fn kind(service: &Service<'_>, folder: &Folder<'_>, written: &Written) -> Option<Kind> {
    let (build, is_proxy) = (service.build.as_ref()?, service.is_proxy());
    let Written { source, target, .. } = written;
    if is_path(source) && is_added(build, target) {
        return Some(Kind::Code(source.clone()));
    }
    let is_cache = target.contains("/go/pkg") || target.split('/').any(|part| has(CACHES, part));
    // An image that only got folders from the importer has no more than the pulled one.
    if build.is_of_image() && (image::is_web_server(service) || !image::is_runtime(service)) {
        return None;
    }
    if DEPENDENCIES.contains(&last_part(target)) || (!is_path(source) && is_cache) {
        return Some(Kind::Needless("this keeps dependencies for development, and the image has them"));
    }
    let path = build::locate(folder, source).filter(|_| is_path(source))?;
    if folder.is_file(&path) {
        let is_copied = build.has_at(&path, target)
            && !last_part(&path).contains(".env")
            && !last_part(&path).contains("sqlite")
            && !path.ends_with(".db");
        return is_copied.then_some(Kind::Needless("the image has this file at the same path"));
    }
    if build.is_within(&path) || is_project(&path, folder) {
        let is_own = build.is_within(&path) || build::inside(&build.context, &path).is_some();
        return match build.has_folder(&path) {
            true => Some(Kind::Code(source.clone())),
            false => (is_own && !is_proxy).then(|| {
                let way = build::inside(&build.context, &path).filter(|way| !way.is_empty()).unwrap_or(".");
                Kind::Lost(format!(
                    "this mounts the app's code, and the Dockerfile does not copy it; add `COPY {way} {target}` and \
                     the steps that install its dependencies, and import again"
                ))
            }),
        };
    }
    let has_files = folder.list.is_none_or(|list| list(&path).iter().any(|name| !last_part(name).starts_with('.')));
    let is_copied = build.has_at(&path, target) || (has(CODE, last_part(&path)) && build.has_folder(&path));
    let is_written =
        is_for_data(source) || is_for_data(target) || ["logs", "db", "instance"].contains(&last_part(source));
    (is_copied && has_files && !is_written).then(|| Kind::Code(source.clone()))
}

/// How a proxy gets a folder whose files are in the image of own code.
pub(super) enum Served {
    /// That code writes to it too, so both mount one volume.
    Written,
    Code(Kind),
}

/// `is_large` tells that the folder cannot be mounted file by file.
pub(super) fn of_proxy(proxy: &Service<'_>, file: &File<'_, '_>, written: &Written, is_large: bool) -> Option<Served> {
    let path = build::locate(file.folder, &written.source)?;
    let mut own_code =
        file.all.iter().filter(|one| one.name != proxy.name && one.left_out.is_none() && !one.is_proxy());
    own_code.find_map(|service| {
        let build = service.build.as_ref().filter(|build| build.has_folder(&path))?;
        let mut mounted = volumes::sources(service, file.dotenv).into_iter().filter(|source| is_path(source));
        let is_mounted =
            mounted.any(|it| build::locate(file.folder, &it).is_some_and(|it| build::inside(&it, &path).is_some()));
        if is_mounted && is_shared_output(&written.source) {
            return Some(Served::Written);
        }
        // php-fpm must have its scripts at the path that the proxy names.
        let place = build.place_of(&path).or_else(|| service.image.contains("fpm").then(|| written.target.clone()))?;
        let is_code = is_large || build.is_within(&path) || is_project(&path, file.folder);
        (is_code && !is_for_data(&written.source))
            .then(|| Served::Code(Kind::Copied { service: service.name.clone(), path: place }))
    })
}

/// Drops the anonymous volumes that only keep a mount of code from hiding a folder of the image.
pub(super) fn drop_masks(mounts: &mut [Mount<'_>], anonymous: &[String]) {
    let code = mounts.iter().filter(|mount| matches!(mount.kind, Kind::Code(_))).map(|mount| mount.target.clone());
    let code = Vec::from_iter(code);
    for mount in mounts.iter_mut().filter(|mount| anonymous.contains(&mount.target) && !is_for_data(&mount.target)) {
        if code.iter().any(|folder| is_in(&mount.target, folder)) {
            mount.kind = Kind::Needless("this only keeps the mounted code from hiding files of the image");
        }
    }
}

/// A service that mounts its whole folder also writes to `media` in it, which a proxy may mount. Both get that volume.
pub(in crate::import::compose::stack) fn share_written(members: &mut [Member<'_, '_>]) {
    let volumes = members.iter().flat_map(|member| &member.mounts).filter_map(|mount| match &mount.kind {
        Kind::Volume { source, .. } if is_shared_output(source) => Some(source.clone()),
        _ => None,
    });
    let volumes = Vec::from_iter(volumes.filter(|source| is_path(source)));
    for member in members {
        for Mount { from, target, kind } in member.mounts.clone() {
            let Kind::Code(folder) = kind else { continue };
            for source in volumes.iter().filter(|source| is_in(source, &folder)) {
                let target = format!("{target}{}", &source[folder.len()..]);
                if member.mounts.iter().all(|known| known.target != target || matches!(known.kind, Kind::Code(_))) {
                    let kind = Kind::Volume {
                        source: source.clone(),
                        sub_path: None,
                        is_read_only: false,
                        starts_empty: false,
                    };
                    member.mounts.push(Mount { from: from.clone(), target, kind });
                }
            }
        }
    }
}
