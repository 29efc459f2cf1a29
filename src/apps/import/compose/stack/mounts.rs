//! `volumes`, `volumes_from`, `configs` and `secrets` of a service in a stack → volumes and mounted files. Pure.

mod code;
mod declared;
mod dependencies;
mod image;
mod served;
mod source;
mod sqlite;
mod uploads;
mod writable;

use std::collections::BTreeMap;

use bko_base::value::did_you_mean;
use serde_json::json;

pub(super) use self::code::share_written;
pub(super) use self::declared::add_declared;
pub(super) use self::dependencies::name_unready;
pub(in crate::import::compose) use self::image::copy_into_images;
pub(super) use self::image::{hides_env, name_copied_env};
pub(super) use self::source::is_socket;
pub(super) use self::uploads::{add_uploads, serve_uploads};
use super::super::service::Service;
use super::member::{Kind, Member, Mount};
use super::variables::Variables;
use super::{File, databases, template};
use crate::import::{Folder, Node, Plan, Volume};

const NEVER_FILLED: &str = "the mounted folder was not imported and no process writes to it, so its volume stays \
                            empty; import again with its files";

/// The templates of the files that a template brings along, by the source that mounts them.
pub(super) type Provided = BTreeMap<String, String>;

/// An item of `volumes`.
struct Written {
    source: String,
    target: String,
    sub_path: Option<String>,
    is_read_only: bool,
    /// Whether `nocopy` keeps the image's files out of an empty volume.
    starts_empty: bool,
}

fn is_path(source: &str) -> bool {
    source.starts_with(['/', '.', '~'])
}

/// A path without `.` and repeated slashes. A relative one begins with `./` or `../`.
pub(super) fn normalized(path: &str) -> String {
    let parts = Vec::from_iter(path.split('/').filter(|part| !["", "."].contains(part)));
    match parts.first() {
        _ if path.starts_with('/') => format!("/{}", parts.join("/")),
        None => ".".into(),
        Some(&(".." | "~")) => parts.join("/"),
        Some(_) => format!("./{}", parts.join("/")),
    }
}

/// The three parts of `[SOURCE:]TARGET[:MODE]`.
pub(super) fn split(line: &str) -> (&str, &str, &str) {
    let (rest, mode) = line.rsplit_once(':').filter(|(_, last)| !last.starts_with('/')).unwrap_or((line, ""));
    let (source, target) = rest.rsplit_once(':').unwrap_or(("", rest));
    (source, target, mode)
}

/// The short or the long syntax.
fn parse(from: &Node<'_>, variables: &mut Variables) -> Option<Written> {
    let mut text = |node: &Node<'_>| variables.plain(&node.text().unwrap_or_default());
    let written = if from.peek().is_object() {
        Written {
            sub_path: text(&from.get("volume").get("subpath")).filter(|path| !path.is_empty()),
            is_read_only: text(&from.get("read_only"))?.eq_ignore_ascii_case("true"),
            starts_empty: text(&from.get("volume").get("nocopy"))?.eq_ignore_ascii_case("true"),
            source: text(&from.get("source"))?,
            target: text(&from.get("target"))?,
        }
    } else {
        let line = text(from)?;
        let (source, target, mode) = split(&line);
        let has = |wanted: &str| mode.split(',').any(|option| option == wanted);
        let (source, target) = (source.to_owned(), target.to_owned());
        Written { source, target, sub_path: None, is_read_only: has("ro"), starts_empty: has("nocopy") }
    };
    let Written { source, target, .. } = &written;
    let is_declared_bind = from.get("type").text().is_some_and(|kind| kind == "bind") && !source.is_empty();
    let is_bind = is_declared_bind || is_path(source) || source.contains('/');
    let source = if is_bind { normalized(source) } else { source.clone() };
    let target = target.starts_with('/').then(|| normalized(target))?;
    Some(Written { source, target, ..written })
}

/// The first key of the top-level `volumes` that stands for the same volume as this one. Keys with one `name` do.
fn first_key(key: &str, file: &File<'_, '_>) -> Option<String> {
    let top = file.files.get("volumes");
    let layers = || top.nodes().filter_map(|node| node.peek().as_object());
    let name_of = |key: &str| {
        let definitions = || layers().filter_map(|layer| layer.get(key));
        let name = definitions().filter_map(|it| it["name"].as_str().or(it["external"]["name"].as_str())).last();
        let name = name.or_else(|| definitions().any(|it| it["external"] == true).then_some(key))?;
        Some(file.dotenv.expand(name).template)
    };
    let name = name_of(key)?;
    layers().flat_map(|layer| layer.keys()).find(|other| name_of(other).as_ref() == Some(&name)).cloned()
}

