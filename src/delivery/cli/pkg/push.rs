//! `bko-install pkg push`.

#![expect(clippy::disallowed_methods, reason = "reads the digest that the image's build wrote")]

use std::ffi::OsString;
use std::path::PathBuf;

use anyhow::Context as _;
use bko_engine::cli::{Global, OutputArgs, report};
use bko_registry::{Digest, Reference};
use bko_runtime::os::{self, Stops};
use clap::Args;

use super::build::SourceArgs;
use super::until_stopped;
use crate::cli::registry::RegistryArgs;
use crate::cli::{block_on, notifier, print};
use crate::ops::build::check_registry;
use crate::ops::push::{Prepared, Push};
use crate::ops::{Code, Failure, failed, usage};

/// Options of `pkg push`.
#[derive(Debug, Args)]
pub struct PushArgs {
    /// Folder with dk.yaml, or an OCI layout
    #[arg(value_name = "DIR", default_value = ".")]
    folder: PathBuf,
    /// First build and push the image on the farm, as `bko-install build` does [default context: DIR]
    #[arg(long, value_name = "CONTEXT")]
    build: Option<Option<PathBuf>>,
    /// Argument of the Dockerfile
    #[arg(long, value_name = "NAME=VALUE", requires = "build")]
    build_arg: Vec<String>,
    /// Additional options for `bko-install build`
    #[arg(last = true, value_name = "BUILD OPTIONS", requires = "build")]
    build_options: Vec<OsString>,
    #[command(flatten)]
    source: SourceArgs,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    registry: RegistryArgs,
}

pub(super) fn run(args: PushArgs, global: &Global) -> Result<(), Failure> {
    let missing = || usage("no registry is given").hint("pass --registry HOST[/PREFIX], or set DK_REGISTRY");
    let prefix = args.registry.registry.as_deref().filter(|text| !text.is_empty()).ok_or_else(missing)?;
    check_registry(prefix)?;
    let scratch = tempfile::tempdir().context("cannot create a temporary folder")?;
    let pushed = block_on(async {
        let (client, folder, options) = (args.registry.client()?, &args.folder, args.source.clone().into());
        let context = args.build.as_ref().map(|context| context.as_deref().unwrap_or(folder));
        let push = Push { client, prefix, folder, options, context, scratch: scratch.path() };
        let mut stops = Stops::listen()?;
        let layout = match until_stopped(&mut stops, push.prepare(&notifier(global))).await? {
            Prepared::Ready(layout) => *layout,
            Prepared::NeedsImage(image, unpinned) => {
                push.pin(&unpinned, build_image(&args, &push, &image, &mut stops, global).await?)?
            }
        };
        until_stopped(&mut stops, push.publish(&layout)).await
    })?;
    if !pushed.changed {
        report::message(global, "the registry already has this version with this digest");
    }
    print(args.output, &pushed, &pushed.reference)
}

/// The farm is another family, so its verb runs as a child.
async fn build_image(
    args: &PushArgs,
    push: &Push<'_>,
    image: &Reference,
    stops: &mut Stops,
    global: &Global,
) -> Result<Digest, Failure> {
    let file = push.scratch.join("image-digest");
    let mut command = tokio::process::Command::new(std::env::current_exe().context("cannot find this executable")?);
    command.args(["build", "--push", "--tag", &image.to_string(), "--digest-file"]).arg(&file).args(push.context);
    command.args(global.quiet.then_some("--quiet")).args(global.no_color.then_some("--no-color"));
    command.args(args.build_arg.iter().flat_map(|argument| ["--build-arg", argument]));
    command.args(&args.build_options).env_remove("DK_REGISTRY_TOKEN").stdout(std::io::stderr());
    command.envs(args.registry.docker_config.iter().map(|folder| ("DOCKER_CONFIG", folder)));
    let mut child = command.spawn().context("cannot run `bko-install build`")?;
    let status = tokio::select! {
        status = child.wait() => status?,
        stop = stops.next() => {
            // The child releases its build before it ends.
            os::forward(&mut child, stop);
            child.wait().await?;
            return Err(Failure::silent(Code::Interrupted));
        }
    };
    if !status.success() {
        let known =
            [Code::Usage, Code::NotReady, Code::Interrupted].into_iter().find(|code| *code as u8 == os::code(status));
        let failure = failed("the image build failed, so no package was pushed");
        let hint = matches!(known, Some(Code::Usage | Code::NotReady)).then(|| {
            format!("without a farm, build and push {image} with any tool, then run `pkg push` without --build")
        });
        return Err(Failure { code: known.unwrap_or(Code::Failed), hint, ..failure });
    }
    Ok(std::fs::read_to_string(&file).context("the image's build reported no digest")?.trim().parse()?)
}
