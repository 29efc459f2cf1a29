//! Which file of a folder holds the settings. Pure: the caller reads the files.

use std::io;
use std::path::Path;

use bko_base::fault::Fault;

use super::stack::UnreadFile;
use super::{NAMES, SHARED_NAME, foreign, parse};
use crate::api::AppSpec;

/// A file that has been read.
#[derive(Debug)]
pub struct File {
    /// Its path, for errors.
    pub place: String,
    /// The app that it names.
    pub name: Option<String>,
    /// Its `create`: whether a deploy makes the app that it names.
    pub create: bool,
    /// Its `subPath`.
    pub sub_path: Option<String>,
    /// Its `build.context`.
    pub context: Option<String>,
    /// What it has, and nothing obeys.
    pub warnings: Vec<Fault>,
    /// The fields of an App that it covers.
    pub settings: AppSpec,
    /// The mounted files that [`Self::read_sources`] has yet to fill.
    pub(super) unread: Vec<UnreadFile>,
}

/// The file among those that `load` gives by name, and notes about those that are passed over.
///
/// # Errors
/// The file that counts cannot be read, or has a fault.
pub fn find(
    folder: &Path,
    load: impl Fn(&str) -> Option<io::Result<String>>,
) -> Result<(Option<File>, Vec<String>), String> {
    let (mut found, mut notes) = (None::<File>, Vec::new());
    for (name, text) in NAMES.into_iter().filter_map(|name| Some((name, load(name)?))) {
        let path = folder.join(name);
        let place = path.strip_prefix(".").unwrap_or(&path).display().to_string();
        if let Some(first) = &found {
            let is_ours = name != SHARED_NAME || text.is_ok_and(|text| foreign(&text).is_none());
            notes.extend(
                is_ours.then(|| format!("warning: {place} is ignored, because {} takes precedence", first.place)),
            );
            continue;
        }
        let text = text.map_err(|error| format!("cannot read {place}: {error}"))?;
        match (parse(&place, &text), foreign(&text)) {
            (Err(_), Some(key)) if name == SHARED_NAME => {
                notes.push(format!("{place} is ignored: its key \"{key}\" shows that it belongs to another platform"));
            }
            (file, _) => found = Some(file.map_err(|fault| fault.to_string())?),
        }
    }
    Ok((found, notes))
}