/// The files that Coolify writes from the key `content` of a mount. Another service may mount them too.
pub(super) fn contents(services: &[&Service<'_>], variables: &mut Variables) -> Provided {
    let items = services.iter().flat_map(|service| service.keys.get("volumes").items());
    let files = items.filter_map(|from| {
        let content = from.peek()["content"].as_str()?;
        Some((parse(&from, variables)?.source, template::literal(content)))
    });
    files.collect()
}

/// Remarks on each named volume that the top-level `volumes` lacks, if the file has that key.
pub(super) fn name_undeclared(services: &[&Service<'_>], file: &File<'_, '_>, variables: &mut Variables) {
    let top = file.files.get("volumes");
    if !top.exists() {
        return;
    }
    let declared: Vec<Node<'_>> = top.nodes().flat_map(Node::entries).collect();
    for from in services.iter().flat_map(|service| service.keys.get("volumes").items()) {
        let Some(Written { source, .. }) = parse(&from, variables) else { continue };
        if !source.is_empty() && !is_path(&source) && declared.iter().all(|volume| volume.key() != source) {
            let suggestion = did_you_mean(&source, declared.iter().map(Node::key));
            from.remark(&format!(
                "the top-level `volumes` does not declare this volume, so it is a new one{suggestion}"
            ));
        }
    }
}

pub(super) fn read<'a>(
    service: &Service<'a>,
    file: &File<'_, 'a>,
    provided: &Provided,
    variables: &mut Variables,
) -> Vec<Mount<'a>> {
    let (mut mounts, is_coolify) = (Vec::<Mount<'a>>::new(), variables.is_coolify);
    let mut anonymous = Vec::new();
    let sources = source::Sources { service, file, folder: file.folder, provided, is_coolify };
    for from in service.keys.get("volumes").items() {
        let mut written = parse(&from, variables);
        if let Some(written) = &mut written
            && let Some(key) = first_key(&written.source, file)
        {
            written.source = key;
        }
        anonymous.extend(written.iter().filter(|it| it.source.is_empty()).map(|it| it.target.clone()));
        let is_writable = written.as_ref().is_some_and(|written| !written.is_read_only);
        let found = match (written, from.get("content").text()) {
            _ if from.peek()["type"] == "tmpfs" => {
                vec![(String::new(), Kind::Needless("a process has a writable file system"))]
            }
            _ if from.peek()["type"].as_str().is_some_and(|kind| ["image", "npipe", "cluster"].contains(&kind)) => {
                vec![(String::new(), Kind::Lost("only volumes, folders and files are mounted".into()))]
            }
            (None, _) => {
                let advice = "expected [SOURCE:]TARGET[:MODE] with a full path as its target, and no required variable";
                vec![(String::new(), Kind::Lost(advice.into()))]
            }
            (Some(written), Some(content)) => {
                vec![(written.target, Kind::File { text: template::literal(&content), path: None })]
            }
            (Some(written), None) => sources.resolve(&from, &written),
        };
        from.take();
        for (target, kind) in found {
            for earlier in mounts.iter_mut().filter(|earlier| !target.is_empty() && earlier.target == target) {
                earlier.kind = Kind::Needless("a later mount uses the same path");
            }
            if let Kind::File { text, .. } = &kind
                && is_writable
            {
                let loss = writable::judge(&from, &target, text, service).map(Kind::Lost);
                mounts.extend(loss.map(|kind| Mount { from: from.clone(), target: String::new(), kind }));
            }
            mounts.push(Mount { from: from.clone(), target, kind });
        }
    }
    code::drop_masks(&mut mounts, &anonymous);
    for (key, folder) in [("configs", ""), ("secrets", "/run/secrets")] {
        for from in service.keys.get(key).items() {
            let name = from.text().or_else(|| from.get("source").text()).unwrap_or_default();
            let target = from.get("target").text().and_then(|path| variables.plain(&path)).unwrap_or(name.clone());
            let target = normalized(&if target.starts_with('/') { target } else { format!("{folder}/{target}") });
            let defined = file.files.get(key).get(&name);
            let text = |key: &str| defined.get(key).last().and_then(|node| node.text());
            let kind = if let Some(path) = text("file").and_then(|path| variables.plain(&path)) {
                let path = normalized(&path);
                let found =
                    if key == "secrets" { sources.secret(&from, &name, &path, variables) } else { sources.file(&path) };
                found.unwrap_or_else(|| Kind::Lost(source::NO_TEXT.into()))
            } else if let Some(variable) = text("environment").filter(|_| key == "secrets") {
                Kind::File { text: variables.secret(&variable), path: None }
            } else if let Some(written) = text("content").or(text("environment").map(|name| format!("${{{name}:?}}"))) {
                Kind::File { text: variables.expand(&written), path: None }
            } else {
                Kind::Lost("this is defined outside the file; add it to the process's `files`".into())
            };
            mounts.push(Mount { from, target, kind });
        }
    }
    mounts
}

/// Gives each member the mounts of the services in its `volumes_from`.
pub(super) fn inherit(members: &mut [Member<'_, '_>]) {
    let own = BTreeMap::from_iter(members.iter().map(|member| (member.service.name.clone(), member.mounts.clone())));
    for member in members {
        for from in member.service.keys.get("volumes_from").items() {
            let written = from.text().unwrap_or_default();
            let (name, mode) = written.split_once(':').unwrap_or((&written, ""));
            let Some(mounts) = own.get(name).filter(|mounts| !mounts.is_empty()) else {
                let kind = Kind::Lost("this names no service with mounts; mount a named volume in both".into());
                member.mounts.push(Mount { from, target: String::new(), kind });
                continue;
            };
            for mut mount in mounts.iter().cloned() {
                if let Kind::Volume { is_read_only, .. } = &mut mount.kind {
                    *is_read_only |= mode == "ro";
                }
                if member.mounts.iter().all(|known| known.target != mount.target) {
                    member.mounts.push(Mount { from: from.clone(), ..mount });
                }
            }
        }
    }
}

/// The outermost mounted folder that has `source` in it, and the way from there. Both are one volume.
fn outermost<'m>(source: &'m str, members: &'m [Member<'_, '_>]) -> (&'m str, Option<&'m str>) {
    let outer = members.iter().flat_map(|member| &member.mounts).filter_map(|mount| match &mount.kind {
        Kind::Volume { source: outer, .. } if is_path(outer) => {
            Some((outer.as_str(), Some(source.strip_prefix(outer.as_str())?.strip_prefix('/')?)))
        }
        _ => None,
    });
    outer.min_by_key(|(outer, _)| outer.len()).unwrap_or((source, None))
}

