//! The `docker buildx bake` command for a bake or Compose file. Pure.

use std::ffi::OsString;
use std::path::PathBuf;

use super::{Command, Flag, Node, platform, words};

/// What to bake, and what differs from the file.
#[derive(Clone, Debug, Default)]
pub struct Bake {
    /// Targets or groups; before them, the URL of a repository with the file.
    pub targets: Vec<String>,
    /// The files; those that buildx looks for when there is none.
    pub files: Vec<PathBuf>,
    /// `TARGET.FIELD=VALUE`.
    pub overrides: Vec<String>,
    /// `NAME=VALUE` of variables of the file.
    pub variables: Vec<String>,
    /// Whether to push the images.
    pub push: bool,
    /// Whether to hand the images to Docker.
    pub load: bool,
    /// `id=NAME,src=FILE` and the like, for every target; never a value.
    pub secrets: Vec<String>,
    /// `mode=max`, `false`.
    pub provenance: Option<String>,
    /// `true`, or a generator.
    pub sbom: Option<String>,
    /// Caches to read, for every target.
    pub cache_from: Vec<String>,
    /// Caches to write, for every target.
    pub cache_to: Vec<String>,
    /// Where to write what was built, as JSON.
    pub metadata_file: Option<PathBuf>,
    /// `auto`, `plain`, `tty`, `rawjson`, `quiet`.
    pub progress: Option<String>,
    /// Repeats every step.
    pub no_cache: bool,
    /// Further arguments of bake, untouched.
    pub extra: Vec<OsString>,
    /// Platforms of every target; none means those of the file, or of several daemons.
    pub platforms: Vec<String>,
    /// Other flags of `docker buildx bake`.
    pub flags: Vec<Flag>,
    /// The names of all targets that will be built; none if the definition was not read.
    pub resolved: Vec<String>,
    /// Whether one of them has an S3 cache of its own.
    pub own_s3: bool,
}

impl Bake {
    /// Bakes on the builder of this name.
    pub(super) fn command(&self, program: &[OsString], name: &str, nodes: &[Node]) -> Command {
        self.run([program, &words(&["bake", "--builder", name])].concat(), nodes)
    }

    /// The command without a builder, for flags such as `--print` with which nothing is built.
    pub fn without_daemon(&self, program: &[OsString]) -> Command {
        self.run([program, &words(&["bake"])].concat(), &[])
    }

    fn run(&self, mut command: Command, nodes: &[Node]) -> Command {
        if let Some(platforms) = platform::list(&self.platforms, nodes) {
            command.extend(words(&["--set", &format!("*.platform={platforms}")]));
        }
        command.extend(self.definition(&self.secrets));
        for (name, value) in
            [("--provenance", &self.provenance), ("--sbom", &self.sbom), ("--progress", &self.progress)]
        {
            value.iter().for_each(|value| command.extend(words(&[name, value])));
        }
        if let Some(path) = &self.metadata_file {
            command.extend(["--metadata-file".into(), path.clone().into_os_string()]);
        }
        let switches = [("--push", self.push), ("--load", self.load), ("--no-cache", self.no_cache)];
        command.extend(switches.iter().filter(|(_, on)| *on).map(|(name, _)| OsString::from(name)));
        command.extend(self.flags.iter().map(Flag::for_buildx));
        self.ended(command)
    }

    /// The command that prints the resolved definition, which validates the file, targets and
    /// overrides. `None` for a remote file, which needs a daemon, and for a pipe, which can be read
    /// only once. Secrets are left out: their files may not exist yet.
    pub fn dry_run(&self, program: &[OsString]) -> Option<Command> {
        let elsewhere = self.targets.first().is_some_and(|target| super::is_remote(target));
        let piped = self.files.iter().any(|file| file.as_os_str() == "-");
        let command = [program, &words(&["bake", "--print", "--progress", "quiet"]), &self.definition(&[])].concat();
        (!elsewhere && !piped).then(|| self.ended(command))
    }

    /// Takes the targets from what [`Bake::dry_run`] printed.
    pub fn resolve(&mut self, printed: &[u8]) {
        let definition: serde_json::Value = serde_json::from_slice(printed).unwrap_or_default();
        self.resolved = definition["target"].as_object().into_iter().flat_map(|all| all.keys().cloned()).collect();
        let caches =
            |name: &String| ["cache-from", "cache-to"].map(|field| definition["target"][name][field].to_string());
        self.own_s3 =
            self.resolved.iter().flat_map(caches).any(|list| list.contains("\"s3\"") || list.contains("type=s3"));
    }

    fn definition(&self, secrets: &[String]) -> Command {
        let mut command = Command::new();
        for file in &self.files {
            command.extend(["--file".into(), file.clone().into_os_string()]);
        }
        let mut flag = |name: &str, value: &str| command.extend(words(&[name, value]));
        self.overrides.iter().for_each(|value| flag("--set", value));
        self.variables.iter().for_each(|value| flag("--var", value));
        for (field, values) in
            [("secrets", secrets), ("cache-from", self.cache_from.as_slice()), ("cache-to", &self.cache_to)]
        {
            values.iter().for_each(|value| flag("--set", &format!("*.{field}+={value}")));
        }
        command
    }

    fn ended(&self, mut command: Command) -> Command {
        command.extend(self.extra.iter().cloned());
        command.extend(self.targets.iter().map(OsString::from));
        command
    }
}
