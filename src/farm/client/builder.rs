//! The command lines of stock builders.
//!
//! In: a job, its daemons and the certificate paths. Out: commands, printed exactly as they are
//! run. IO: none, except in [`find()`].

mod bake;
mod buildctl;
mod buildx;
mod cache;
mod find;
mod flag;
mod job;
pub mod platform;
pub mod stale;

use std::ffi::{OsStr, OsString};
use std::path::Path;

use super::api::Cache;
use super::dial::Endpoint;
use super::{Certificates, Paths};
pub use bake::Bake;
pub use buildctl::Unsupported;
pub use find::{FindError, Wanted, find};
pub use flag::Flag;
pub use job::{Job, Spec};

/// One daemon of a build.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// `amd64` or `arm64`.
    pub arch: String,
    /// Where it is.
    pub endpoint: Endpoint,
    /// A cache outside of it.
    pub cache: Option<Cache>,
    /// The certificate that its route brought.
    pub own: Option<Certificates>,
}

impl Node {
    /// The files that open this daemon.
    fn paths<'a>(&'a self, shared: &'a Paths) -> &'a Paths {
        self.own.as_ref().map_or(shared, |own| &own.paths)
    }
}

/// A stock builder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Builder {
    /// `docker buildx`, or `buildx` by itself.
    Buildx(Vec<OsString>),
    /// `buildctl`.
    Buildctl(OsString),
}

/// One command line.
pub type Command = Vec<OsString>;

/// What has to be run, in this order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commands {
    /// Registers the daemons with buildx; empty for buildctl.
    pub create: Vec<Command>,
    /// Builds.
    pub build: Command,
    /// Forgets the daemons: `docker buildx ls` dials every one that it knows,
    /// and so wakes it. None for buildctl.
    pub remove: Option<Command>,
}

impl Builder {
    /// What to run to build on these daemons. `nonce` keeps concurrent builds apart: each has a
    /// builder of its own, which ends with it.
    ///
    /// # Errors
    /// The builder cannot do something of what is asked.
    pub fn commands(&self, job: &Job, nodes: &[Node], paths: &Paths, nonce: &str) -> Result<Commands, Unsupported> {
        let job = job.cached(nodes);
        let program = match (self, &job) {
            (Self::Buildctl(program), Job::Build(spec)) => {
                let build = buildctl::build(program, spec, nodes, paths)?;
                return Ok(Commands { create: Vec::new(), build, remove: None });
            }
            (Self::Buildctl(_), Job::Bake(_)) => return Err(Unsupported::Bake),
            (Self::Buildx(program), _) => program,
        };
        if let Some(export) = archive(&job).filter(|_| nodes.len() > 1) {
            return Err(Unsupported::Archive(export));
        }
        let name = buildx::name(nodes, paths, nonce);
        let build = match &job {
            Job::Build(spec) => buildx::build(program, &name, spec, nodes),
            Job::Bake(bake) => bake.command(program, &name, nodes),
        };
        let create = buildx::create(program, &name, nodes, paths, &[]);
        Ok(Commands { create, build, remove: Some(buildx::remove(program, &[&name])) })
    }

    /// The command that removes the named builders; `None` for buildctl.
    pub fn forget(&self, names: &[&str]) -> Option<Command> {
        match self {
            Self::Buildx(program) if !names.is_empty() => Some(buildx::remove(program, names)),
            _ => None,
        }
    }
}

/// The name of the builder of buildx that [`Builder::commands`] creates.
pub(crate) fn name(nodes: &[Node], paths: &Paths, nonce: &str) -> String {
    buildx::name(nodes, paths, nonce)
}

/// The commands that create or update a builder which, like Docker's own, loads an image that names no other output.
pub(crate) fn create_loading(program: &[OsString], name: &str, nodes: &[Node], paths: &Paths) -> Vec<Command> {
    buildx::create(program, name, nodes, paths, &["default-load=true"])
}

/// Finds an export that buildx supports with a single daemon only.
fn archive(job: &Job) -> Option<String> {
    let kinds = ["type=oci", "type=docker", "type=tar"];
    let is_archive = |output: &String| {
        let is_kind = |field: &str| kinds.iter().any(|kind| field.trim_matches('"').ends_with(kind));
        output == "-" || output.split(',').any(is_kind)
    };
    let (outputs, extra) = match job {
        Job::Build(spec) => (&spec.outputs, &spec.extra),
        Job::Bake(bake) => (&bake.overrides, &bake.extra),
    };
    let further: Vec<String> = extra.iter().map(|word| word.to_string_lossy().into_owned()).collect();
    if further.iter().any(|word| word == "--load") {
        return Some("--load".to_owned());
    }
    let output = outputs.iter().chain(&further).find(|output| is_archive(output));
    let output = output.map(|output| format!("--output \"{output}\""));
    output.or_else(|| job.loads().then(|| "--load".to_owned()))
}

