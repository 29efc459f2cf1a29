//! `bko-install bake`: builds a bake or Compose file on the project's daemon.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use bko_base::error::usage;
use bko_engine::cli::Global;
use bko_engine::cli::exit::{Code, Failure};
use clap::Args;

use super::build::args::{AccessArgs, RouteArgs, RunArgs, SecretArgs};
use super::build::check::{gives, to_write};
use super::build::docker::SharedFlags;
use super::build::outcome;
use super::build::platforms::{self, EVERY_TARGET};
use super::build::secrets::secrets;
use super::build::trip::{self, Keep, Trip};
use crate::client::builder::{Bake, Builder, Flag, Job, Unsupported, Wanted, find, is_remote};
use crate::client::{self, Private, ProgressPrinter};

/// Build the targets of a bake or Compose file on the farm: route, build with docker buildx, release.
#[derive(Debug, Args)]
#[command(
    after_long_help = "All targets are built on the daemon of the one project that the routing options select. Needs docker \
         buildx. The output and the exit code are the builder's; the exit code is 130 after Ctrl-C and 143 after \
         SIGTERM. The file, targets and overrides are checked before a daemon is started."
)]
pub struct BakeArgs {
    /// Targets and groups of the file [default: default]; put a repository URL first to use its file
    #[arg(value_name = "TARGET")]
    targets: Vec<String>,
    /// Additional arguments for `docker buildx bake`
    #[arg(last = true, value_name = "BUILDER ARGS")]
    extra: Vec<OsString>,
    /// What it shall be.
    #[command(flatten)]
    definition: DefinitionArgs,
    /// Where it goes.
    #[command(flatten)]
    route: RouteArgs,
    /// How to get there.
    #[command(flatten)]
    access: AccessArgs,
    /// How it is done.
    #[command(flatten)]
    run: RunArgs,
    /// What goes on to the builder.
    #[command(flatten)]
    docker: SharedFlags,
}

/// What shall be baked.
#[derive(Debug, Args)]
#[command(next_help_heading = "Definition")]
struct DefinitionArgs {
    /// Bake file (HCL, JSON) or Compose file; may be repeated [default: compose.yaml,
    /// docker-compose.yml, docker-bake.json, docker-bake.hcl and their overrides, where they exist]
    #[arg(long = "file", short, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Override of a field, such as `web.args.A=1` or `*.tags=r.example.org/web:1`; may be repeated
    #[arg(long = "set", value_name = "TARGET.FIELD=VALUE")]
    overrides: Vec<String>,
    /// Value of a variable of the file; may be repeated
    #[arg(long = "var", value_name = "NAME=VALUE")]
    variables: Vec<String>,
    /// Push the images to their registries
    #[arg(long)]
    push: bool,
    /// Load the images into the local Docker
    #[arg(long)]
    load: bool,
    /// Secrets that every target gets beside those of the file.
    #[command(flatten)]
    secrets: SecretArgs,
    /// Provenance attestation: true, false, mode=max
    #[arg(long, value_name = "HOW")]
    provenance: Option<String>,
    /// SBOM attestation: true, false, or its generator
    #[arg(long, value_name = "HOW")]
    sbom: Option<String>,
    /// Do not use the cache; run every step again
    #[arg(long)]
    no_cache: bool,
    /// Write the build's metadata to this file, as JSON
    #[arg(long, value_name = "FILE")]
    metadata_file: Option<PathBuf>,
    /// Print the resolved definition and build nothing; needs no farm
    #[arg(long)]
    print: bool,
    /// List the file's targets or variables and build nothing; needs no farm
    #[arg(long, value_name = "WHAT", conflicts_with = "print")]
    list: Option<String>,
}

/// Runs the command; the exit code is the builder's.
pub fn run(args: BakeArgs, global: &Global) -> ExitCode {
    outcome::run(&args.run.clone(), global, async |narrator| bake(args, global, narrator).await)
}

async fn bake(mut args: BakeArgs, global: &Global, narrator: &ProgressPrinter) -> Result<u8, Failure> {
    if global.context.is_some() {
        return Err(usage("bake does not support --context: the bake file sets the build contexts")
            .hint("run the command in the folder that the file's paths are relative to"));
    }
    let _piped_copy = copy_piped_file(&mut args).await?;
    if args.definition.print || args.definition.list.is_some() {
        return show(&args, global).await;
    }
    let local = trip::host(&mut args.access).await?;
    let context = args.targets.first().filter(|target| is_remote(target)).map_or(".", String::as_str);
    let (route, access, run) = (&args.route, &args.access, &args.run);
    let trip = Trip { route, access, run, global, local, context, digest_file: None, narrator };
    trip.go(|keep| args.job(global.quiet, keep).map(Job::Bake), async || builder(global).await).await
}

