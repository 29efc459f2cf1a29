//! The file that remembers the resets of cold caches beyond the life of their projects. IO: that file.
#![expect(clippy::disallowed_methods, reason = "shell: reads the state folder, and dates resets")]

use std::io;
use std::sync::Mutex;

use bko_farm_core::cold_cache::generation::{self, Resets};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::certificates::replace;
use super::layout::Layout;

/// The file's name in the state folder.
pub(super) const FILE: &str = "generations.json";

const VERSION: u32 = 1;

#[derive(Deserialize, Serialize)]
struct Stored {
    version: u32,
    resets: Resets,
}

/// The last reset of each project. The error names the file.
pub(super) fn read(layout: &Layout) -> Result<Resets, String> {
    let path = layout.root().join(FILE);
    let unreadable = |why: &dyn std::fmt::Display| format!("cannot read \"{}\": {why}", path.display());
    let text = match std::fs::read_to_string(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Resets::new()),
        text => text.map_err(|error| unreadable(&error))?,
    };
    match serde_json::from_str::<Stored>(&text).map_err(|error| unreadable(&error))? {
        Stored { version: VERSION, resets } => Ok(resets),
        Stored { version, .. } => Err(unreadable(&format!("its version {version} needs a newer release"))),
    }
}

/// Gives a project's cold cache a new name. The error names the file.
pub(super) fn record(layout: &Layout, key: &str) -> Result<(), String> {
    static WRITING: Mutex<()> = Mutex::new(());
    let _turn = bko_runtime::lock(&WRITING);
    let (path, mut resets) = (layout.root().join(FILE), read(layout)?);
    generation::record(&mut resets, key, Timestamp::now());
    let text = serde_json::to_vec(&Stored { version: VERSION, resets }).map_err(io::Error::other);
    text.and_then(|text| replace(&path, &text)).map_err(|error| format!("cannot write \"{}\": {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resets_are_kept_and_a_file_that_cannot_be_read_is_never_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let layout = Layout::new(folder.path().to_owned()).unwrap();
        assert_eq!(read(&layout), Ok(Resets::new()));
        for key in ["p1", "p2"] {
            record(&layout, key).unwrap();
        }
        assert_eq!(read(&layout).unwrap().into_keys().collect::<Vec<_>>(), ["p1", "p2"]);
        for text in ["{", r#"{"version": 2, "resets": {}}"#] {
            std::fs::write(folder.path().join(FILE), text).unwrap();
            assert!(record(&layout, "p1").unwrap_err().contains(FILE));
            assert_eq!(std::fs::read_to_string(folder.path().join(FILE)).unwrap(), text);
        }
    }
}
