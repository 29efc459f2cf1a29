//! `buildctl`, with the frontend for Dockerfiles.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use super::{Command, Node, Spec, csv, flag, is_remote, option, switches, words};
use crate::certificates::Paths;

/// What buildctl cannot do.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum Unsupported {
    /// One daemon at a time.
    #[error("buildctl builds for one architecture at a time: several need `docker buildx`")]
    Architectures,
    /// Even buildx cannot export several architectures as one file.
    #[error(
        "an image for several architectures cannot be exported as one archive, which {0} requires: use --push, \
             or --output type=local,dest=FOLDER"
    )]
    Archive(String),
    /// It cannot load an image into Docker.
    #[error("buildctl cannot load an image into Docker: that needs `docker buildx`")]
    Load,
    /// It reads neither a context nor a Dockerfile from a pipe.
    #[error("buildctl cannot read from standard input: that needs `docker buildx`")]
    StandardInput,
    /// It knows no bake files.
    #[error("buildctl does not support bake or Compose files: they need `docker buildx`")]
    Bake,
    /// It does not read variables by itself.
    #[error(
        "build argument \"{0}\" has no value, and buildctl does not read values from the environment: use NAME=VALUE"
    )]
    BuildArgument(String),
    /// A flag of `docker build` that it has no option for.
    #[error("buildctl has no option for this --{0}: that needs `docker buildx`")]
    Flag(&'static str),
}

pub(super) fn build(program: &OsStr, spec: &Spec, nodes: &[Node], paths: &Paths) -> Result<Command, Unsupported> {
    let [node] = nodes else { return Err(Unsupported::Architectures) };
    if spec.load {
        return Err(Unsupported::Load);
    }
    let paths = node.paths(paths);
    let parts = [
        vec![program.to_owned()],
        option("--addr", [node.endpoint.url()]),
        option("--tlscacert", [&paths.ca]),
        option("--tlscert", [&paths.cert]),
        option("--tlskey", [&paths.key]),
        option("--tlsservername", node.endpoint.server_name()),
        words(&["build", "--frontend", "dockerfile.v0"]),
        source(spec)?,
        option("--opt", options(spec)?),
        flag::for_buildctl(&spec.flags)?,
        option("--output", outputs(spec)),
        option("--secret", &spec.secrets),
        option("--ssh", &spec.ssh),
        option("--import-cache", &spec.cache_from),
        option("--export-cache", &spec.cache_to),
        option("--progress", &spec.progress),
        option("--metadata-file", &spec.metadata_file),
        switches(&[("--no-cache", spec.no_cache)]),
        spec.extra.clone(),
    ];
    Ok(parts.concat())
}

/// The context, and the Dockerfile: its folder is a second source, its name an option.
fn source(spec: &Spec) -> Result<Command, Unsupported> {
    let context = spec.context.as_str();
    let file = spec.file.as_deref();
    if context == "-" || file == Some(Path::new("-")) {
        return Err(Unsupported::StandardInput);
    }
    if is_remote(context) {
        let filename = file.map(|file| format!("filename={}", file.display()));
        return Ok([option("--opt", [format!("context={context}")]), option("--opt", filename)].concat());
    }
    let file = file.map_or_else(|| Path::new(context).join("Dockerfile"), PathBuf::from);
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let locals = [format!("context={context}"), format!("dockerfile={}", folder.display())];
    let name = file.file_name().filter(|name| *name != "Dockerfile");
    Ok([option("--local", locals), option("--opt", name.map(|name| format!("filename={}", name.display())))].concat())
}

fn options(spec: &Spec) -> Result<Vec<String>, Unsupported> {
    let mut options = Vec::new();
    if !spec.target.is_empty() {
        options.push(format!("target={}", spec.target));
    }
    if !spec.platforms.is_empty() {
        options.push(format!("platform={}", spec.platforms.join(",")));
    }
    for argument in &spec.build_args {
        if !argument.contains('=') {
            return Err(Unsupported::BuildArgument(argument.clone()));
        }
        options.push(format!("build-arg:{argument}"));
    }
    options.extend(spec.labels.iter().map(|label| match label.contains('=') {
        true => format!("label:{label}"),
        false => format!("label:{label}="),
    }));
    for (name, value) in [("provenance", &spec.provenance), ("sbom", &spec.sbom)] {
        match value.as_deref() {
            None | Some("false") => {}
            Some("true") => options.push(format!("attest:{name}=")),
            Some(value) => options.push(format!("attest:{name}={value}")),
        }
    }
    Ok(options)
}

/// The outputs in buildctl's syntax, with the names that buildx would add.
fn outputs(spec: &Spec) -> Vec<String> {
    let names = csv(&format!("name={}", spec.tags.join(",")));
    let told = |output: &String| match output.as_str() {
        "-" => "type=tar,dest=-".to_owned(),
        folder if !folder.contains('=') => format!("type=local,{}", csv(&format!("dest={folder}"))),
        output => {
            let output = output.replace("type=registry", "type=image,push=true");
            let image = ["type=image", "type=oci", "type=docker"].iter().any(|kind| output.contains(kind));
            let named = spec.tags.is_empty() || output.contains("name=");
            if image && !named { format!("{output},{names}") } else { output }
        }
    };
    let mut outputs: Vec<_> = spec.outputs.iter().map(told).collect();
    if spec.push {
        outputs.insert(0, format!("type=image,{names},push=true"));
    }
    outputs
}
