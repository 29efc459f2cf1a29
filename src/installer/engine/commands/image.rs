//! `bko-install image`.

use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};

use anyhow::Context;
use bko_base::error::usage;
use bko_registry::{Reference, Settings};
use clap::Args;

use crate::cli::executables::failure;
use crate::cli::exit::{Code, Failure};
use crate::cli::files::Replacement;
use crate::cli::push::{self, PushArgs};
use crate::cli::{Global, block_on, report};
use crate::image::{self, Executables, Given, ImageError, Platform, Written};

/// Write this executable as an OCI image, or push it; needs no Docker.
#[derive(Debug, Args)]
#[command(after_long_help = "The archive is an OCI layout that `ctr images import`, `docker load`, `skopeo` and \
    `kind load image-archive` read. The same executables give the same bytes. Prints the reference and the digest. \
    --output is a file here, so --json stands for the `--output json` of other commands.")]
pub struct ImageArgs {
    /// File to write; `-` is standard output, and the summary then goes to standard error
    #[arg(long, short, value_name = "FILE", required_unless_present = "push")]
    output: Option<PathBuf>,
    /// Push the image with Docker's credentials instead; without a tag, it gets one made of the version and its digest
    #[arg(long, value_name = "REPOSITORY[:TAG]", value_parser = push::destination, conflicts_with_all = ["output", "reference"])]
    push: Option<Reference>,
    #[command(flatten)]
    registry: PushArgs,
    /// This release's archive for Linux, or a Linux executable with its architecture (amd64 or arm64); repeat for an image of several. On Linux this one is included as its own architecture's unless another is named
    #[arg(long, value_name = "ARCHIVE|ARCH=PATH")]
    executable: Vec<Given>,
    /// Name of the image, with a tag.
    #[arg(
        long,
        value_name = "REF",
        help = "Name of the image, with a tag [default: docker.io/library/bko-install:<version>-<12 hex of the executable's SHA-256>, which is also what `cluster init` installs]"
    )]
    reference: Option<String>,
    /// Print the summary as JSON
    #[arg(long)]
    json: bool,
}

/// Runs the command.
pub fn run(args: ImageArgs, global: &Global) -> Result<(), Failure> {
    let executables = Executables::open(&args.executable).map_err(failure)?;
    let platforms = platforms(&executables)?;
    if let Some(to) = &args.push {
        let client = args.registry.client(Settings::default())?;
        return block_on(async {
            let pushed = image::push(&platforms, &client, &to.repository, to.tag.as_deref()).await;
            let written = pushed.map_err(push::failure)?;
            summary(&written, args.json, &mut report::stdout())?;
            let architectures: Vec<String> = written.architectures.iter().map(ToString::to_string).collect();
            let flags =
                format!("--image {} --set 'images.architectures=[{}]'", written.reference, architectures.join(","));
            report::message(global, &format!("install the image with `bko-install cluster init {flags}`"));
            Ok(())
        });
    }
    let output = args.output.unwrap_or_default();
    let reference = args.reference.as_deref().map(image::normalize_reference).transpose();
    let reference = reference.map_err(|error| Failure::new(Code::Usage, error))?;
    let reference = reference.as_deref();
    if output == Path::new("-") {
        let mut out = report::stdout();
        if io::stdout().is_terminal() {
            return Err(usage("refusing to write an archive to a terminal").hint("name a file with --output FILE"));
        }
        let written = image::write(&platforms, reference, &mut out).map_err(failure)?;
        out.flush()?;
        if !global.quiet {
            // A failure to print the summary does not affect the archive.
            let _ = summary(&written, args.json, &mut io::stderr().lock());
        }
        return Ok(());
    }
    let place = || format!("cannot write \"{}\"", output.display());
    let mut file = Replacement::new(&output, 0o644).with_context(place)?;
    let written = image::write(&platforms, reference, file.writer()).map_err(failure)?;
    file.commit().with_context(place)?;
    Ok(summary(&written, args.json, &mut report::stdout())?)
}

/// The executables named, and this one if it is one for Linux and its architecture is not named.
fn platforms(executables: &Executables) -> Result<Vec<Platform>, Failure> {
    let mut all = executables.named().to_vec();
    match image::own_platform() {
        Ok(own) if all.iter().all(|one| one.arch != own.arch) => all.push(own),
        Err(ImageError::Empty) if all.is_empty() => {
            let error = format!("this machine's architecture, {}, has no image", std::env::consts::ARCH);
            return Err(usage(error).hint("name executables with --executable ARCH=PATH"));
        }
        Err(error) if all.is_empty() || matches!(error, ImageError::Read { .. }) => return Err(failure(error)),
        _ => {}
    }
    Ok(all)
}

fn summary(written: &Written, json: bool, out: &mut dyn Write) -> io::Result<()> {
    if json {
        serde_json::to_writer_pretty(&mut *out, written)?;
        return writeln!(out);
    }
    writeln!(out, "reference  {}", written.reference)?;
    writeln!(out, "digest     {}", written.digest)
}
