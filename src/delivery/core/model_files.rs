//! The files of `semantic/` as the keys of a ConfigMap. Lint and the controller both ask here. Pure.

use std::collections::BTreeMap;

use bko_base::fault::Fault;

use crate::label_syntax::is_plain;

/// The folder of a package that holds the model.
pub const FOLDER: &str = "semantic/";
/// The API server stores 1 MiB.
const LARGEST: usize = 900 * 1024;

/// A file's key in the ConfigMap. A key cannot hold `/`, so that becomes `__`.
pub fn key(file: &str) -> String {
    file.replace('/', "__")
}

/// Why no ConfigMap can hold these files, each given by its path below [`FOLDER`] and its size.
pub fn faults<'a>(files: impl Iterator<Item = (&'a str, usize)>) -> Vec<Fault> {
    let (mut faults, mut paths, mut total) = (Vec::new(), BTreeMap::new(), 0_usize);
    for (path, size) in files {
        total += path.len() + size;
        let key = key(path);
        let message = if !is_plain(&key) {
            "a ConfigMap's key may have only A-Z, a-z, 0-9, \"-\", \"_\" and \".\": rename the file".to_owned()
        } else if key.starts_with("..") {
            "a ConfigMap's key may not begin with \"..\": rename the file".to_owned()
        } else if key.len() > 253 {
            "a ConfigMap's key may have 253 characters at most, with \"__\" for \"/\": shorten the path".to_owned()
        } else if let Some(other) = paths.insert(key.clone(), path) {
            format!("this file and {FOLDER}{other} would both be the key {key:?} of the ConfigMap: rename one")
        } else {
            continue;
        };
        faults.push(Fault::of(format!("{FOLDER}{path}"), message));
    }
    if total > LARGEST {
        let size = total.div_ceil(1024);
        let message = format!("the folder has {size} KiB, but only 900 KiB fit in a ConfigMap: split the package");
        faults.push(Fault::of(FOLDER, message));
    }
    faults
}
