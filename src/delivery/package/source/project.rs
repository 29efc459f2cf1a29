//! Finds a data set in `datasets/`, where a project of DataKit keeps those that its packages share. IO: files.

use std::path::Path;

use ignore::gitignore::Gitignore;

/// The package's folder, and the project above `NAME/` or `transforms/NAME/`.
const FOLDERS: [&str; 3] = ["", "../", "../../"];

/// The nearest file of a data set, as a path from the package's folder.
pub(super) fn dataset(root: &Path, name: &str, ignored: &Gitignore) -> Option<String> {
    let files = ["/dataset.yaml", "/dk.yaml", ".yaml"].map(|end| format!("datasets/{name}{end}"));
    for up in FOLDERS {
        let folder = root.join(up);
        let is_wanted =
            |file: &&String| !up.is_empty() || !ignored.matched_path_or_any_parents(file, false).is_ignore();
        if let Some(file) = files.iter().filter(is_wanted).find(|file| is_plain(&folder, file)) {
            return Some(format!("{up}{file}"));
        }
        // What lies above a repository differs from clone to clone, and so would the digest.
        if folder.join(".git").exists() {
            break;
        }
    }
    None
}

/// Whether a file exists, with no link on the way. A link could bring any file of the host into a package.
fn is_plain(folder: &Path, file: &str) -> bool {
    let mut steps = Path::new(file).ancestors().filter(|step| !step.as_os_str().is_empty());
    folder.join(file).is_file() && !steps.any(|step| folder.join(step).is_symlink())
}
