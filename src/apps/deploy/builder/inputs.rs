//! The hash of all that an image is built from, and the times of the files that go to a daemon. IO: those files.
//!
//! An image with the hash of an earlier one is not built again. Its digest so outlasts the daemon's cache, and also
//! buildpacks and static sites, whose steps run in every build.
#![expect(clippy::disallowed_methods, reason = "gives files their times")]

use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, SystemTime};

use bko_apps_core::api::BuildFailure;
use bko_apps_core::job::{COMMIT, Order};
use bko_base::dockerignore::Rules;
use bko_runtime::lock;
use sha2::{Digest as _, Sha256};

use crate::choose::Choice;
use crate::farm::{Farm, read};
use crate::recipe::{Recipe, start_of};
use crate::report::{broken, json};
use crate::tree::Tree;

/// These are read through links, which may lead out of the context.
const READ_FILES: [&str; 3] = ["Procfile", "project.toml", ".dockerignore"];

struct Inputs {
    /// The project's token. The hash is public, and must not help to guess a secret.
    key: String,
    settings: String,
    /// Files that count wherever they are.
    files: Vec<PathBuf>,
    context: PathBuf,
    ignored: Option<Rules>,
}

/// The hash for an image that is about to be built.
pub(crate) async fn hash(farm: &mut Farm<'_>, recipe: &Recipe) -> Result<String, BuildFailure> {
    let key = read(&farm.args.credentials_dir.join("token"))?;
    let mut inputs = Inputs::of(key, farm.order, &recipe.choice, &recipe.tree)?;
    inputs.files.extend(farm.order.settings.secrets.iter().map(|name| farm.args.secrets_dir.join(name)));
    let hashed = farm.unless_stopped(tokio::task::spawn_blocking(move || inputs.hash())).await?;
    hashed.unwrap_or_else(|error| Err(error.into())).map_err(|error| broken("read the source", &error))
}

impl Inputs {
    fn of(key: String, order: &Order, choice: &Choice, tree: &Tree) -> Result<Self, BuildFailure> {
        let (mut files, mut ignored) = (Vec::new(), None);
        // Only a Dockerfile that asks for the commit gets a new image for each.
        let text = match choice {
            Choice::Dockerfile(file) | Choice::Frontend { file, .. } => {
                files.push(file.clone());
                start_of(file)?
            }
            Choice::Inline(text) => text.clone(),
            _ => String::new(),
        };
        let mut words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
        let commit = order.revision.as_ref().filter(|_| words.any(|word| COMMIT.contains(&word)));
        let generator = match choice {
            Choice::Dockerfile(file) => {
                ignored = rules(tree, file);
                String::new()
            }
            Choice::Inline(_) => {
                ignored = tree.text(".dockerignore").ok().flatten().and_then(|text| Rules::parse(&text));
                String::new()
            }
            _ => {
                files.extend(READ_FILES.into_iter().filter_map(|name| tree.file(name).ok().flatten()));
                json(&(env!("CARGO_PKG_VERSION"), &order.default_builder, &order.static_images))
            }
        };
        let settings = json(&(&order.settings, choice.strategy(), generator, commit));
        Ok(Self { key, settings, files, context: tree.context(), ignored })
    }

    fn hash(&self) -> io::Result<String> {
        let mut hash = Sha256::new();
        let mut add = |bytes: &[u8]| hash.update(Sha256::digest(bytes));
        add(self.key.as_bytes());
        add(self.settings.as_bytes());
        for file in &self.files {
            add(&content(file)?);
        }
        walk(&self.context, &mut |path, metadata| {
            let name = path.strip_prefix(&self.context).unwrap_or(path);
            if self.ignored.as_ref().is_some_and(|rules| rules.ignore(&name.to_string_lossy())) {
                return Ok(());
            }
            add(name.as_os_str().as_encoded_bytes());
            add(&mode(metadata).to_be_bytes());
            match (metadata.is_file(), metadata.is_symlink()) {
                (true, _) => add(&content(path)?),
                (_, true) => add(path.read_link()?.as_os_str().as_encoded_bytes()),
                _ => add(b""),
            }
            Ok(())
        })?;
        Ok(hex::encode(hash.finalize().split_at(16).0))
    }
}

/// The ignore file of the Dockerfile replaces that of the context. Without rules that are understood, all files count.
fn rules(tree: &Tree, dockerfile: &Path) -> Option<Rules> {
    let own = format!("{}.dockerignore", dockerfile.strip_prefix(tree.root()).ok()?.to_str()?);
    Rules::parse(&tree.whole().text(&own).ok()?.or_else(|| tree.text(".dockerignore").ok()?)?)
}

/// The hash of a file, which may be larger than the Job's memory.
fn content(path: &Path) -> io::Result<Vec<u8>> {
    let (mut file, mut hash, mut buffer) = (File::open(path)?, Sha256::new(), vec![0; 64 << 10]);
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(hash.finalize().to_vec()),
            length => hash.update(buffer.split_at(length).0),
        }
    }
}

#[cfg(unix)]
fn mode(metadata: &Metadata) -> u32 {
    std::os::unix::fs::MetadataExt::mode(metadata)
}

