//! The format of a support bundle: a tar.gz file with a manifest. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use bko_base::error::failed;
use flate2::Compression;
use flate2::write::GzEncoder;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::collection::{Collection, Content};
use super::redact::Redactor;
use crate::cli::exit::Failure;

/// The version of the layout. Raise it when a file or a field changes its meaning.
const FORMAT: u32 = 1;

/// The folder that holds all files.
const FOLDER: &str = "bko-support";

pub(super) const MANIFEST: &str = "manifest.json";

/// The masked files of a bundle.
pub(super) struct Archive {
    pub(super) manifest: Value,
    files: BTreeMap<String, String>,
    created: Timestamp,
}

impl Archive {
    /// Masks everything that was collected, including the names of files and the causes of gaps.
    pub(super) fn new(collection: Collection, redactor: &Redactor, created: Timestamp, since: Duration) -> Self {
        let mut files = BTreeMap::new();
        for (path, content) in collection.files {
            let text = match content {
                Content::Json(value) => format!("{:#}\n", redactor.json(&value)),
                Content::Text(text) => redactor.text(&text),
            };
            files.insert(redactor.text(&path), text);
        }
        let manifest = json!({
            "format": FORMAT,
            "created": created,
            "sinceSeconds": since.as_secs(),
            "files": Vec::from_iter(files.keys()),
            "gaps": redactor.json(&json!(collection.gaps)),
            "excluded": redactor.json(&json!(collection.excluded)),
        });
        Self { manifest, files, created }
    }

    /// The bytes of the archive. Fails if a file still has a secret.
    pub(super) fn pack(&self, redactor: &Redactor) -> Result<Vec<u8>, Failure> {
        let manifest = format!("{:#}\n", self.manifest);
        let others = self.files.iter().map(|(path, text)| (path.as_str(), text));
        let mut tar = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
        // The manifest comes first and has all paths, so the error below cannot quote a secret.
        for (path, text) in [(MANIFEST, &manifest)].into_iter().chain(others) {
            if redactor.finds_secret(text) {
                return Err(failed(format!("no file was written, because {path} still has a secret after masking"))
                    .hint(
                        "report this as a bug, with the output of `bko-install cluster check` after you have read it",
                    ));
            }
            let mut header = tar::Header::new_gnu();
            header.set_size(text.len() as u64);
            header.set_mode(0o600);
            header.set_mtime(u64::try_from(self.created.as_second()).unwrap_or_default());
            tar.append_data(&mut header, format!("{FOLDER}/{path}"), text.as_bytes())?;
        }
        Ok(tar.into_inner()?.finish()?)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;

    const SECRET: &str = "correct-horse-battery";

    fn archive(redactor: &Redactor) -> Archive {
        let mut collection = Collection::default();
        collection.add_text(format!("logs/{}.log", "long-name".repeat(15)), format!("login with {SECRET}\n"));
        collection.gap("events", format!("{SECRET} is refused"));
        Archive::new(collection, redactor, Timestamp::UNIX_EPOCH, Duration::from_secs(60))
    }

    #[test]
    fn the_manifest_comes_first_and_lists_files_and_masked_gaps() {
        let redactor = Redactor::new([SECRET]);
        let packed = archive(&redactor).pack(&redactor).unwrap();
        let mut files = Vec::new();
        for entry in tar::Archive::new(flate2::read::GzDecoder::new(packed.as_slice())).entries().unwrap() {
            let (mut entry, mut text) = (entry.unwrap(), String::new());
            entry.read_to_string(&mut text).unwrap();
            files.push((entry.path().unwrap().display().to_string(), text));
        }
        assert_eq!(files[0].0, "bko-support/manifest.json");
        let manifest: Value = serde_json::from_str(&files[0].1).unwrap();
        assert_eq!(manifest["format"], 1);
        assert_eq!(manifest["gaps"], json!([{"what": "events", "cause": "*** is refused"}]));
        assert_eq!(files[1].0, format!("bko-support/{}", manifest["files"][0].as_str().unwrap()));
        assert_eq!(files[1].1, "login with ***\n");
    }

    #[test]
    fn a_secret_that_masking_has_missed_prevents_the_archive() {
        let redactor = Redactor::new([SECRET]);
        let mut archive = archive(&redactor);
        archive.files.insert("values.json".into(), format!("a {SECRET}"));
        let error = archive.pack(&redactor).unwrap_err().into_problem().error;
        assert_eq!(error, "no file was written, because values.json still has a secret after masking");
    }
}
