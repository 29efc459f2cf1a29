//! The end of a daemon's log, for the dashboard. IO: reads the log files in the state folder.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::Path;

use bko_farm_dashboard::DaemonLogItem;

/// How much of each file is read, from its end.
const MAX_BYTES: u64 = 1 << 20;

/// The last `tail` lines of these files, which are named from the oldest to the newest.
pub(super) fn last_lines(files: &[impl AsRef<Path>], tail: Option<u32>) -> io::Result<Vec<DaemonLogItem>> {
    let mut lines = Vec::new();
    for file in files {
        let (text, is_cut) = match read_end(file.as_ref()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            read => read?,
        };
        if is_cut {
            // Older lines would not join up with these.
            lines.clear();
        }
        lines.extend(text.lines().skip(is_cut.into()).map(str::to_owned));
    }
    if lines.is_empty() {
        let note = "the daemon has not printed anything yet".to_owned();
        return Ok(vec![DaemonLogItem { note: Some(note), ..DaemonLogItem::default() }]);
    }
    let skipped = tail.map_or(0, |tail| lines.len().saturating_sub(tail as usize));
    let item = |text| DaemonLogItem { text: Some(text), ..DaemonLogItem::default() };
    Ok(lines.into_iter().skip(skipped).map(item).collect())
}

/// The end of a file, and whether its beginning was left out.
fn read_end(path: &Path) -> io::Result<(String, bool)> {
    let (mut file, mut bytes) = (File::open(path)?, Vec::new());
    let start = file.metadata()?.len().saturating_sub(MAX_BYTES);
    file.seek(SeekFrom::Start(start))?;
    file.take(MAX_BYTES).read_to_end(&mut bytes)?;
    Ok((String::from_utf8_lossy(&bytes).into_owned(), start > 0))
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[test]
    fn the_end_spans_both_files_and_has_no_partial_line() {
        let folder = tempfile::tempdir().unwrap();
        let files = ["older", "newer"].map(|name| folder.path().join(name));
        let write = |index: usize, text: &str| File::create(&files[index]).unwrap().write_all(text.as_bytes()).unwrap();
        let read = |tail| Vec::from_iter(last_lines(&files, tail).unwrap().into_iter().filter_map(|item| item.text));
        assert!(last_lines(&files, None).unwrap()[0].note.is_some());
        write(0, "a\nb\n");
        write(1, "c\n");
        assert_eq!(read(Some(2)), ["b", "c"]);
        write(1, &format!("{}\nd\n", "x".repeat(1 << 20)));
        assert_eq!(read(None), ["d"]);
    }
}
