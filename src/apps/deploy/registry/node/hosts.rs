//! The registry's line in a node's `/etc/hosts`, by which CRI-O finds it.
//!
//! The file is mounted alone, so it is changed in place. In: an address. Out: nothing. IO: that file.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::net::IpAddr;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;

use bko_apps_core::config::REGISTRY;

use crate::error::Error;

/// Ends our line.
const MARK: &str = "# Written by bko-apps, which removes it when it ends.";

fn name() -> &'static str {
    REGISTRY.split_once(':').map_or(REGISTRY, |(name, _)| name)
}

/// Leads the registry's name to this address, or takes our line away.
pub(super) fn keep(path: &Path, address: Option<IpAddr>) -> Result<(), Error> {
    let mut file = File::options().read(true).write(true).open(path).map_err(Error::file("open", path))?;
    let mut old = Vec::new();
    // Two agents run while the DaemonSet is updated.
    file.lock().and_then(|()| file.read_to_end(&mut old)).map_err(Error::file("read", path))?;
    let new = edited(&old, address).map_err(|found| Error::ReplaceLine { name: name(), found })?;
    if new == old {
        return Ok(());
    }
    // Other programs take no lock. One that is rewriting the file loses nothing by a line at its end.
    if let Some(line) = new.strip_prefix(old.as_slice()) {
        let appended = File::options().append(true).open(path).and_then(|mut file| file.write_all(line));
        return appended.map_err(Error::file("write", path));
    }
    // What comes before our line is not written, so neither a reader nor a crash can find it missing.
    let same = old.iter().zip(&new).take_while(|(old, new)| old == new).count();
    let written = file.write_all_at(&new[same..], same as u64).and_then(|()| file.set_len(new.len() as u64));
    written.and_then(|()| file.sync_all()).map_err(Error::file("write", path))
}

/// Whether the node has put another file in the place of the mounted one, as `sed -i` does.
pub(super) fn is_replaced(path: &Path) -> bool {
    path.metadata().is_ok_and(|found| found.nlink() == 0)
}

/// The file as it should be, or the other address that a line of somebody else's gives the name.
fn edited(old: &[u8], address: Option<IpAddr>) -> Result<Vec<u8>, String> {
    let lines = || old.split_inclusive(|byte| *byte == b'\n');
    let is_ours = |line: &&[u8]| line.trim_ascii_end().ends_with(MARK.as_bytes());
    let theirs = Vec::from_iter(lines().filter(|line| !is_ours(line)));
    let mut new = theirs.concat();
    let Some(address) = address else { return Ok(new) };
    let named = Vec::from_iter(theirs.into_iter().filter_map(address_in));
    if let Some(other) = named.iter().find(|found| found.parse() != Ok(address)) {
        return Err(other.clone());
    }
    if named.is_empty() {
        let own = format!("{address} {} {MARK}\n", name());
        if lines().filter(is_ours).eq([own.as_bytes()]) {
            return Ok(old.to_vec());
        }
        new.extend(new.last().is_some_and(|last| *last != b'\n').then_some(b'\n'));
        new.extend(own.bytes());
    }
    Ok(new)
}

/// The address of a line that has the registry's name.
fn address_in(line: &[u8]) -> Option<String> {
    let line = String::from_utf8_lossy(line);
    let mut words = line.split('#').next()?.split_whitespace();
    let address = words.next()?;
    words.any(|word| word.eq_ignore_ascii_case(name())).then(|| address.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_line_comes_changes_and_goes() {
        let own = format!("10.96.0.50 registry.bko-apps.svc {MARK}\n");
        let (stale, by_hand) = (own.replace(".50", ".7"), "10.96.0.50\tother Registry.bko-apps.svc # mine\n");
        let near = "# 10.0.0.1 registry.bko-apps.svc\n10.0.0.2 registry.bko-apps.svc.example.org\n";
        let edit = |old: &str, address: &str| {
            edited(old.as_bytes(), address.parse().ok()).map(|new| String::from_utf8(new).unwrap())
        };
        for (old, want) in [
            (String::new(), own.clone()),
            ("::1 localhost".into(), format!("::1 localhost\n{own}")),
            (near.into(), format!("{near}{own}")),
            (format!("{own}::1 later\n"), format!("{own}::1 later\n")),
            (format!("{stale}::1 later\n{own}"), format!("::1 later\n{own}")),
            (format!("{stale}{by_hand}"), by_hand.into()),
        ] {
            assert_eq!(edit(&old, "10.96.0.50"), Ok(want), "{old}");
        }
        assert_eq!(edit(by_hand, "fd00::32"), Err("10.96.0.50".into()));
        assert_eq!(edit(&format!("::1 a\n{own}{by_hand}"), ""), Ok(format!("::1 a\n{by_hand}")));
        assert_eq!(edited(b"::1 a # \xe9\n", None).unwrap(), b"::1 a # \xe9\n");
    }
}
