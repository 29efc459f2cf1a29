//! `bko-install export`.

mod content;
mod folder;
mod layout;
mod replace;

use std::path::{Path, PathBuf};

use bko_base::error::usage;
use bko_base::names::dns_label;
use bko_core::manifest::export::{self, Earlier, FluxSource};
use clap::{Args, ValueEnum};

use crate::cli::bundle::BundleArgs;
use crate::cli::exit::Failure;
use crate::cli::report::{self, complain};
use crate::cli::{Global, Output, OutputArgs};
use folder::Folder;

/// Write the manifests for GitOps; needs no cluster.
#[derive(Debug, Args)]
pub struct ExportArgs {
    // This must stay the first field: parsing each of the others removes its flag from the matches.
    #[command(flatten)]
    given: layout::GivenFlags,
    /// Format of the export
    #[arg(long, value_enum, default_value_t = Form::Plain)]
    format: Form,
    /// Folder to write to: empty, missing, or an earlier export, whose format, options, profile and values are then the defaults
    #[arg(long, value_name = "DIR")]
    dir: PathBuf,
    /// Folder of the export within the repository, for flux and argocd; --from-cluster finds it if --dir is in a Git working tree
    #[arg(long, value_name = "PATH", default_value = ".")]
    path: String,
    /// Source of Flux that has the export: a GitRepository, an OCIRepository or a Bucket
    #[arg(long, value_name = "KIND/[NAMESPACE/]NAME", default_value = "GitRepository/flux-system")]
    flux_source: FluxSource,
    /// Namespace of Flux's objects
    #[arg(long, value_name = "NAME", default_value = "flux-system", value_parser = dns_label)]
    flux_namespace: String,
    /// URL of the repository that Argo CD reads; argocd needs it
    #[arg(long, value_name = "URL")]
    repo: Option<String>,
    /// Branch, tag or commit that Argo CD reads
    #[arg(long, value_name = "REVISION", default_value = "HEAD")]
    revision: String,
    /// Namespace of Argo CD's applications
    #[arg(long, value_name = "NAME", default_value = "argocd", value_parser = dns_label)]
    argocd_namespace: String,
    /// Project of Argo CD's applications
    #[arg(long, value_name = "NAME", default_value = "default")]
    argocd_project: String,
    /// Allow dropping objects that need confirmation from an earlier export: namespaces, CRDs, volumes, or more than a
    /// third of all objects
    #[arg(long)]
    confirm_prune: bool,
    /// Allow changing immutable fields; you must then delete those objects yourself, so that they are recreated
    #[arg(long)]
    confirm_recreate: bool,
    /// Overwrite or delete exported files that were edited since the last export
    #[arg(long)]
    overwrite_edits: bool,
    /// Do not check patches and own components for unknown fields; needed for fields that are newer than this executable
    #[arg(long)]
    skip_validation: bool,
    /// Start from the cluster: take the installed profile, values and image, and derive values as `cluster init` does
    #[arg(long)]
    from_cluster: bool,
    /// What to write
    #[command(flatten)]
    bundle: BundleArgs,
    /// How to print.
    #[command(flatten)]
    output: OutputArgs,
}

/// The forms of an export.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Form {
    /// One file of manifests for each component, numbered in the order of applying
    Plain,
    /// A folder for each runlevel, with a kustomization in each and above them
    Kustomize,
    /// The same, and Kustomizations of Flux, each of which waits for the level before it
    Flux,
    /// A folder for each runlevel, and Applications of Argo CD in sync waves
    Argocd,
}

/// Runs the command.
///
/// # Errors
/// Faults of the profile or values; files that are the user's own or were edited; dropped objects and changes of
/// immutable fields, which need consent.
pub fn run(args: ExportArgs, global: &Global) -> Result<(), Failure> {
    if args.path.split('/').any(|step| step == "..") {
        let error = format!("--path \"{}\" points outside the repository", args.path);
        return Err(usage(error).hint("name a folder inside the repository, such as clusters/prod/bko"));
    }
    if args.repo.as_deref().is_some_and(has_password) {
        return Err(usage("--repo contains a password, which would be written into the export")
            .hint("remove the password: Argo CD stores repository credentials itself"));
    }
    let folder = Folder::read(&args.dir)?;
    let earlier_text = |name: &str| folder.text(name);
    let format = layout::choose(&args, export::earlier_format(earlier_text), global)?;
    let earlier = Earlier::read(folder.texts());
    let resolved = replace::resolve(&args, &earlier, global)?;
    let rendered = content::render(&resolved, global)?;
    if !args.skip_validation {
        content::validate(&rendered)?;
    }
    replace::guard_dropped(&args, &earlier.dropped_by(&rendered.objects), global)?;
    replace::guard_immutable(&args, &earlier, &rendered.objects, global)?;
    let files = export::files(&rendered, &format, earlier_text, &resolved.not_derived);
    folder.guard(&files, args.overwrite_edits, global)?;
    if let Some(advice) = export::changeover(&format, earlier_text) {
        report::message(global, &format!("warning: this replaces an export of another layout. {advice}"));
    }
    folder.write(&files)?;
    let told = Exported {
        dir: &args.dir,
        files: files.iter().map(|(name, _)| name.as_str()).collect(),
        made_in_cluster: export::made_in_cluster(&rendered),
        yours_to_make: export::yours_to_make(&rendered).into_iter().map(|(path, _)| path).collect(),
        not_derived: &resolved.not_derived,
    };
    match args.output.output {
        Output::Json => report::print_json(&told),
        Output::Text if global.quiet => Ok(()),
        Output::Text => {
            told.report(args.from_cluster || earlier.has_objects());
            Ok(())
        }
    }
}

/// What was written, and what is still to do.
#[derive(serde::Serialize)]
#[serde(rename_all = "camelCase")]
struct Exported<'a> {
    dir: &'a Path,
    files: Vec<&'a str>,
    /// Secrets that the first step makes.
    made_in_cluster: Vec<String>,
    /// Secrets that the user has to make.
    yours_to_make: Vec<String>,
    /// Values that `cluster init` derives from a cluster, and that have their defaults here.
    not_derived: &'a [&'static str],
}

/// Whether the URL contains `user:password@`. A user alone, as in SSH URLs, does not count.
fn has_password(url: &str) -> bool {
    url.rsplit_once('@').is_some_and(|(before, _)| before.rsplit("://").next().is_some_and(|user| user.contains(':')))
}

impl Exported<'_> {
    /// `--from-cluster` derives most values only for the first export, so it is advised only if that can still help.
    fn report(&self, is_too_late_to_derive: bool) {
        complain(&format!("wrote {} files to \"{}\"", self.files.len(), self.dir.display()));
        if !self.made_in_cluster.is_empty() {
            let made = self.made_in_cluster.join(", ");
            complain(&format!("will be created in the cluster, because they contain secrets: {made}"));
        }
        if !self.yours_to_make.is_empty() {
            complain(&format!("you must create: {}", self.yours_to_make.join(", ")));
        }
        if !self.not_derived.is_empty() {
            let other_way = if is_too_late_to_derive { "" } else { ", or make the first export with --from-cluster" };
            complain(&format!(
                "`cluster init` derives these values from the cluster, and the export has their defaults: {}\n  \
                 pass those that your cluster needs with --set{other_way}",
                self.not_derived.join(", ")
            ));
        }
        complain(&format!("\nhint: \"{}\" explains how to apply the export", self.dir.join(export::NOTE).display()));
    }
}
