//! Which BuildKit daemons run: that of this host, or that of an image.
#![expect(clippy::disallowed_methods, reason = "shell: reads files that flags name")]

use std::path::{Path, PathBuf};
use std::process::Stdio;

use bko_base::printable::line;
use bko_farm_core::build::config::Base;
use bko_registry::Reference;
use tokio::process::Command;

use super::{UpError, steps};
use crate::args::{Buildkit, UpArgs};
use crate::configuration::{Common, Programs};
use crate::fetch::{self, Progress, Source};
use crate::layout::Layout;
use crate::programs::{self, ProgramsError, User};
use crate::steps::Steps;
use crate::{disk, environment};

/// For daemons that are processes of this host.
pub(super) async fn common(
    args: &UpArgs,
    layout: &Layout,
    uid: u32,
    progress: Progress<'_>,
) -> Result<Common, UpError> {
    let base = base(args)?;
    let user = User { uid, name: user_name(uid) };
    let programs = find_programs(args, layout, &user, progress).await?;
    let steps = steps::find(args, &programs, &base, &user)?;
    let common = assemble(args, layout, base, programs, steps, user.name)?;
    steps::check(&common).await?;
    Ok(common)
}

pub(super) fn base(args: &UpArgs) -> Result<Base, UpError> {
    let base = match &args.daemons.buildkitd_config {
        Some(path) => {
            let text = bko_runtime::file::read(path)
                .and_then(bko_base::text::of_file)
                .map_err(|error| UpError::ReadBase(path.clone(), error))?;
            Base::parse(&text, None).map_err(UpError::Base)?
        }
        None => Base::default(),
    };
    if let Some(warning) = base.warning() {
        tracing::warn!("--buildkitd-config: {warning}");
    }
    Ok(base)
}

pub(super) fn assemble(
    args: &UpArgs,
    layout: &Layout,
    base: Base,
    programs: Programs,
    steps: Steps,
    user: Option<String>,
) -> Result<Common, UpError> {
    let beside = programs.buildkitd.parent().map(Path::to_owned);
    let folders = beside.into_iter().chain(std::env::split_paths(&args.daemons.path));
    let folders = folders.chain(["/usr/sbin", "/sbin"].map(PathBuf::from));
    let path = std::env::join_paths(folders).unwrap_or_else(|_| args.daemons.path.clone());
    let disk = disk::total(&layout.caches()).map_err(|error| UpError::System("measure the disk", error))?;
    let mut environment = environment::of_this_process(&args.daemons.daemon_env);
    let bucket = args.bucket.credentials(&mut environment);
    let is_shut = |port: &u16| !args.daemons.allow_host_network && !args.daemons.host_port.contains(port);
    if let Some(port) = args.bucket.loopback_port().filter(is_shut) {
        tracing::warn!("--s3-endpoint is on this host, where builds cannot reach it: add --host-port {port}");
    }
    let (layout, port) = (layout.clone(), args.daemons.daemon_port);
    Ok(Common { layout, programs, base, disk, port, environment, bucket, path, user, steps })
}

/// Where an image is pulled from, and with which credentials.
pub(super) fn source(args: &UpArgs, image: Reference) -> Source {
    let config = args.daemons.docker_config.as_ref().filter(|folder| !folder.is_empty()).map(PathBuf::from);
    let config = config.or_else(|| Some(args.state.home()?.join(".docker")));
    let mirror = args.daemons.buildkit_mirror.clone();
    Source { image, mirror, docker_config: config.map(|folder| folder.join("config.json")) }
}

/// Finds BuildKit on this host, or else fetches it from an image.
async fn find_programs(
    args: &UpArgs,
    layout: &Layout,
    user: &User,
    progress: Progress<'_>,
) -> Result<Programs, UpError> {
    let (bin, path) = (layout.bin(), &args.daemons.path);
    let find = |named: Option<&Path>| programs::find(named, &bin, path, user);
    let image = match &args.daemons.buildkit {
        Buildkit::Path(path) => return Ok(find(Some(path))?),
        Buildkit::Auto => match find(None) {
            Err(error @ ProgramsError::Missing(name, _)) => {
                if name != "buildkitd" {
                    tracing::warn!("using the buildkitd of the stock image instead of the one on PATH: {error}");
                }
                fetch::stock().parse().ok()
            }
            found => return Ok(found?),
        },
        Buildkit::Image(image) => Some(image.clone()),
    };
    if let Some(image) = image {
        let name = image.to_string();
        let digest = fetch::fetch(&source(args, image), &bin, progress).await?;
        tracing::info!(image.name = name, image.digest = digest, "using the BuildKit of an image");
    }
    Ok(find(Some(&bin))?)
}

/// The user's name as `/etc/subuid` has it. The environment may belong to another user.
fn user_name(uid: u32) -> Option<String> {
    let text = std::fs::read_to_string("/etc/passwd").ok()?;
    text.lines().find_map(|line| {
        let mut fields = line.split(':');
        let name = fields.next()?;
        (fields.nth(1)? == uid.to_string()).then(|| name.to_owned())
    })
}

pub(super) async fn version(buildkitd: &Path) -> Result<String, UpError> {
    let failed = |why: String| UpError::Buildkit(buildkitd.to_owned(), why);
    let mut command = Command::new(buildkitd);
    let output = environment::restrict(&mut command).arg("--version").stdin(Stdio::null()).output().await;
    let output = output.map_err(|error| failed(error.to_string()))?;
    if !output.status.success() {
        return Err(failed(String::from_utf8_lossy(&output.stderr).trim().to_owned()));
    }
    let said = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    match said.split_whitespace().next() {
        Some("buildkitd") => Ok(said),
        _ => {
            let said = line(said.lines().next().unwrap_or_default(), 100);
            Err(UpError::NotBuildkitd { file: buildkitd.to_owned(), said })
        }
    }
}
