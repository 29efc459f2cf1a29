//! `docker buildx`, with its driver for remote daemons.

use std::ffi::OsString;

use sha2::{Digest as _, Sha256};

use super::stale::PREFIX;
use super::{Command, Flag, Node, Spec, csv, option, platform, switches, words};
use crate::certificates::Paths;

/// A builder name derived from the daemons, certificates and build, so that concurrent builds never
/// share a builder.
pub(super) fn name(nodes: &[Node], paths: &Paths, nonce: &str) -> String {
    let mut hash = Sha256::new();
    hash.update(nonce);
    for node in nodes {
        hash.update(format!("{}\0{}\0{}\0", node.arch, node.endpoint.url(), node.endpoint.host));
    }
    for path in [&paths.ca, &paths.cert, &paths.key] {
        hash.update(path.as_os_str().as_encoded_bytes());
        hash.update([0]);
    }
    let digest = hex::encode(hash.finalize());
    format!("{PREFIX}{}", digest.get(..16).unwrap_or_default())
}

/// With a node name, `create` also updates an existing node. `more` are further options of the driver.
pub(super) fn create(program: &[OsString], name: &str, nodes: &[Node], paths: &Paths, more: &[&str]) -> Vec<Command> {
    let several = nodes.len() > 1;
    // There are two architectures, and so at most two at one address.
    let url =
        |index: usize, node: &Node| match nodes.iter().position(|other| other.endpoint.url() == node.endpoint.url()) {
            Some(first) if first < index => node.endpoint.other_url(),
            _ => node.endpoint.url(),
        };
    let create = |(index, node): (usize, &Node)| {
        [
            program.to_vec(),
            words(&["create"]),
            switches(&[("--append", index > 0)]),
            words(&["--name", name, "--node", &format!("{name}-{}", node.arch), "--driver", "remote"]),
            option("--platform", several.then(|| format!("linux/{}", node.arch))),
            words(&["--driver-opt", &options(node, node.paths(paths), more), &url(index, node)]),
        ]
        .concat()
    };
    nodes.iter().enumerate().map(create).collect()
}

fn options(node: &Node, paths: &Paths, more: &[&str]) -> String {
    let files = [("cacert", &paths.ca), ("cert", &paths.cert), ("key", &paths.key)];
    let mut options: Vec<_> = files.map(|(name, path)| csv(&format!("{name}={}", path.display()))).into();
    options.extend(node.endpoint.server_name().map(|name| format!("servername={name}")));
    options.extend(more.iter().map(|option| (*option).to_owned()));
    options.join(",")
}

pub(super) fn build(program: &[OsString], name: &str, spec: &Spec, nodes: &[Node]) -> Command {
    [
        program.to_vec(),
        words(&["build", "--builder", name]),
        option("--platform", platform::list(&spec.platforms, nodes)),
        option("--tag", &spec.tags),
        option("--output", &spec.outputs),
        option("--build-arg", &spec.build_args),
        option("--label", &spec.labels),
        option("--secret", &spec.secrets),
        option("--ssh", &spec.ssh),
        option("--cache-from", &spec.cache_from),
        option("--cache-to", &spec.cache_to),
        option("--target", Some(&spec.target).filter(|target| !target.is_empty())),
        option("--provenance", &spec.provenance),
        option("--sbom", &spec.sbom),
        option("--progress", &spec.progress),
        option("--file", &spec.file),
        option("--metadata-file", &spec.metadata_file),
        option("--iidfile", &spec.iid_file),
        switches(&[("--push", spec.push), ("--load", spec.load), ("--no-cache", spec.no_cache)]),
        spec.flags.iter().map(Flag::for_buildx).collect(),
        spec.extra.clone(),
        words(&[&spec.context]),
    ]
    .concat()
}

/// Removes the builders and leaves their daemons running.
pub(super) fn remove(program: &[OsString], names: &[&str]) -> Command {
    [program, &words(&["rm", "--keep-daemon"]), &words(names)].concat()
}
