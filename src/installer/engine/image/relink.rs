//! New headers for a dynamic executable, which name another loader and another folder of libraries. Pure.
//!
//! What the executable loads stays where it is. One more segment follows it, with the program headers, the
//! loader's path, the dynamic section and its strings.

use std::io;

use super::elf::{
    DT_NEEDED, DT_RPATH, DT_RUNPATH, DT_STRSZ, DT_STRTAB, Dynamic, ENTRY, Elf, HEADER, PT_DYNAMIC, PT_INTERP, PT_LOAD,
    Segment, malformed,
};

const PT_PHDR: u32 = 6;
const READ_WRITE: u32 = 6;
/// The largest page of any architecture.
const PAGE: u64 = 64 * 1024;

/// How the copy differs from the original.
pub(super) struct Relinked {
    /// Its first bytes.
    pub(super) header: [u8; HEADER],
    /// How much of the original it keeps. The rest is symbols and debugging information.
    pub(super) kept: u64,
    /// Where the new segment begins.
    pub(super) offset: u64,
    pub(super) segment: Vec<u8>,
}

/// Makes `loader` the executable's loader, and has it load all `libraries` from `folder`.
pub(super) fn relink(
    elf: &Elf,
    dynamic: Dynamic,
    loader: &str,
    folder: &str,
    libraries: &[&str],
) -> io::Result<Relinked> {
    let (kept, offset, base) = extent(elf).ok_or_else(|| malformed("its segments are out of range"))?;
    let Dynamic { mut entries, strings } = redirect(dynamic, folder, libraries)?;
    let count = u16::try_from(elf.segments.len() + 1).map_err(|_| malformed("it has too many program headers"))?;
    let sizes = [usize::from(count) * usize::from(ENTRY), (entries.len() + 1) * 16, strings.len(), loader.len() + 1];
    let mut end = offset;
    let [table, section, names, interpreter] = sizes.map(|size| {
        end += size as u64;
        (end - size as u64, size as u64)
    });
    let placed = |segment, (offset, size): (u64, u64)| Segment {
        offset,
        address: base + offset,
        file_size: size,
        memory_size: size,
        ..segment
    };

    let mut segments = elf.segments.clone();
    for segment in &mut segments {
        match segment.kind {
            PT_PHDR => *segment = placed(*segment, table),
            PT_DYNAMIC => *segment = placed(*segment, section),
            PT_INTERP => *segment = placed(*segment, interpreter),
            _ => {}
        }
    }
    // Loaded segments are listed by address. The loader writes to the dynamic section.
    segments
        .push(placed(Segment { kind: PT_LOAD, flags: READ_WRITE, align: PAGE, ..segments[0] }, (offset, end - offset)));
    for (tag, value) in &mut entries {
        match *tag {
            DT_STRTAB => *value = base + names.0,
            DT_STRSZ => *value = names.1,
            _ => {}
        }
    }

    let mut segment: Vec<u8> = segments.iter().flat_map(Segment::bytes).collect();
    segment.extend(entries.into_iter().chain([(0, 0)]).flat_map(<[u64; 2]>::from).flat_map(u64::to_le_bytes));
    segment.extend(strings);
    segment.extend(loader.bytes().chain([0]));
    let mut header = elf.header;
    header[32..40].copy_from_slice(&offset.to_le_bytes());
    header[56..58].copy_from_slice(&count.to_le_bytes());
    // The section headers are not kept.
    header[40..48].fill(0);
    header[60..64].fill(0);
    Ok(Relinked { header, kept, offset, segment })
}

/// The end of what is loaded from the file, the first free page beyond that in both file and memory, and the
/// address of the file's start. Linux before 5.18 takes the program headers to be at that address plus their offset.
fn extent(elf: &Elf) -> Option<(u64, u64, u64)> {
    let first = elf.loaded().next()?;
    let base = first.address.checked_sub(first.offset)?;
    let (mut kept, mut used) = (0, 0);
    for segment in elf.loaded() {
        kept = segment.offset.checked_add(segment.file_size)?.max(kept);
        used = segment.address.checked_add(segment.memory_size)?.checked_sub(base)?.max(used);
    }
    Some((kept, kept.max(used).checked_next_multiple_of(PAGE)?, base))
}

/// The executable asks for every library itself, so that no library's own search path is ever used.
/// `RPATH` comes before the environment, unlike `RUNPATH`.
fn redirect(mut dynamic: Dynamic, folder: &str, libraries: &[&str]) -> io::Result<Dynamic> {
    let needed = dynamic.texts(DT_NEEDED)?;
    let further = libraries.iter().filter(|name| !needed.iter().any(|known| known == *name));
    dynamic.entries.retain(|(tag, _)| ![DT_RPATH, DT_RUNPATH].contains(tag));
    for (tag, text) in further.map(|name| (DT_NEEDED, *name)).chain([(DT_RPATH, folder)]) {
        dynamic.entries.push((tag, dynamic.strings.len() as u64));
        dynamic.strings.extend(text.bytes().chain([0]));
    }
    Ok(dynamic)
}
