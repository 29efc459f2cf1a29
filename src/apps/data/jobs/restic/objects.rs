//! The objects of a bucket as one tar, in the order of their keys.
//!
//! The PAX field `comment` of each entry, which tar ignores, has the key and the headers as JSON. The entry's name is
//! the key too, if a file can have that name.

use std::io::{Read, Write};

use anyhow::Context as _;
use bko_apps_data_core::restic::Contents;
use bko_base::error::{Problem, hinted};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tar::{Archive, Builder, EntryType, Header};

use super::bucket::Bucket;

const COMMENT: &str = "comment";

#[derive(Deserialize, Serialize)]
pub(super) struct Object {
    pub(super) key: String,
    pub(super) headers: Vec<(String, String)>,
}

/// Notes in `left_out` what it cannot read.
pub(super) fn pack(
    bucket: &Bucket<'_>,
    output: &mut dyn Write,
    left_out: &mut Option<Problem>,
) -> anyhow::Result<Contents> {
    let (mut tar, mut contents) = (Builder::new(output), Contents::default());
    for key in bucket.keys() {
        let key = key?;
        if matches!(key.as_str(), "." | "..") {
            *left_out = Some(hinted(
                format!("the backup is missing the object {key:?}, whose key cannot be used in a URL"),
                "delete that object",
            ));
            continue;
        }
        // The app may have deleted it since the listing.
        let Some(body) = bucket.get(&key)? else { continue };
        let (name, object) = (file_name(&key), Object { key, headers: body.headers() });
        tar.append_pax_extensions([("path", name.as_bytes()), (COMMENT, &serde_json::to_vec(&object)?)])?;
        let mut header = Header::new_ustar();
        header.set_path("object")?;
        header.set_entry_type(EntryType::Regular);
        header.set_mode(0o644);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(body.modified());
        header.set_size(body.size);
        header.set_cksum();
        contents = Contents { count: contents.count + 1, bytes: contents.bytes + body.size };
        tar.append(&header, body).with_context(|| format!("cannot copy the object {:?}", object.key))?;
    }
    tar.finish()?;
    Ok(contents)
}

/// Gives `each` every object with its size and its bytes.
pub(super) fn unpack(
    tar: &mut dyn Read,
    mut each: impl FnMut(&Object, u64, &mut dyn Read) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    for entry in Archive::new(tar).entries()? {
        let mut entry = entry?;
        let mut fields = entry.pax_extensions()?.into_iter().flatten().flatten();
        let comment = fields.find(|field| field.key() == Ok(COMMENT)).context("an entry of the tar has no key")?;
        let object = bko_base::json::from_slice(comment.value_bytes())?;
        each(&object, entry.size(), &mut entry)?;
    }
    Ok(())
}

fn file_name(key: &str) -> String {
    let is_name =
        |part: &str| !matches!(part, "" | "." | "..") && part.len() <= 255 && !part.contains(char::is_control);
    if key.split('/').all(is_name) { key.into() } else { format!(".odd/{}", hex::encode(Sha256::digest(key))) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_that_no_file_can_have_gets_another_name() {
        assert_eq!(file_name("photos/ä b.jpg"), "photos/ä b.jpg");
        for key in ["/a", "a/", "a//b", "../a", "a\nb", &"x".repeat(256)] {
            assert!(file_name(key).starts_with(".odd/"), "{key}");
        }
    }
}
