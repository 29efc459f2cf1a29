//! The headers of a 64-bit Linux executable or library: what it runs on, and
//! what it asks of a loader. Reads headers only.

use std::io::{self, Read, Seek, SeekFrom};

use bko_base::arch::Arch;

/// Why a file cannot run in the image.
#[derive(Clone, Debug, thiserror::Error, PartialEq, Eq)]
pub enum ElfError {
    /// Not ELF at all: a script, or another system's executable.
    #[error("the file is not an ELF executable")]
    NotElf,
    /// ELF, but not what runs here.
    #[error("the ELF header is invalid: {0}")]
    Malformed(&'static str),
    /// It is built for another machine.
    #[error("the executable is built for {found}")]
    Machine {
        /// What it is built for.
        found: String,
    },
}

pub(super) const PT_LOAD: u32 = 1;
pub(super) const PT_DYNAMIC: u32 = 2;
pub(super) const PT_INTERP: u32 = 3;
pub(super) const DT_NEEDED: u64 = 1;
pub(super) const DT_STRTAB: u64 = 5;
pub(super) const DT_STRSZ: u64 = 10;
pub(super) const DT_SONAME: u64 = 14;
pub(super) const DT_RPATH: u64 = 15;
pub(super) const DT_RUNPATH: u64 = 29;
pub(super) const HEADER: usize = 64;
pub(super) const ENTRY: u16 = 56;
/// Far beyond any real loader's path.
const INTERPRETER_MAX: u64 = 4096;

/// The headers of a file that is fit for an architecture.
#[derive(Clone, Debug)]
pub struct Elf {
    pub(super) header: [u8; HEADER],
    pub(super) segments: Vec<Segment>,
    /// The absolute path of its loader. A static executable has none.
    pub loader: Option<String>,
}

/// A program header.
#[derive(Clone, Copy, Debug)]
pub(super) struct Segment {
    pub(super) kind: u32,
    pub(super) flags: u32,
    pub(super) offset: u64,
    pub(super) address: u64,
    pub(super) file_size: u64,
    pub(super) memory_size: u64,
    pub(super) align: u64,
}

impl Segment {
    fn parse(entry: &[u8]) -> Self {
        let [offset, address, file_size, memory_size, align] = [8, 16, 32, 40, 48].map(|at| u64_at(entry, at));
        Self { kind: u32_at(entry, 0), flags: u32_at(entry, 4), offset, address, file_size, memory_size, align }
    }

    pub(super) fn bytes(&self) -> Vec<u8> {
        let words = [self.offset, self.address, self.address, self.file_size, self.memory_size, self.align];
        let halves = [self.kind, self.flags].into_iter().flat_map(u32::to_le_bytes);
        halves.chain(words.into_iter().flat_map(u64::to_le_bytes)).collect()
    }
}

/// What a file asks of the loader: its dynamic section.
#[derive(Clone, Debug, Default)]
pub(super) struct Dynamic {
    /// Tags and their values, without the end mark.
    pub(super) entries: Vec<(u64, u64)>,
    pub(super) strings: Vec<u8>,
}

impl Dynamic {
    /// The texts of all entries with this tag, in order.
    pub(super) fn texts(&self, tag: u64) -> io::Result<Vec<String>> {
        let one = |(_, at): &(u64, u64)| text(self.strings.get(usize::try_from(*at).ok()?..)?);
        let all: Option<_> = self.entries.iter().filter(|entry| entry.0 == tag).map(one).collect();
        all.ok_or_else(|| malformed("a name in its dynamic section is not printable text"))
    }

    fn value(&self, tag: u64) -> Option<u64> {
        self.entries.iter().find(|entry| entry.0 == tag).map(|entry| entry.1)
    }
}

impl Elf {
    pub(super) fn loaded(&self) -> impl Iterator<Item = &Segment> {
        self.segments.iter().filter(|segment| segment.kind == PT_LOAD)
    }

    /// Reads the dynamic section. Without one, the file asks for nothing.
    pub(super) fn dynamic(&self, file: &mut (impl Read + Seek)) -> io::Result<Dynamic> {
        let Some(section) = self.segments.iter().find(|segment| segment.kind == PT_DYNAMIC) else {
            return Ok(Dynamic::default());
        };
        let section = part(file, section.offset, section.file_size)?;
        let entries = section.chunks_exact(16).map(|entry| (u64_at(entry, 0), u64_at(entry, 8)));
        let mut dynamic = Dynamic { entries: entries.take_while(|entry| entry.0 != 0).collect(), strings: Vec::new() };
        let offset = dynamic.value(DT_STRTAB).and_then(|address| self.offset_of(address));
        let place = offset.zip(dynamic.value(DT_STRSZ));
        let (offset, size) = place.ok_or_else(|| malformed("its dynamic section has no strings"))?;
        dynamic.strings = part(file, offset, size)?;
        Ok(dynamic)
    }

