//! A forge's `tar.gz` of a repository → its templates. Nothing is written to a disk, and links are passed over.
//! IO: the reader that it is given.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::io::{self, Read};

use bko_base::printable;
use flate2::read::GzDecoder;

use super::Catalogue;
use super::template::{COOLIFY_FILE, DOKPLOY_FILE, DOKPLOY_METADATA, Template, check_name};

const MAX_UNPACKED_BYTES: u64 = 1 << 30;
/// The size limit of the headers between two files. The tar reader holds a long name in memory, whatever its size.
const MAX_HEADER_BYTES: u64 = 64 << 10;
const MAX_FILE_BYTES: u64 = 1 << 20;
/// The size limit of the files of all templates together, which stay in memory.
const MAX_KEPT_BYTES: usize = 32 << 20;
const MAX_TEMPLATES: usize = 5000;
const DOKPLOY_FILES: [&str; 4] = [DOKPLOY_FILE, DOKPLOY_METADATA, "template.toml", ".env"];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Layout {
    Coolify,
    Dokploy,
}

/// The files of a template so far, or why it is left out.
type Files = Result<BTreeMap<String, String>, String>;

pub(super) fn read(archive: impl Read) -> io::Result<Catalogue> {
    let limit = Cell::new(MAX_HEADER_BYTES);
    let mut archive = tar::Archive::new(Limited { inner: GzDecoder::new(archive), position: 0, limit: &limit });
    let mut found: BTreeMap<(String, Layout), Files> = BTreeMap::new();
    let mut kept_bytes = 0;
    for entry in archive.entries()? {
        let mut entry = entry?;
        let end = entry.raw_file_position().saturating_add(entry.size());
        if end > MAX_UNPACKED_BYTES {
            return Err(io::Error::other(format!("it unpacks to more than {} GiB", MAX_UNPACKED_BYTES >> 30)));
        }
        limit.set(end + MAX_HEADER_BYTES);
        let path = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        let Some((layout, name, file)) = locate(&path).filter(|_| entry.header().entry_type().is_file()) else {
            continue;
        };
        let mut bytes = Vec::new();
        entry.by_ref().take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)?;
        kept_bytes += name.len() + bytes.len();
        let slot = found.entry((name.to_owned(), layout)).or_insert_with(|| check_name(name).map(|()| BTreeMap::new()));
        if let Ok(files) = slot
            && let Err(why) = add(files, file, bytes)
        {
            *slot = Err(why);
        }
        if kept_bytes > MAX_KEPT_BYTES || found.len() > MAX_TEMPLATES {
            let mebibytes = MAX_KEPT_BYTES >> 20;
            return Err(io::Error::other(format!(
                "it has more than {MAX_TEMPLATES} templates or {mebibytes} MiB of them"
            )));
        }
    }
    if found.is_empty() {
        return Err(io::Error::other(
            "it has neither templates/compose/NAME.yaml nor blueprints/NAME/docker-compose.yml",
        ));
    }
    Ok(assemble(found))
}

/// The template that a path belongs to, and the name of the file in it. A forge puts all paths below one folder.
fn locate(path: &str) -> Option<(Layout, &str, &str)> {
    let parts: Vec<&str> = path.split('/').collect();
    match parts[..] {
        [_, "templates", "compose", file] => {
            let name = file.strip_suffix(".yaml").or_else(|| file.strip_suffix(".yml"))?;
            Some((Layout::Coolify, name, COOLIFY_FILE))
        }
        [_, "blueprints", name, file] if DOKPLOY_FILES.contains(&file) => Some((Layout::Dokploy, name, file)),
        _ => None,
    }
}

fn add(files: &mut BTreeMap<String, String>, file: &str, bytes: Vec<u8>) -> Result<(), String> {
    if bytes.len() as u64 > MAX_FILE_BYTES {
        return Err(format!("one of its files is larger than {} MiB", MAX_FILE_BYTES >> 20));
    }
    let text = bko_base::text::of_file(bytes).map_err(|_| "one of its files is not text in UTF-8".to_owned())?;
    match files.insert(file.to_owned(), text) {
        Some(_) => Err("two files have this name".to_owned()),
        None => Ok(()),
    }
}

fn assemble(found: BTreeMap<(String, Layout), Files>) -> Catalogue {
    let mut catalogue = Catalogue::default();
    for ((name, layout), files) in found {
        let template = files.and_then(|files| match layout {
            Layout::Coolify => Ok(Template::of_coolify(&name, files)),
            Layout::Dokploy if catalogue.templates.contains_key(&name) => {
                Err("templates/compose has the same name as blueprints, and is used instead".to_owned())
            }
            Layout::Dokploy => {
                Template::of_dokploy(&name, files).map(Some).ok_or_else(|| format!("it has no {DOKPLOY_FILE}"))
            }
        });
        match template {
            Ok(template) => catalogue.templates.extend(template.map(|template| (name, template))),
            Err(why) => {
                catalogue.warnings.push(format!("template \"{}\" is left out: {why}", printable::line(&name, 64)));
            }
        }
    }
    catalogue
}

/// Fails beyond a position that its owner moves on.
struct Limited<'a, R> {
    inner: R,
    position: u64,
    limit: &'a Cell<u64>,
}

impl<R: Read> Read for Limited<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.inner.read(buffer)?;
        self.position += length as u64;
        if self.position > self.limit.get() {
            return Err(io::Error::other(format!(
                "a header of its archive is larger than {} KiB",
                MAX_HEADER_BYTES >> 10
            )));
        }
        Ok(length)
    }
}
