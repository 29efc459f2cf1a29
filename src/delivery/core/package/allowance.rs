//! Bounds the packages that a server holds for one cell. A few KiB in a registry can unpack to 16 MiB. IO: none.

use std::sync::{Arc, Weak};

use super::{Package, source};

/// Unpacked bytes of all manifests layers together.
const BYTES: u64 = 64 << 20;

/// The packages that are in use in one cell, with their sizes.
#[derive(Debug, Default)]
pub struct Allowance(Vec<(Weak<Package>, u64)>);

impl Allowance {
    /// Counts a package for as long as somebody holds it.
    ///
    /// # Errors
    /// It does not fit.
    pub fn admit(&mut self, package: &Arc<Package>) -> Result<(), String> {
        let new = Arc::downgrade(package);
        self.0.retain(|(held, _)| held.strong_count() > 0 && !held.ptr_eq(&new));
        let kept = package.files.iter().filter(|file| source::is_manifest(&file.path));
        let size: u64 = kept.map(|file| file.size).sum();
        if size + self.0.iter().map(|(_, size)| size).sum::<u64>() > BYTES {
            return Err(format!(
                "the manifests of this cell's packages would exceed {} MiB: remove a package, or use another cell",
                BYTES >> 20
            ));
        }
        self.0.push((new, size));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::package::File;

    #[test]
    fn a_package_counts_once_and_while_it_is_held() {
        let file = |path: &str| File { path: path.into(), size: 16 << 20, ..File::default() };
        let large = || Arc::new(Package { files: vec![file("semantic/a"), file("src/a")], ..Package::default() });
        let (mut allowance, mut held) = (Allowance::default(), vec![large(), large(), large(), large()]);
        assert!(held.iter().chain(&held).all(|package| allowance.admit(package).is_ok()));
        assert!(allowance.admit(&large()).is_err());
        held.pop();
        assert!(allowance.admit(&large()).is_ok());
    }
}