/// Whether the context is a URL, by Docker's rules.
pub fn is_remote(context: &str) -> bool {
    // `user@host:path`, and no folder of that name.
    let ssh = context.split_once(':').is_some_and(|(host, _)| host.contains('@') && !host.contains('/'));
    ssh || ["https://", "http://", "git://", "ssh://", "github.com/"].iter().any(|start| context.starts_with(start))
}

/// A secret whose value is in a file.
pub fn secret_file(id: &str, path: &Path) -> String {
    format!("id={id},{}", csv(&format!("src={}", path.display())))
}

/// One field of a list that the builders split at commas.
pub(super) fn csv(field: &str) -> String {
    if field.contains([',', '"', '\n']) { format!("\"{}\"", field.replace('"', "\"\"")) } else { field.to_owned() }
}

fn words(words: &[&str]) -> Command {
    words.iter().map(Into::into).collect()
}

/// The option once for each of its values, and not at all without one.
fn option(name: &str, values: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Command {
    values.into_iter().flat_map(|value| [name.into(), value.as_ref().to_owned()]).collect()
}

/// The switches that are on.
fn switches(all: &[(&str, bool)]) -> Command {
    all.iter().filter(|(_, on)| *on).map(|(name, _)| name.into()).collect()
}

#[cfg(test)]
mod tests {
    use bko_base::shell::command_line;

    use super::*;

    pub(super) fn node(arch: &str) -> Node {
        let host = format!("buildkitd-p{arch}.builds.example.org");
        Node { arch: arch.into(), endpoint: Endpoint { host, port: 1234, address: None }, cache: None, own: None }
    }

    fn paths() -> Paths {
        Paths { ca: "/c/ca.pem".into(), cert: "/c/cert.pem".into(), key: "/c/key.pem".into() }
    }

    fn list(items: &[&str]) -> Vec<String> {
        items.iter().map(|item| (*item).to_owned()).collect()
    }

    fn everything() -> Spec {
        Spec {
            context: "ctx".into(),
            file: Some("ctx/docker/Dockerfile.web".into()),
            target: "release".into(),
            tags: list(&["r.example.org/a:1", "r.example.org/a:2"]),
            push: true,
            outputs: list(&["type=local,dest=out"]),
            build_args: list(&["A=1 2", "B=$x"]),
            labels: list(&["l=v"]),
            secrets: list(&["id=npm,src=/tmp/s"]),
            ssh: list(&["default"]),
            provenance: Some("mode=max".into()),
            sbom: Some("true".into()),
            cache_from: list(&["type=registry,ref=r/c"]),
            cache_to: list(&["type=registry,ref=r/c", "type=inline,ignore-error=false"]),
            metadata_file: Some("m.json".into()),
            progress: Some("plain".into()),
            no_cache: true,
            extra: vec!["--allow=network.host".into()],
            ..Spec::default()
        }
    }

    pub(super) fn printed(builder: &Builder, spec: &Spec, nodes: &[Node]) -> String {
        told(builder, &Job::Build(spec.clone()), nodes)
    }

    pub(super) fn told(builder: &Builder, job: &Job, nodes: &[Node]) -> String {
        let commands = builder.commands(job, nodes, &paths(), "").unwrap();
        let all = commands.create.iter().chain([&commands.build]).chain(&commands.remove);
        all.map(|words| command_line(words)).collect::<Vec<_>>().join("\n")
    }

    pub(super) fn buildx() -> Builder {
        Builder::Buildx(words(&["docker", "buildx"]))
    }

    #[test]
    fn buildx_is_told_everything() {
        insta::assert_snapshot!(printed(&buildx(), &everything(), &[node("amd64")]));
    }

    #[test]
    fn buildctl_is_told_everything() {
        insta::assert_snapshot!(printed(&Builder::Buildctl("buildctl".into()), &everything(), &[node("amd64")]));
    }

    #[test]
    fn each_architecture_is_a_node_that_is_appended() {
        let spec = Spec { context: ".".into(), ..Spec::default() };
        insta::assert_snapshot!(printed(&buildx(), &spec, &[node("amd64"), node("arm64")]));
        let job = Job::Build(spec);
        let error = Builder::Buildctl("buildctl".into()).commands(&job, &[node("amd64"), node("arm64")], &paths(), "");
        assert_eq!(error, Err(Unsupported::Architectures));
    }

    #[test]
    fn an_address_keeps_the_name_for_tls() {
        let mut node = node("amd64");
        node.endpoint.address = Some("192.0.2.7".parse().unwrap());
        let spec = Spec { context: ".".into(), ..Spec::default() };
        let text = printed(&buildx(), &spec, std::slice::from_ref(&node));
        assert!(text.contains("tcp://192.0.2.7:1234"), "{text}");
        assert!(text.contains(",servername=buildkitd-pamd64.builds.example.org"), "{text}");
        let text = printed(&Builder::Buildctl("buildctl".into()), &spec, &[node]);
        assert!(text.contains("--tlsservername buildkitd-pamd64.builds.example.org"), "{text}");
    }

    #[test]
    fn every_build_has_a_builder_of_its_own_that_ends_with_it() {
        let name = |node: &Node, nonce: &str| buildx::name(std::slice::from_ref(node), &paths(), nonce);
        let (amd64, arm64) = (node("amd64"), node("arm64"));
        assert_eq!(name(&amd64, "a"), name(&amd64, "a"));
        assert_ne!(name(&amd64, "a"), name(&amd64, "b"));
        assert_ne!(name(&amd64, "a"), name(&arm64, "a"));
        let spec = Job::Build(Spec { context: ".".into(), ..Spec::default() });
        let commands = buildx().commands(&spec, &[amd64], &paths(), "a").unwrap();
        let made = commands.create[0][4].clone();
        assert_eq!(
            commands.remove.unwrap(),
            words(&["docker", "buildx", "rm", "--keep-daemon", &made.to_string_lossy()])
        );
    }

    #[test]
    fn bake_is_told_everything() {
        let bake = Bake {
            targets: list(&["web", "api"]),
            files: vec!["docker-bake.hcl".into(), "more.json".into()],
            overrides: list(&["web.args.A=1 2"]),
            variables: list(&["TAG=1"]),
            push: true,
            load: false,
            secrets: list(&["id=npm,src=/tmp/s"]),
            provenance: Some("mode=max".into()),
            sbom: Some("true".into()),
            cache_from: Vec::new(),
            cache_to: list(&["type=registry,ref=r/c"]),
            metadata_file: Some("m.json".into()),
            progress: Some("plain".into()),
            no_cache: true,
            extra: vec!["--allow=network.host".into()],
            ..Bake::default()
        };
        let job = Job::Bake(bake);
        insta::assert_snapshot!("bake", told(&buildx(), &job, &[node("amd64")]));
        insta::assert_snapshot!("bake_of_two", told(&buildx(), &job, &[node("amd64"), node("arm64")]));
        let error = Builder::Buildctl("buildctl".into()).commands(&job, &[node("amd64")], &paths(), "");
        assert_eq!(error, Err(Unsupported::Bake));
        let loading = Job::Bake(Bake { load: true, ..Bake::default() });
        let error = buildx().commands(&loading, &[node("amd64"), node("arm64")], &paths(), "");
        assert_eq!(error, Err(Unsupported::Archive("--load".into())));
    }

    #[test]
    fn buildctl_drops_no_name_and_understands_what_buildx_does() {
        let tags = || vec!["r.example.org/a:1".to_owned(), "r.example.org/a:2".to_owned()];
        let export = |outputs: &[&str], push| {
            let spec = Spec { context: ".".into(), tags: tags(), outputs: list(outputs), push, ..Spec::default() };
            let text = printed(&Builder::Buildctl("buildctl".into()), &spec, &[node("amd64")]);
            text.split(" --output ")
                .skip(1)
                .map(|part| part.split(" --").next().unwrap().to_owned())
                .collect::<Vec<_>>()
        };
        let name = r#""name=r.example.org/a:1,r.example.org/a:2""#;
        for (outputs, push, want) in [
            (&["type=oci,dest=x"][..], false, vec![format!("'type=oci,dest=x,{name}'")]),
            (&["type=image,name=b"], false, vec!["type=image,name=b".to_owned()]),
            (&["type=local,dest=x"], false, vec!["type=local,dest=x".to_owned()]),
            (&["type=registry"], false, vec![format!("'type=image,push=true,{name}'")]),
            (&["out"], true, vec![format!("'type=image,{name},push=true'"), "type=local,dest=out".to_owned()]),
            (&["-"], false, vec!["type=tar,dest=-".to_owned()]),
        ] {
            assert_eq!(export(outputs, push), want, "{outputs:?}");
        }
    }

    #[test]
    fn urls_are_told_from_folders() {
        for url in ["https://h/x.git", "git@h:x", "alice@h:x/y#main", "ssh://h/x", "github.com/acme/shop"] {
            assert!(is_remote(url), "{url}");
        }
        for folder in [".", "a@b", "./a@b:c", "a:b", "-", "github.com"] {
            assert!(!is_remote(folder), "{folder}");
        }
    }

    #[test]
    fn a_comma_splits_no_field() {
        assert_eq!(csv("name=a,b"), "\"name=a,b\"");
        assert_eq!(csv("a\"b"), "\"a\"\"b\"");
        assert_eq!(csv("name=a"), "name=a");
    }
}
