//! `shpyrd.yaml`: which file holds the settings. Only [`read`] and [`open`] do IO.

mod keys;
mod reader;
mod shpyrd;

use std::io::{self, Read};
use std::path::Path;

use bko_apps_core::api::AppSpec;
pub(super) use bko_apps_core::settings_file::NAMES;
use bko_apps_core::settings_file::{SHARED_NAME, foreign};
use bko_base::document;
use bko_base::fault::Fault;

use crate::ops::{Outcome, Settings, usage};

/// Bytes of a file that a person writes.
const LONGEST: u64 = 1 << 20;

#[derive(Debug)]
pub(super) struct File {
    pub(super) place: String,
    pub(super) name: Option<String>,
    pub(super) sub_path: Option<String>,
    /// `build.context`.
    pub(super) context: Option<String>,
    /// What the file has, and nothing obeys.
    pub(super) warnings: Vec<Fault>,
    settings: AppSpec,
}

/// All of a small file in UTF-8 or UTF-16.
pub(super) fn text(from: impl Read) -> io::Result<String> {
    bytes(from).and_then(bko_base::text::of_file)
}

pub(super) fn bytes(from: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if from.take(LONGEST + 1).read_to_end(&mut bytes)? as u64 > LONGEST {
        return Err(io::Error::other("it has more than 1 MiB"));
    }
    Ok(bytes)
}

/// The file of a folder, if it has one.
pub(super) fn read(folder: &Path) -> Outcome<Option<File>> {
    Ok(find(folder, |name| on_disk(&folder.join(name)))?.0)
}

/// Whether the file exists, and is not the `app.yaml` of another platform.
pub(super) fn is_ours(path: &Path) -> bool {
    on_disk(path).is_some_and(|text| !path.ends_with(SHARED_NAME) || text.is_ok_and(|text| foreign(&text).is_none()))
}

pub(super) fn on_disk(path: &Path) -> Option<io::Result<String>> {
    path.exists().then(|| std::fs::File::open(path).and_then(text))
}

/// The file that somebody has named.
pub(super) fn open(path: &Path) -> Outcome<File> {
    let place = path.display().to_string();
    keys::parse(&place, &readable(&place, std::fs::File::open(path).and_then(text))?).map_err(usage)
}

fn readable(place: &str, text: io::Result<String>) -> Outcome<String> {
    text.map_err(|error| usage(format!("cannot read {place}: {error}")))
}

/// The file among those that `load` gives by name, and notes about those that are passed over.
pub(super) fn find(
    folder: &Path,
    load: impl Fn(&str) -> Option<io::Result<String>>,
) -> Outcome<(Option<File>, Vec<String>)> {
    let (mut found, mut notes) = (None::<File>, Vec::new());
    for (name, text) in NAMES.into_iter().filter_map(|name| Some((name, load(name)?))) {
        let path = folder.join(name);
        let place = path.strip_prefix(".").unwrap_or(&path).display().to_string();
        if let Some(first) = &found {
            let is_ours = name != SHARED_NAME || text.is_ok_and(|text| foreign(&text).is_none());
            notes.extend(is_ours.then(|| format!("warning: {place} is not read, since {} comes first", first.place)));
            continue;
        }
        let text = readable(&place, text)?;
        match (keys::parse(&place, &text), foreign(&text)) {
            (Err(_), Some(key)) if name == SHARED_NAME => {
                notes.push(format!("{place} is not read: with the key \"{key}\", it is that of another platform"));
            }
            (file, _) => found = Some(file.map_err(usage)?),
        }
    }
    Ok((found, notes))
}

/// What `init` writes.
pub(super) fn template(name: &str) -> String {
    format!(
        "name: {}\n\n\
         # Process types come from the Procfile. Without one, `web` runs the image's own command.\n\
         # processes:\n#   web:\n#     port: 8080\n#     healthCheck:\n#       path: /\n\n\
         # Variables that are not secret. Set secret ones with `bko-install app config set`.\n\
         # env:\n#   LOG_LEVEL: info\n",
        if document::parse_value(name).is_ok_and(|value| value == name) { name.into() } else { format!("\"{name}\"") }
    )
}

impl File {
    pub(super) fn into_settings(self) -> Settings {
        Settings { place: self.place, spec: self.settings }
    }
}

#[cfg(test)]
mod tests;
