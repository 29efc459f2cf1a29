//! Files of the bundle that are compiled into the executable.

use include_dir::{Dir, include_dir};

/// A folder of the repository: its path, such as `manifests/server`, and its files.
pub type Folder = (&'static str, Dir<'static>);

/// A [`Folder`] with some files of a folder that several families have files in, such as `profiles`. The first
/// argument leads from the calling member to the root of the repository.
#[macro_export]
macro_rules! some_of {
    ($root:literal, $folder:literal, [$($file:literal),+ $(,)?]) => {
        ($folder, include_dir::Dir::new("", &[$(include_dir::DirEntry::File(include_dir::File::new(
            $file,
            include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/", $root, "/", $folder, "/", $file)),
        ))),+]))
    };
}

/// The folders that all families share.
static SHARED: [Folder; 2] = [
    ("manifests/bootstrap", include_dir!("$CARGO_MANIFEST_DIR/../../../manifests/bootstrap")),
    ("manifests/namespaces", include_dir!("$CARGO_MANIFEST_DIR/../../../manifests/namespaces")),
];

static GLOBALS: &str = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../manifests/globals.yaml"));
static IMAGES: &str = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../manifests/images.yaml"));

/// Path and text of the shared files, and of those in `folders`.
pub fn files<'a>(folders: impl IntoIterator<Item = &'a Folder>) -> Vec<(String, String)> {
    let single = [("manifests/globals.yaml", GLOBALS), ("manifests/images.yaml", IMAGES)];
    let mut files = Vec::from(single.map(|(path, text)| (path.to_owned(), text.to_owned())));
    for (path, folder) in SHARED.iter().chain(folders) {
        for file in folder.files() {
            let text = String::from_utf8_lossy(file.contents()).into_owned();
            files.push((format!("{path}/{}", file.path().display()), text));
        }
    }
    files
}
