//! Turns the options of `build` into the builder's job.

use bko_base::error::usage;
use bko_engine::cli::Global;
use bko_engine::cli::exit::Failure;

use super::args::BuildArgs;
use super::check::{check, gives};
use super::platforms;
use super::secrets::secrets;
use super::trip::Keep;
use crate::cli::access::value;
use crate::client::ProgressPrinter;
use crate::client::builder::Spec;

/// Picks the build context. The reference uses `--context` for it. Our global `--context` names a
/// kubeconfig context, which a build does not need.
pub(super) fn context(args: &BuildArgs, global: &Global) -> Result<String, Failure> {
    match (&args.source, &global.context) {
        (Some(_), Some(_)) => {
            Err(usage("both --context and CONTEXT are given, but they mean the same here: pass only one"))
        }
        (Some(context), None) | (None, Some(context)) => Ok(context.clone()),
        (None, None) => Ok(".".to_owned()),
    }
}

pub(super) fn spec(
    args: &BuildArgs,
    context: String,
    quiet: bool,
    narrator: &ProgressPrinter,
    keep: &mut Keep<'_>,
) -> Result<Spec, Failure> {
    let image = &args.image;
    if image.push && image.tags.is_empty() {
        return Err(usage("--push requires --tag").hint("name the image with --tag registry.example.org/shop:1"));
    }
    // `--stage` picks the Dockerfile stage without changing the project.
    let target = value(image.stage.as_ref()).or(value(args.route.target.as_ref())).unwrap_or_default();
    let (mut platforms, extra) = platforms::gather(&args.route.platforms, &args.extra);
    // buildx would obey the variable, on a daemon that was chosen without it.
    if platforms.is_empty() && args.route.arches.iter().all(|arch| arch.trim().is_empty()) {
        (platforms, _) = platforms::gather(image.default_platform.as_slice(), &[]);
    }
    // A quiet buildx prints the image's ID, which must not end up in an archive on standard output.
    let piped = image.outputs.iter().any(|output| output == "-" || output.split(',').any(|field| field == "dest=-"));
    let hushed = quiet && !piped && !gives(&extra, "o", "output") && !gives(&extra, "\0", "progress");
    let spec = Spec {
        context,
        file: image.file.clone(),
        target: target.to_owned(),
        tags: image.tags.clone(),
        push: image.push,
        load: image.load,
        outputs: image.outputs.clone(),
        build_args: image.build_args.clone(),
        labels: image.labels.clone(),
        secrets: secrets(&image.secrets, keep)?,
        ssh: image.ssh.clone(),
        provenance: image.provenance.clone(),
        sbom: image.sbom.clone(),
        cache_from: image.cache_from.clone(),
        cache_to: image.cache_to.clone(),
        metadata_file: image.metadata_file.clone(),
        progress: args.run.progress.clone().or_else(|| hushed.then(|| "quiet".to_owned())),
        no_cache: image.no_cache,
        extra,
        platforms,
        iid_file: image.iidfile.clone(),
        flags: args.docker.flags(),
        cache_part: Some(target.to_lowercase())
            .filter(|_| Some(target) != value(args.route.target.as_ref()) && !target.is_empty()),
    };
    check(args, &spec)?.iter().for_each(|warning| narrator.warn(warning));
    Ok(spec)
}
