//! Packs profiles together with the component folders and patch files that they name. IO: reads those files.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};
use bko_core::profile::ProfileSource;
use bko_core::profile::pack::{Content, File, Pack, Part, has_customizations, named_paths};

/// Most bytes of all files that the profiles name.
const MAX_BYTES: usize = 6 << 20;

/// Most files that the profiles name.
const MAX_FILES: usize = 1000;

/// Deepest nesting of folders. This also ends a loop of symbolic links.
const MAX_DEPTH: usize = 10;

/// Several profiles as one source. It is a pack if any of them names files, or has patches or labels.
pub(super) fn combine(profiles: Vec<ProfileSource>) -> Result<ProfileSource> {
    let (mut reader, mut parts, mut names) = (Reader::default(), Vec::new(), Vec::new());
    for profile in &profiles {
        match profile {
            ProfileSource::Named(name) => parts.push(Part { name: name.clone(), text: None, files: BTreeMap::new() }),
            ProfileSource::File { path, text } if Pack::is_packed(text) => {
                parts.extend(Pack::read(path, text).map_err(anyhow::Error::msg)?.parts);
            }
            ProfileSource::File { path, text } => parts.push(reader.profile(path, text)?),
        }
        let (ProfileSource::Named(name) | ProfileSource::File { path: name, .. }) = profile;
        names.push(name.clone());
    }
    if parts.iter().all(|part| part.files.is_empty() && !part.text.as_deref().is_some_and(has_customizations)) {
        return Ok(ProfileSource::combined(profiles));
    }
    Ok(ProfileSource::File { path: names.join(","), text: Pack::new(parts).text() })
}

/// Reads files, and counts them against the limits.
#[derive(Default)]
struct Reader {
    bytes: usize,
    files: usize,
}

impl Reader {
    /// A path that does not exist is no error here, because the cluster may have a copy of its files.
    fn profile(&mut self, path: &str, text: &str) -> Result<Part> {
        let beside = |named: &str| -> PathBuf {
            let folder = Path::new(path).parent().unwrap_or(Path::new(""));
            folder.join(named).components().collect()
        };
        let mut files = BTreeMap::new();
        for named in named_paths(text, "patches") {
            let path = beside(&named);
            let found = if exists(&path)? { Some(vec![self.file(&path, Content::Patch)?]) } else { None };
            files.insert(named, found);
        }
        for named in named_paths(text, "components") {
            let path = beside(&named);
            let found = if exists(&path)? { Some(self.manifests(&path, 0)?) } else { None };
            files.insert(named, found);
        }
        Ok(Part { name: path.to_owned(), text: Some(text.to_owned()), files })
    }

    /// The manifest files at or below a path, sorted by name.
    fn manifests(&mut self, path: &Path, depth: usize) -> Result<Vec<File>> {
        let shown = path.display();
        ensure!(exists(path)?, "\"{shown}\" is a link to something that does not exist");
        if !path.is_dir() {
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            let extension = path.extension().unwrap_or_default().to_string_lossy().to_lowercase();
            return Ok(match extension.as_str() {
                "j2" if name.ends_with(".yaml.j2") => vec![self.file(path, Content::Template)?],
                "j2" => bail!("\"{shown}\": the name of a template must end with .yaml.j2"),
                "yaml" | "yml" | "json" => vec![self.file(path, Content::Plain)?],
                _ if depth == 0 => bail!("\"{shown}\": expected a folder, or a .yaml, .yml, .json or .yaml.j2 file"),
                _ => Vec::new(),
            });
        }
        ensure!(depth <= MAX_DEPTH, "\"{shown}\": folders are nested more than {MAX_DEPTH} levels deep");
        refuse_sources(path)?;
        let entries = std::fs::read_dir(path).and_then(|entries| entries.collect::<Result<Vec<_>, _>>());
        let mut entries = entries.with_context(|| format!("cannot read folder \"{shown}\""))?;
        entries.retain(|entry| !entry.file_name().to_string_lossy().starts_with('.'));
        entries.sort_by_key(std::fs::DirEntry::file_name);
        let mut files = Vec::new();
        for entry in entries {
            files.extend(self.manifests(&entry.path(), depth + 1)?);
        }
        Ok(files)
    }

    fn file(&mut self, path: &Path, content: fn(String) -> Content) -> Result<File> {
        let shown = path.display().to_string();
        // Opening a pipe would wait for ever.
        ensure!(path.is_file(), "\"{shown}\" is not a regular file");
        let text = super::files::text(path).with_context(|| format!("cannot read \"{shown}\""))?;
        self.bytes += text.len();
        self.files += 1;
        ensure!(
            self.bytes <= MAX_BYTES && self.files <= MAX_FILES,
            "\"{shown}\": the profile's components and patches exceed the limit of {} MiB or {MAX_FILES} files",
            MAX_BYTES >> 20
        );
        Ok(File { path: shown, content: content(text) })
    }
}

fn exists(path: &Path) -> Result<bool> {
    path.try_exists().with_context(|| format!("cannot read \"{}\"", path.display()))
}

/// The files of a chart or a kustomization are not what those tools would install.
fn refuse_sources(folder: &Path) -> Result<()> {
    const KUSTOMIZE: (&str, &str) = ("a kustomization", "kustomize build");
    for (name, (what, command)) in [
        ("Chart.yaml", ("a Helm chart", "helm template --include-crds --no-hooks")),
        ("kustomization.yaml", KUSTOMIZE),
        ("kustomization.yml", KUSTOMIZE),
        ("Kustomization", KUSTOMIZE),
    ] {
        ensure!(
            !folder.join(name).is_file(),
            "\"{}\" is {what}, because it has {name}: write the output of `{command}` to a file, and name that file as \
             the component's path",
            folder.display()
        );
    }
    Ok(())
}