/// Whether a process can write to this folder of the host, or to one in it.
fn is_written(folder: &str, members: &[Member<'_, '_>]) -> bool {
    members.iter().flat_map(|member| &member.mounts).any(|mount| match &mount.kind {
        Kind::Volume { source, is_read_only, .. } => !is_read_only && source::is_in(source, folder),
        _ => false,
    })
}

pub(super) fn write(member: &Member<'_, '_>, members: &[Member<'_, '_>], folder: &Folder<'_>, plan: &mut Plan) {
    let is_shipped = |source: &str| folder.path(source).is_some_and(|path| folder.exists(&path));
    for Mount { from, target, kind } in &member.mounts {
        let mut mount = json!({"path": target});
        match kind {
            Kind::Copied { .. } => {}
            Kind::Code(_) if member.service.build.as_ref().is_some_and(|build| code::is_added(build, target)) => {
                plan.put(from, &["processes", &member.process], json!({}));
                from.remark(code::ADDED);
            }
            Kind::Code(_) => from.needless(code::IN_IMAGE),
            Kind::Temporary => plan.append(from, &["processes", &member.process, "temporaryFolders"], target.as_str()),
            Kind::Needless(why) => from.needless(why),
            Kind::Lost(advice) => plan.lose(from, advice),
            Kind::File { text, path } => {
                match path {
                    Some(path) => mount["source"] = json!(path),
                    None if template::names(text).is_empty() => mount["content"] = json!(text.replace("$$", "$")),
                    None => mount = json!({"path": target, "expand": true, "content": text}),
                }
                let has_mode = path.as_deref().zip(folder.is_executable).is_some_and(|(path, has_it)| has_it(path));
                if has_mode || text.starts_with("#!") {
                    mount["executable"] = json!(true);
                }
                plan.append(from, &["processes", &member.process, "files"], mount);
            }
            Kind::Volume { source, sub_path, is_read_only, starts_empty } => {
                let (identity, inner) = outermost(source, members);
                if let Some(path) = sub_path.as_deref().or(inner) {
                    mount["subPath"] = json!(path);
                }
                if *is_read_only {
                    mount["readOnly"] = json!(true);
                }
                // Docker fills a volume from the image, and a folder of the host hides the image's files.
                let build = member.service.build.as_ref();
                if is_path(source) && build.is_some_and(|build| code::is_in_image(build, folder, source, target)) {
                    from.remark("this folder becomes a volume, which starts with the files that the image has there");
                    mount["fill"] = json!(true);
                } else if is_path(source) {
                    from.remark("this folder becomes a volume, which starts empty");
                    mount["fill"] = json!(false);
                    if *is_read_only && !is_shipped(source) && !is_written(identity, members) {
                        plan.lose(from, NEVER_FILLED);
                    }
                } else if *starts_empty {
                    mount["fill"] = json!(false);
                } else if member.service.is_built() {
                    mount["fill"] = json!(true);
                }
                let stop_for_backup = !is_read_only && databases::is_database(member.service);
                let volume = Volume { identity, name: identity, size: None };
                plan.mount(from, &member.process, &volume, mount, stop_for_backup);
            }
        }
    }
}
