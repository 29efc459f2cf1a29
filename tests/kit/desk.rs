//! Runs the executable, and makes and pushes packages.

use std::path::Path;
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

pub const HEAD: &str = "apiVersion: datakit.infoblox.dev/v1alpha1\n";

/// The executable, without the settings and logins of whoever runs the tests.
pub fn bko() -> Command {
    let mut command = Command::new(crate::executable::executable().unwrap());
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy().to_uppercase();
        let ours = ["DK_", "BUILDKIT_OPERATOR_", "COSIGN_", "GITHUB_", "GIT_", "SOURCE_DATE_EPOCH"];
        if text.ends_with("_PROXY") || ours.iter().any(|start| text.starts_with(start)) {
            command.env_remove(name);
        }
    }
    command.env("DOCKER_CONFIG", "/nonexistent");
    command
}

/// Runs any program to its end.
pub fn run(command: &mut Command) -> Outcome {
    let output = command.output().unwrap_or_else(|error| panic!("{:?}: {error}", command.get_program()));
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    Outcome { code: output.status.code().unwrap_or(-1), stdout: text(&output.stdout), stderr: text(&output.stderr) }
}

#[derive(Clone, Debug)]
pub struct Outcome {
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
}

impl Outcome {
    #[track_caller]
    pub fn ok(self) -> Self {
        self.fails(0, &[])
    }

    /// Expects an exit code, and words on standard error.
    #[track_caller]
    pub fn fails(self, code: i32, words: &[&str]) -> Self {
        assert_eq!(self.code, code, "{}{}", self.stdout, self.stderr);
        for word in words {
            assert!(self.stderr.contains(word), "{word:?} is not in:\n{}", self.stderr);
        }
        self
    }

    #[track_caller]
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.stdout).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }
}

/// The source of a package in namespace `sales`, which reads the data set `orders` of the store `warehouse`.
pub struct Source(TempDir);

#[derive(Clone, Debug, serde::Deserialize)]
pub struct Pushed {
    /// With tag and digest.
    pub reference: String,
    pub repository: String,
    pub digest: String,
}

impl Source {
    /// A semantic package, which needs no image.
    pub fn new(name: &str, version: &str) -> Self {
        let source = Self::with(name, version, "mode: semantic");
        source.write("semantic/model.yaml", "cubes: []\n");
        source
    }

    pub fn batch(name: &str, version: &str, image: &str) -> Self {
        Self::with(name, version, &format!("mode: batch\n  image: {image}"))
    }

    fn with(name: &str, version: &str, spec: &str) -> Self {
        let source = Self(tempfile::tempdir().unwrap());
        let metadata = format!("metadata:\n  name: {name}\n  namespace: sales\n  version: {version}\n");
        let spec = format!("spec:\n  runtime: generic-go\n  inputs: [{{dataset: orders}}]\n  {spec}\n");
        let dataset = "kind: DataSet\nmetadata: {name: orders}\nspec: {store: warehouse, table: orders}\n";
        let store = "kind: Store\nmetadata: {name: warehouse}\nspec: {connector: postgres}\n";
        source.write("dk.yaml", format!("{HEAD}kind: Transform\n{metadata}{spec}"));
        source.write("dataset/orders.yaml", format!("{HEAD}{dataset}"));
        source.write("store/warehouse.yaml", format!("{HEAD}{store}"));
        source
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }

    pub fn write(&self, path: &str, content: impl AsRef<[u8]>) -> &Self {
        let path = self.path().join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, content).unwrap();
        self
    }

    /// `bko` has the registry's login in its environment.
    #[track_caller]
    pub fn push(&self, mut bko: Command, registry: &str, flags: &[&str]) -> Pushed {
        bko.args(["pkg", "push", "-o", "json", "--registry", registry]).arg(self.path()).args(flags);
        serde_json::from_value(run(&mut bko).ok().json()).unwrap()
    }
}