    fn offset_of(&self, address: u64) -> Option<u64> {
        self.loaded().find_map(|segment| {
            let within = address.checked_sub(segment.address).filter(|within| *within < segment.file_size)?;
            segment.offset.checked_add(within)
        })
    }
}

/// Reads and checks the headers of a file.
///
/// # Errors
/// Outer: it cannot be read. Inner: it is unfit.
pub fn check(file: &mut (impl Read + Seek), arch: Arch) -> io::Result<Result<Elf, ElfError>> {
    let start = part(file, 0, HEADER as u64)?;
    let Ok(header) = <[u8; HEADER]>::try_from(&start[..]) else {
        let is_elf = start.starts_with(b"\x7fELF");
        return Ok(Err(if is_elf { ElfError::Malformed("the file is truncated") } else { ElfError::NotElf }));
    };
    let (offset, count) = match program_headers(&header, arch) {
        Ok(found) => found,
        Err(error) => return Ok(Err(error)),
    };
    let size = u64::from(count) * u64::from(ENTRY);
    if offset.checked_add(size).is_none() {
        return Ok(Err(ElfError::Malformed("its program headers are out of range")));
    }
    let table = part(file, offset, size)?;
    if (table.len() as u64) < size {
        return Ok(Err(ElfError::Malformed("its program headers are truncated")));
    }
    let segments: Vec<_> = table.chunks_exact(ENTRY.into()).map(Segment::parse).collect();
    let mut loader = None;
    if let Some(named) = segments.iter().find(|segment| segment.kind == PT_INTERP) {
        loader = text(&part(file, named.offset, named.file_size.min(INTERPRETER_MAX))?);
        if !loader.as_ref().is_some_and(|path| path.starts_with('/')) {
            return Ok(Err(ElfError::Malformed("its loader has no absolute, printable path")));
        }
    }
    Ok(Ok(Elf { header, segments, loader }))
}

/// Offset and number of the program headers.
fn program_headers(header: &[u8; HEADER], arch: Arch) -> Result<(u64, u16), ElfError> {
    if !header.starts_with(b"\x7fELF") {
        return Err(ElfError::NotElf);
    }
    if header[4] != 2 || header[5] != 1 {
        return Err(ElfError::Malformed("it is not 64-bit little-endian"));
    }
    if !matches!(u16_at(header, 16), 2 | 3) {
        return Err(ElfError::Malformed("the file is not an executable"));
    }
    let machine = u16_at(header, 18);
    if machine != machine_of(arch) {
        let known = [Arch::Amd64, Arch::Arm64].into_iter().find(|arch| machine_of(*arch) == machine);
        let found = known.map_or_else(|| format!("ELF machine {machine}"), |arch| arch.to_string());
        return Err(ElfError::Machine { found });
    }
    let count = u16_at(header, 56);
    if count == 0 {
        return Err(ElfError::Malformed("it has no program headers"));
    }
    if u16_at(header, 54) != ENTRY {
        return Err(ElfError::Malformed("its program headers have an unknown size"));
    }
    Ok((u64_at(header, 32), count))
}

fn machine_of(arch: Arch) -> u16 {
    match arch {
        Arch::Amd64 => 62,
        Arch::Arm64 => 183,
    }
}

pub(super) fn malformed(why: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, ElfError::Malformed(why))
}

/// The text before the first zero, if a message can show it.
pub(super) fn text(bytes: &[u8]) -> Option<String> {
    let text = str::from_utf8(bytes.split(|byte| *byte == 0).next()?).ok()?;
    (!text.contains(char::is_control)).then(|| text.to_owned())
}

/// A part of a file, or less where the file ends.
fn part(file: &mut (impl Read + Seek), at: u64, size: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    file.seek(SeekFrom::Start(at))?;
    file.take(size).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn bytes_at<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    std::array::from_fn(|i| bytes[at + i])
}

fn u16_at(bytes: &[u8], at: usize) -> u16 {
    u16::from_le_bytes(bytes_at(bytes, at))
}

pub(super) fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes_at(bytes, at))
}

pub(super) fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes_at(bytes, at))
}
