//! Local checks of a build, made before a daemon is woken for it.

#![expect(clippy::disallowed_methods, reason = "looks for an SSH agent, as builders do")]

use std::ffi::OsString;
use std::fs::OpenOptions;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow};
use bko_base::error::usage;
use bko_base::shell::quote;
use bko_engine::cli::exit::{Code, Failure};

use super::args::BuildArgs;
use crate::client::builder::{Spec, is_remote};

/// Refuses a build that cannot work, and returns warnings.
pub(super) fn check(args: &BuildArgs, spec: &Spec) -> Result<Vec<String>, Failure> {
    if !is_remote(&spec.context) && spec.context != "-" {
        sources(spec)?;
    }
    spec.tags.iter().try_for_each(|tag| named(tag))?;
    spec.ssh.iter().try_for_each(|ssh| reachable(ssh))?;
    for (flag, path) in [
        ("--metadata-file", &spec.metadata_file),
        ("--digest-file", &args.image.digest_file),
        ("--iidfile", &spec.iid_file),
    ] {
        if let Some(path) = path {
            to_write(flag, path)?;
        }
    }
    exports(args, spec)
}

const RELATIVE: &str = "--file is relative to the current folder, not the context";

fn sources(spec: &Spec) -> Result<(), Failure> {
    let folder = Path::new(&spec.context);
    if !folder.is_dir() {
        return Err(usage(format!("the build context folder \"{}\" does not exist", folder.display()))
            .hint("CONTEXT is a folder, the URL of a repository or an archive, or - for standard input"));
    }
    let missing = |path: &Path| usage(format!("the Dockerfile \"{}\" does not exist", path.display()));
    if let Some(file) = spec.file.as_ref().filter(|file| is_definition(file)) {
        let error = format!("\"{}\" is a bake or Compose file, not a Dockerfile", file.display());
        let hint = format!("build it with `bko-install bake --file {}`", quote(&file.to_string_lossy()));
        return Err(usage(error).hint(hint));
    }
    match &spec.file {
        None if gives(&spec.extra, "f", "file") => Ok(()),
        None if ["Dockerfile", "dockerfile"].iter().any(|name| folder.join(name).is_file()) => Ok(()),
        None => Err(missing(&folder.join("Dockerfile")).hint("choose another Dockerfile with --file")),
        Some(file) if file.is_file() || file == Path::new("-") || is_remote(&file.to_string_lossy()) => Ok(()),
        Some(file) if folder.join(file).is_file() => {
            Err(missing(file).hint(format!("{RELATIVE}: --file {}", folder.join(file).display())))
        }
        Some(file) => Err(missing(file).hint(RELATIVE)),
    }
}

/// Whether the file is named like a bake or Compose file.
fn is_definition(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    let of_compose = ["compose.", "docker-compose."].iter().any(|start| name.starts_with(start));
    let listed = [".yaml", ".yml"].iter().any(|end| name.ends_with(end));
    name.ends_with(".hcl") || (name.starts_with("docker-bake.") && name.ends_with(".json")) || (of_compose && listed)
}

/// Whether the extra arguments for the builder contain this flag.
pub(crate) fn gives(extra: &[OsString], short: &str, long: &str) -> bool {
    extra.iter().any(|word| {
        let word = word.to_string_lossy();
        let whole = word.strip_prefix("--").is_some_and(|rest| rest.split('=').next() == Some(long));
        whole || word.strip_prefix('-').is_some_and(|rest| !rest.starts_with('-') && rest.starts_with(short))
    })
}

/// Checks a tag for mistakes that builders find only after they connect.
fn named(tag: &str) -> Result<(), Failure> {
    let repository = tag.split('@').next().unwrap_or_default();
    let path = repository.split_once('/').map_or(repository, |(_, path)| path);
    let colons = path.matches(':').count();
    let path = path.split(':').next().unwrap_or_default();
    let odd =
        colons > 1 || tag.is_empty() || tag.contains("://") || tag.chars().any(|c| c.is_whitespace() || c.is_control());
    if !odd && !path.is_empty() && !path.chars().any(|c| c.is_ascii_uppercase()) {
        return Ok(());
    }
    let error = format!("--tag \"{tag}\" is not a valid image name");
    Err(usage(error).hint("use a name such as registry.example.org/shop:1, in lower case and without https://"))
}

