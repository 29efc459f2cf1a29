//! Reads the tar of `restic dump` so that its entries can be written again with all their metadata.
//!
//! The crate `tar` splits PAX records at line breaks, which file names and attributes may contain.

use std::ffi::OsStr;
use std::io::{self, Read, Write};
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use tar::{Builder, EntryType, Header};

const BLOCK: u64 = 512;

/// An entry without its content.
pub(super) struct Entry {
    pub(super) path: PathBuf,
    header: Header,
    /// Its PAX records, without that of its size.
    records: Vec<u8>,
}

pub(super) struct TarStream<'a> {
    /// Limited to the content of the current entry.
    input: io::Take<&'a mut dyn Read>,
    padding: u64,
}

impl<'a> TarStream<'a> {
    pub(super) fn new(input: &'a mut dyn Read) -> Self {
        Self { input: Read::take(input, 0), padding: 0 }
    }

    /// Moves to the next entry.
    pub(super) fn advance(&mut self) -> anyhow::Result<Option<Entry>> {
        let Some(mut header) = self.header()? else { return Ok(None) };
        let mut extended = Vec::new();
        if header.entry_type() == EntryType::XHeader {
            self.copy_to(&mut extended)?;
            header = self.header()?.context("the tar ends within an entry")?;
        }
        let mut entry = Entry { path: header.path()?.into_owned(), header, records: Vec::new() };
        let mut rest = extended.as_slice();
        while !rest.is_empty() {
            let (record, field) = first_record(rest).context("the tar has a malformed PAX record")?;
            rest = &rest[record.len()..];
            if let Some(path) = field.strip_prefix(b"path=") {
                entry.path = OsStr::from_bytes(path).into();
            }
            match field.strip_prefix(b"size=") {
                Some(size) => self.begin_content(str::from_utf8(size)?.parse()?),
                None => entry.records.extend(record),
            }
        }
        Ok(Some(entry))
    }

    /// Writes the content of the current entry.
    pub(super) fn copy_to(&mut self, output: &mut dyn Write) -> anyhow::Result<()> {
        io::copy(&mut self.input, output)?;
        ensure!(self.input.limit() == 0, "the tar ends within an entry");
        Ok(())
    }

    /// Appends `entry`, which may come from another tar, with the content of the current entry.
    pub(super) fn append_as(&mut self, mut entry: Entry, output: &mut Builder<impl Write>) -> io::Result<()> {
        if !entry.records.is_empty() {
            let mut header = Header::new_ustar();
            header.set_entry_type(EntryType::XHeader);
            header.set_size(entry.records.len() as u64);
            header.set_cksum();
            output.append(&header, entry.records.as_slice())?;
        }
        entry.header.set_size(self.input.limit());
        entry.header.set_cksum();
        output.append(&entry.header, &mut self.input)
    }

    fn header(&mut self) -> anyhow::Result<Option<Header>> {
        self.input.set_limit(self.input.limit() + self.padding);
        self.copy_to(&mut io::sink())?;
        let mut header = Header::new_old();
        self.input.get_mut().read_exact(header.as_mut_bytes())?;
        if header.as_bytes().iter().all(|byte| *byte == 0) {
            return Ok(None);
        }
        self.begin_content(header.entry_size()?);
        Ok(Some(header))
    }

    fn begin_content(&mut self, size: u64) {
        self.input.set_limit(size);
        self.padding = size.next_multiple_of(BLOCK) - size;
    }
}

impl Entry {
    pub(super) fn is_file(&self) -> bool {
        self.header.entry_type().is_file()
    }
}

/// The record `LENGTH KEY=VALUE\n` at the start, and its `KEY=VALUE`.
fn first_record(records: &[u8]) -> Option<(&[u8], &[u8])> {
    let space = records.iter().position(|byte| *byte == b' ')?;
    let length: usize = str::from_utf8(&records[..space]).ok()?.parse().ok()?;
    let record = records.get(..length)?;
    Some((record, record.get(space + 1..)?.strip_suffix(b"\n")?))
}
