//! Files that a person names, read up to a limit: the name may be that of a device or of a pipe without end.
//! IO: reads them.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// Most bytes of such a file: as many as the YAML parser takes.
pub const LARGEST: usize = bko_base::yaml::MAX_BYTES;

/// [`std::fs::read`] with the limit.
///
/// # Errors
/// It cannot be read, or has more than [`LARGEST`] bytes.
pub fn read(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    read_from(File::open(path)?)
}

/// The same for what is open, such as standard input.
///
/// # Errors
/// As of [`read`].
pub fn read_from(source: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if source.take(LARGEST as u64 + 1).read_to_end(&mut bytes)? > LARGEST {
        let why = format!("the file is larger than the limit of {} MiB", LARGEST >> 20);
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, why));
    }
    Ok(bytes)
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "reads files")]
mod tests {
    use super::*;

    #[test]
    fn the_largest_file_is_read_whole_and_one_without_end_is_refused() {
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(LARGEST as u64).unwrap();
        assert_eq!(read(file.path()).unwrap().len(), LARGEST);
        file.as_file().set_len(LARGEST as u64 + 1).unwrap();
        for path in [file.path(), Path::new("/dev/zero")] {
            assert!(read(path).unwrap_err().to_string().contains("limit of 8 MiB"), "{path:?}");
        }
    }
}
