//! What buildpacks wrote about their work. The project's code could write it too, so every name is checked before it
//! goes into a Dockerfile or a path. IO: reads the exported files.

use std::collections::BTreeMap;
use std::path::Path;

use bko_apps_core::api::BuildFailure;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::report::failure;
use crate::tree::Tree;

/// `/layers/config/metadata.toml`; as JSON, the label `io.buildpacks.build.metadata`.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct Metadata {
    buildpacks: Vec<Buildpack>,
    processes: Vec<Process>,
    #[serde(skip_serializing)]
    labels: Vec<Label>,
    #[serde(skip_serializing_if = "Option::is_none", rename = "buildpack-default-process-type")]
    default: Option<String>,
}

#[derive(Debug, Deserialize, Serialize)]
struct Buildpack {
    id: String,
    version: String,
}

#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
struct Process {
    r#type: String,
    command: Vec<String>,
    args: Vec<String>,
    direct: bool,
    #[serde(rename(deserialize = "buildpack-id", serialize = "buildpackID"))]
    buildpack: String,
}

#[derive(Debug, Deserialize)]
struct Label {
    #[serde(alias = "Key")]
    key: String,
    #[serde(alias = "Value")]
    value: String,
}

/// How to assemble the image.
#[derive(Debug, Default)]
pub(super) struct Facts {
    pub(super) run_image: String,
    /// `BUILDPACK/LAYER` of the layers that the image gets.
    pub(super) launched: Vec<String>,
    /// Those that the next build gets, with their metadata.
    pub(super) kept: BTreeMap<String, String>,
    /// The `store.toml` of each buildpack that ran; empty where it has none.
    pub(super) stores: BTreeMap<String, String>,
    pub(super) processes: Vec<String>,
    /// The process type that the image starts.
    pub(super) default: Option<String>,
    pub(super) labels: BTreeMap<String, String>,
    pub(super) metadata: Metadata,
}

impl Facts {
    pub(super) fn read(folder: &Path) -> Result<Self, BuildFailure> {
        let tree = Tree::open(folder, "")?;
        let metadata: Metadata = parse(&tree, "layers/config/metadata.toml")?;
        let mut facts = Self { run_image: run_image(&tree)?, ..Self::default() };
        for buildpack in &metadata.buildpacks {
            facts.layers(&tree, &name("buildpack", &buildpack.id.replace('/', "_"))?)?;
        }
        for process in &metadata.processes {
            facts.processes.push(name("process type", &process.r#type)?);
        }
        let defaults = [metadata.default.clone(), Some("web".to_owned())];
        facts.default = defaults.into_iter().flatten().find(|name| facts.processes.contains(name));
        facts.labels = metadata.labels.iter().map(|label| (label.key.clone(), label.value.clone())).collect();
        Ok(Self { metadata, ..facts })
    }

    fn layers(&mut self, tree: &Tree, buildpack: &str) -> Result<(), BuildFailure> {
        let files = tree.context().join("layers").join(buildpack).read_dir().into_iter().flatten().flatten();
        let mut files: Vec<_> = files.map(|file| file.file_name().to_string_lossy().into_owned()).collect();
        files.sort();
        for layer in files.iter().filter_map(|file| file.strip_suffix(".toml")) {
            let path = format!("{buildpack}/{}", name("layer", layer)?);
            let mut table: toml::Table = parse(tree, &format!("layers/{path}.toml"))?;
            // A buildpack gets a layer back without its types, and keeps it by setting them again.
            let types = table.remove("types");
            let is = |kind| types.as_ref().and_then(|types| types.get(kind)?.as_bool()) == Some(true);
            if is("launch") {
                self.launched.push(path.clone());
            }
            // The cache has a store too, for the next build if this one ends before the project has it.
            if is("cache") || layer == "store" {
                self.kept.insert(path, table.to_string());
            }
        }
        let store = self.kept.get(&format!("{buildpack}/store")).cloned();
        self.stores.insert(buildpack.to_owned(), store.unwrap_or_default());
        Ok(())
    }
}

/// A file that is not there is empty.
fn parse<T: DeserializeOwned>(tree: &Tree, path: &str) -> Result<T, BuildFailure> {
    toml::from_str(&tree.text(path)?.unwrap_or_default())
        .map_err(|error| failure("BuildFailed", format!("/{path} of the build is not valid: {}", error.message())))
}

fn run_image(tree: &Tree) -> Result<String, BuildFailure> {
    let (run, stack): (toml::Table, toml::Table) = (parse(tree, "cnb/run.toml")?, parse(tree, "cnb/stack.toml")?);
    let entry = run.get("images").and_then(|images| images.get(0)).or(stack.get("run-image"));
    let image = entry.and_then(|entry| entry.get("image")?.as_str()).filter(|image| super::is_image(image));
    let cause = "the builder specifies no run image in /cnb/run.toml or /cnb/stack.toml; choose another builder with \
         build.builder";
    image.map(str::to_owned).ok_or_else(|| failure("BuildFailed", cause))
}

pub(super) fn name(what: &str, name: &str) -> Result<String, BuildFailure> {
    let plain = name.chars().all(|c| c.is_ascii_alphanumeric() || "._-+@".contains(c));
    if plain && !name.is_empty() && !name.starts_with('.') {
        return Ok(name.to_owned());
    }
    Err(failure(
        "BuildFailed",
        format!("the {what} \"{name}\" has an invalid name; expected letters, digits and ._-+@"),
    ))
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "makes what a build exports")]
mod tests {
    use super::*;

    #[test]
    fn no_name_gets_into_the_dockerfile_unchecked() {
        let read = |path: &str, text: &str| {
            let folder = tempfile::tempdir().unwrap();
            let metadata = "[[buildpacks]]\nid = 'a/b'\nversion = '1'";
            let usual = [("cnb/stack.toml", "run-image.image = 'run:1'"), ("layers/config/metadata.toml", metadata)];
            for (path, text) in usual.into_iter().chain([(path, text)]) {
                std::fs::create_dir_all(folder.path().join(path).parent().unwrap()).unwrap();
                std::fs::write(folder.path().join(path), text).unwrap();
            }
            Facts::read(folder.path())
        };
        let facts = read("layers/a_b/jre.toml", "types = {launch = true, cache = true}\nmetadata.v = 1").unwrap();
        assert_eq!((facts.run_image.as_str(), &facts.launched[..]), ("run:1", &["a_b/jre".to_owned()][..]));
        assert_eq!(facts.kept["a_b/jre"], "[metadata]\nv = 1\n");
        for (path, text) in [
            ("layers/a_b/x\nRUN y.toml", ""),
            ("cnb/run.toml", "[[images]]\nimage = \"x\\nRUN y\""),
            ("layers/config/metadata.toml", "[[processes]]\ntype = 'a; b'"),
            ("layers/config/metadata.toml", "[[buildpacks]]\nid = '..'\nversion = '1'"),
        ] {
            assert!(read(path, text).is_err(), "{path} {text}");
        }
    }
}