#[cfg(not(unix))]
fn mode(metadata: &Metadata) -> u32 {
    metadata.is_dir().into()
}

/// Visits all below a folder, always in the same order. It follows no link.
fn walk(top: &Path, visit: &mut dyn FnMut(&Path, &Metadata) -> io::Result<()>) -> io::Result<()> {
    let mut folders = vec![top.to_owned()];
    while let Some(folder) = folders.pop() {
        let entries = folder.read_dir()?.map(|entry| entry.and_then(|entry| Ok((entry.path(), entry.metadata()?))));
        for (path, metadata) in entries.collect::<io::Result<BTreeMap<_, _>>>()? {
            visit(&path, &metadata)?;
            folders.extend(metadata.is_dir().then_some(path));
        }
    }
    Ok(())
}

/// Gives a file a time that no other file of this Job has.
///
/// A daemon keeps the last context, and takes a file of the same name, size and time for unchanged. The kernel gives
/// files that are written within milliseconds the same time, so one image could get the file of another.
pub(crate) fn stamp(path: &Path) -> io::Result<()> {
    static LAST: Mutex<SystemTime> = Mutex::new(SystemTime::UNIX_EPOCH);
    let mut last = lock(&LAST);
    *last = SystemTime::now().max(*last + Duration::from_micros(1));
    File::open(path)?.set_modified(*last)
}

/// The same for all files below a folder.
pub(crate) fn stamp_all(top: &Path) -> io::Result<()> {
    walk(top, &mut |path, metadata| if metadata.is_file() { stamp(path) } else { Ok(()) })
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;
    use crate::tree::set_mode;

    struct Source(tempfile::TempDir);

    impl Source {
        fn new() -> Self {
            let source = Self(tempfile::tempdir().unwrap());
            for (name, text) in [("api/Dockerfile", "FROM a"), ("api/.dockerignore", "*.md"), ("api/a", "1")] {
                source.write(name, text);
            }
            source
        }

        fn write(&self, name: &str, text: &str) {
            std::fs::create_dir_all(self.0.path().join(name).parent().unwrap()).unwrap();
            std::fs::write(self.0.path().join(name), text).unwrap();
        }

        fn hash(&self, order: &Order) -> String {
            let tree = Tree::open(self.0.path(), "api").unwrap();
            let choice = crate::choose::choose(order, &tree).unwrap();
            Inputs::of("key".into(), order, &choice, &tree).unwrap().hash().unwrap()
        }
    }

    fn changes(change: impl Fn(&Source)) -> bool {
        let (source, order) = (Source::new(), Order::default());
        change(&source);
        source.hash(&order) != Source::new().hash(&order)
    }

    #[test]
    fn only_what_the_daemon_gets_changes_the_hash() {
        for (name, want) in [("web/a", false), ("api/README.md", false), ("api/a", true), ("api/new/b", true)] {
            assert_eq!(changes(|source| source.write(name, "2")), want, "{name}");
        }
        assert!(changes(|source| set_mode(&source.0.path().join("api/a"), 0o755).unwrap()));
        assert!(changes(
            |source| std::fs::rename(source.0.path().join("api/a"), source.0.path().join("api/b")).unwrap()
        ));
        assert!(!changes(|source| stamp_all(source.0.path()).unwrap()));
    }

    #[test]
    fn the_ignore_file_of_a_dockerfile_replaces_that_of_the_context() {
        let (source, order) = (Source::new(), Order::default());
        source.write("api/Dockerfile.dockerignore", "a");
        let before = source.hash(&order);
        source.write("api/a", "2");
        assert_eq!(source.hash(&order), before);
        source.write("api/README.md", "2");
        assert_ne!(source.hash(&order), before);
    }

    #[test]
    fn settings_count_and_the_commit_only_for_a_dockerfile_that_names_it() {
        let (source, mut order) = (Source::new(), Order::default());
        let commit = Order { revision: Some("a".into()), ..Order::default() };
        assert_eq!(source.hash(&commit), source.hash(&order));
        source.write("api/Dockerfile", "FROM a\nARG SOURCE_COMMIT");
        assert_ne!(source.hash(&commit), source.hash(&order));
        order.settings.target = Some("prod".into());
        assert_ne!(source.hash(&order), source.hash(&Order::default()));
    }

    #[test]
    fn an_inline_dockerfile_counts_with_the_ignore_file_of_its_context() {
        let source = Source::new();
        let hash = |text: &str, commit: &str| {
            let mut order = Order { revision: Some(commit.into()), ..Order::default() };
            order.settings.dockerfile_inline = Some(text.into());
            source.hash(&order)
        };
        let before = hash("FROM a", "1");
        source.write("api/README.md", "2");
        assert_eq!(hash("FROM a", "2"), before);
        assert_ne!(hash("FROM b", "1"), before);
        assert_ne!(hash("ARG REVISION", "1"), hash("ARG REVISION", "2"));
    }

    #[test]
    fn no_two_files_have_the_same_time() {
        let source = Source::new();
        source.write("web/a", "2");
        stamp_all(source.0.path()).unwrap();
        let time = |name: &str| source.0.path().join(name).metadata().unwrap().modified().unwrap();
        assert_ne!(time("api/a"), time("web/a"));
    }
}