/// Lets buildx show the definition. No secret's value is written for that.
async fn show(args: &BakeArgs, global: &Global) -> Result<u8, Failure> {
    let mut bake = args.job(global.quiet, &mut |name, _| Ok(Path::new("<private>").join(name)))?;
    let Builder::Buildx(program) = builder(global).await? else {
        return Err(super::build::fail::unsupported(Unsupported::Bake));
    };
    let nodes =
        if args.definition.print { trip::several_daemons(&args.route, &bake.platforms).await? } else { Vec::new() };
    if bake.takes_platforms_from(&nodes) {
        let printed = trip::definition(&bake.print_definition(&program, None), global).await?;
        bake.keep_platforms(&printed, &nodes);
    }
    Ok(client::plainly(&bake.as_on_daemons(&program, &nodes), &trip::surroundings(global)).await?)
}

/// With several daemons the definition is read twice, first for its platforms. So `--file -` becomes a file in the
/// returned folder.
async fn copy_piped_file(args: &mut BakeArgs) -> Result<Option<Private>, Failure> {
    let Some(file) = args.definition.files.iter_mut().find(|file| file.as_os_str() == "-") else { return Ok(None) };
    if trip::several_daemons(&args.route, &[]).await?.is_empty() {
        return Ok(None);
    }
    let content = bko_runtime::file::read_from(std::io::stdin())
        .map_err(|error| usage(format!("cannot read the definition from standard input: {error}")))?;
    let folder = Private::new()?;
    *file = folder.write("standard-input", &content)?;
    Ok(Some(folder))
}

/// buildctl knows no bake files.
async fn builder(global: &Global) -> Result<Builder, Failure> {
    find(Wanted::Buildx, &trip::surroundings(global)).await.map_err(|error| {
        let error = anyhow::Error::new(error).context("bake needs docker buildx, and does not work with buildctl");
        Failure::new(Code::Failed, error)
            .hint("install Docker with buildx, or standalone buildx: https://github.com/docker/buildx")
    })
}

impl BakeArgs {
    fn job(&self, quiet: bool, keep: &mut Keep<'_>) -> Result<Bake, Failure> {
        let DefinitionArgs { files, metadata_file, .. } = &self.definition;
        for file in files.iter().filter(|file| file.as_os_str() != "-" && !is_remote(&file.to_string_lossy())) {
            // If the first target is a repository URL, the file is in that repository.
            let elsewhere = self.targets.first().is_some_and(|target| is_remote(target));
            if !elsewhere && !file.is_file() {
                return Err(usage(format!("the bake or Compose file \"{}\" does not exist", file.display()))
                    .hint("--file is relative to the current folder"));
            }
        }
        if let Some(path) = metadata_file {
            to_write("--metadata-file", path)?;
        }
        let (mut named, mut overrides) = (self.route.platforms.clone(), Vec::new());
        for given in &self.definition.overrides {
            match given.strip_prefix(EVERY_TARGET) {
                Some(list) if !list.is_empty() => named.push(list.to_owned()),
                _ => overrides.push(given.clone()),
            }
        }
        let (platforms, extra) = platforms::gather(&named, &self.extra);
        let hushed = quiet && !gives(&extra, "\0", "progress");
        let shown = [Flag::switch("print", self.definition.print), Flag::each("list", &self.definition.list)];
        Ok(Bake {
            targets: self.targets.clone(),
            files: files.clone(),
            overrides,
            variables: self.definition.variables.clone(),
            push: self.definition.push,
            load: self.definition.load,
            secrets: secrets(&self.definition.secrets, keep)?,
            provenance: self.definition.provenance.clone(),
            sbom: self.definition.sbom.clone(),
            cache_from: Vec::new(),
            cache_to: Vec::new(),
            metadata_file: metadata_file.clone(),
            progress: self.run.progress.clone().or_else(|| hushed.then(|| "quiet".to_owned())),
            no_cache: self.definition.no_cache,
            extra,
            platforms,
            flags: [self.docker.flags(), shown.concat()].concat(),
            resolved: Vec::new(),
            own_s3: false,
        })
    }
}