/// Checks that the SSH agent or the key files exist.
fn reachable(ssh: &str) -> Result<(), Failure> {
    let error = match ssh.split_once('=') {
        None if std::env::var_os("SSH_AUTH_SOCK").is_none_or(|socket| socket.is_empty()) => {
            format!("--ssh \"{ssh}\" needs an SSH agent, but SSH_AUTH_SOCK is not set")
        }
        // With `=` it is an option such as raw=true.
        Some((_, paths)) => match paths.split(',').find(|path| !path.contains('=') && !Path::new(path).exists()) {
            Some(path) => format!("--ssh \"{ssh}\": \"{path}\" does not exist"),
            None => return Ok(()),
        },
        None => return Ok(()),
    };
    Err(usage(error).hint("use default with an agent (ssh-agent, ssh-add), or NAME=KEY with the path of a key file"))
}

/// Whether a file that a flag names can be written.
pub(crate) fn to_write(flag: &str, path: &Path) -> Result<(), Failure> {
    writable(path).map_err(|error| Failure::new(Code::Usage, error.context(format!("{flag} cannot be written"))))
}

/// Tests for write access without changing an existing file.
fn writable(path: &Path) -> anyhow::Result<()> {
    if path.is_dir() {
        return Err(anyhow!("\"{}\" is a folder", path.display()));
    }
    // Not a pipe: opening one waits for its reader.
    if path.is_file() {
        let file = OpenOptions::new().append(true).open(path);
        return file.map(drop).with_context(|| format!("cannot write \"{}\"", path.display()));
    }
    if path.exists() {
        return Ok(());
    }
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    let folder = folder.map_or_else(|| PathBuf::from("."), Path::to_owned);
    tempfile::tempfile_in(&folder).map(drop).with_context(|| format!("cannot write to folder \"{}\"", folder.display()))
}

fn exports(args: &BuildArgs, spec: &Spec) -> Result<Vec<String>, Failure> {
    let flags = [("\0", "push"), ("\0", "load"), ("o", "output")];
    let further = flags.iter().any(|(short, long)| gives(&spec.extra, short, long));
    let image = |output: &String| {
        ["image", "registry", "oci", "docker"].iter().any(|kind| output.contains(&format!("type={kind}")))
    };
    let digested = spec.push || spec.load || further || spec.outputs.iter().any(image);
    if args.image.digest_file.is_some() && !digested {
        let error = "--digest-file needs --push, --load, or --output of type image, registry, oci or docker: other outputs \
             have no digest";
        return Err(usage(error).hint("add one of these flags"));
    }
    if digested || !spec.outputs.is_empty() {
        return Ok(Vec::new());
    }
    let tagged = !spec.tags.is_empty();
    let warning = "the image is not exported, so --tag has no effect: add --push, --load or --output";
    Ok(tagged.then(|| warning.to_owned()).into_iter().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_images_are_told_from_mistakes() {
        for tag in ["shop", "shop:1", "localhost:5000/a/b:V1", "r.example.org/a@sha256:ab", "LOCALHOST:1/a"] {
            assert!(named(tag).is_ok(), "{tag}");
        }
        for tag in
            ["", "https://r.example.org/a", "r.example.org/Shop:1", "a b", "a\n", "r.example.org/", ":1", "a:b:c"]
        {
            assert!(named(tag).is_err(), "{tag}");
        }
    }

    #[test]
    fn files_of_bake_and_of_compose_are_told_from_dockerfiles() {
        for file in
            ["docker-bake.hcl", "x/all.HCL", "docker-bake.override.json", "compose.yaml", "docker-compose.dev.yml"]
        {
            assert!(is_definition(Path::new(file)), "{file}");
        }
        for file in ["Dockerfile", "compose.Dockerfile", "web.json", "Dockerfile.yaml", "-"] {
            assert!(!is_definition(Path::new(file)), "{file}");
        }
    }

    #[test]
    fn the_builder_s_own_arguments_are_read() {
        let extra = |words: &[&str]| words.iter().map(OsString::from).collect::<Vec<_>>();
        assert!(gives(&extra(&["--output=x"]), "o", "output") && gives(&extra(&["-o", "x"]), "o", "output"));
        assert!(!gives(&extra(&["--outputs", "--o"]), "o", "output"));
    }
}
