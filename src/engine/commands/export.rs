//! `bko-install export`.

mod layout;
mod replace;

use std::io;
use std::path::{Path, PathBuf};

use anyhow::Context;
use bko_base::error::{refused, usage};
use bko_base::names::dns_label;
use bko_base::object::BOOTSTRAP;
use bko_core::manifest::Rendered;
use bko_core::manifest::export::{self, Earlier, FluxSource, Recipe};
use bko_core::plan::Settings;
use bko_core::profile::{IMAGE, Profile, Source, Values};
use clap::{Args, ValueEnum};
use serde_json::Value;

use crate::cli::bundle::BundleArgs;
use crate::cli::exit::Failure;
use crate::cli::report::{self, complain};
use crate::cli::{Global, Output, OutputArgs};
use crate::image;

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
    /// Folder of the export within the repository, for flux and argocd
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
/// Faults of the profile or values; a folder that holds somebody's own files; dropped objects that need consent.
pub fn run(args: ExportArgs, global: &Global) -> Result<(), Failure> {
    if args.path.split('/').any(|step| step == "..") {
        let error = format!("--path \"{}\" points outside the repository", args.path);
        return Err(usage(error).hint("name a folder inside the repository, such as clusters/prod/bko"));
    }
    if args.repo.as_deref().is_some_and(has_password) {
        return Err(usage("--repo contains a password, which would be written into the export")
            .hint("remove the password: Argo CD stores repository credentials itself"));
    }
    let mut stale = Vec::new();
    earlier_files(&args.dir, &args.dir, &mut stale)?;
    let earlier = |name: &str| earlier_text(&args.dir.join(name));
    let format = layout::choose(&args, export::earlier_format(earlier), global)?;
    let content = Earlier::read(stale.iter().filter_map(|path| earlier_text(path)));
    let (profile, values) = replace::resolve(&args, &content, global)?;
    let rendered = rendered(&args.bundle, global, profile, &values)?;
    replace::guard(&args, &content.dropped_by(&rendered.objects), global)?;
    let files = export::files_over(&rendered, &format, earlier);
    if let Some(advice) = export::changeover(&format, earlier) {
        report::message(global, &format!("warning: this replaces an export of another layout. {advice}"));
    }
    write(&args.dir, &files, &stale)?;
    let told = Exported {
        dir: &args.dir,
        files: files.iter().map(|(name, _)| name.as_str()).collect(),
        made_in_cluster: export::made_in_cluster(&rendered),
        yours_to_make: export::yours_to_make(&rendered).into_iter().map(|(path, _)| path).collect(),
    };
    match args.output.output {
        Output::Json => report::print_json(&told),
        Output::Text if global.quiet => Ok(()),
        Output::Text => {
            told.report();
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
}

/// Whether the URL contains `user:password@`. A user alone, as in SSH URLs, does not count.
fn has_password(url: &str) -> bool {
    url.rsplit_once('@').is_some_and(|(before, _)| before.rsplit("://").next().is_some_and(|user| user.contains(':')))
}

/// The bundle with the step that makes what no export holds, if there is anything to make,
/// and with what it was made from.
fn rendered(args: &BundleArgs, global: &Global, mut profile: Profile, values: &Values) -> Result<Rendered, Failure> {
    let image = values.get(IMAGE).and_then(Value::as_str).unwrap_or_default();
    if values.image_source() == Some(&Source::Executable) && image.starts_with(image::DEFAULT_REPOSITORY) {
        let advice = "push it with `bko-install image --push REPOSITORY`, and pass the result as --image";
        report::message(global, &format!("warning: the export names {image}, which no registry has: {advice}"));
    }
    let (level, component) = BOOTSTRAP;
    profile.runlevels.entry(level).or_default().push(component.to_owned());
    let mut rendered = args.render(global, &profile, values)?;
    for warning in global.platform.of(&rendered).flat_map(|on| (on.family.warnings)(&rendered)) {
        report::message(global, &format!("warning: {warning}"));
    }
    if rendered.declarations().is_empty() {
        rendered.objects.retain(|object| object.component != component);
        rendered.policies.remove(component);
    }
    let settings = Settings {
        profile: profile.name,
        overrides: values.overrides().clone(),
        defaults: values.defaults().clone(),
        image: image.to_owned(),
        executable: None,
    };
    Recipe::add_to(&mut rendered, settings);
    Ok(rendered)
}

#[expect(clippy::disallowed_methods, reason = "export looks at what it replaces")]
fn earlier_text(path: &Path) -> Option<String> {
    std::fs::read_to_string(path).ok()
}

/// The files of an earlier export, in all its folders.
#[expect(clippy::disallowed_methods, reason = "export writes files, and looks first whose it would replace")]
fn earlier_files(root: &Path, dir: &Path, paths: &mut Vec<PathBuf>) -> Result<(), Failure> {
    let shown = dir.display();
    let entries = match std::fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(anyhow::Error::new(error).context(format!("cannot read folder \"{shown}\"")).into()),
    };
    for entry in entries {
        let entry = entry.with_context(|| format!("cannot read folder \"{shown}\""))?;
        let (path, kind) = (entry.path(), entry.file_type().with_context(|| format!("cannot read \"{shown}\""))?);
        if kind.is_dir() {
            earlier_files(root, &path, paths)?;
            continue;
        }
        let ours = kind.is_file()
            && std::fs::read(&path).is_ok_and(|bytes| export::is_exported(&String::from_utf8_lossy(&bytes)));
        if !ours {
            let error =
                format!("\"{}\" contains \"{}\", which is not part of an export", root.display(), path.display());
            return Err(refused(error).hint("choose an empty folder, a new folder, or the folder of an earlier export"));
        }
        paths.push(path);
    }
    Ok(())
}

#[expect(clippy::disallowed_methods, reason = "export writes files")]
fn write(dir: &Path, files: &[export::File], earlier: &[PathBuf]) -> Result<(), Failure> {
    std::fs::create_dir_all(dir).with_context(|| format!("cannot create folder \"{}\"", dir.display()))?;
    let paths: Vec<PathBuf> = files.iter().map(|(name, _)| dir.join(name)).collect();
    for (path, (_, text)) in paths.iter().zip(files) {
        let folder = path.parent().unwrap_or(dir);
        std::fs::create_dir_all(folder).with_context(|| format!("cannot create folder \"{}\"", folder.display()))?;
        std::fs::write(path, text).with_context(|| format!("cannot write \"{}\"", path.display()))?;
    }
    // A component that is gone must not be applied from a stale file.
    for path in earlier.iter().filter(|path| !paths.contains(path)) {
        std::fs::remove_file(path).with_context(|| format!("cannot remove \"{}\"", path.display()))?;
        // Remove the folders of stale levels too, unless they still hold something.
        for folder in path.ancestors().skip(1).take_while(|folder| *folder != dir) {
            if std::fs::remove_dir(folder).is_err() {
                break;
            }
        }
    }
    Ok(())
}

impl Exported<'_> {
    fn report(&self) {
        complain(&format!("wrote {} files to \"{}\"", self.files.len(), self.dir.display()));
        if !self.made_in_cluster.is_empty() {
            let made = self.made_in_cluster.join(", ");
            complain(&format!("created in the cluster, because they contain secrets: {made}"));
        }
        if !self.yours_to_make.is_empty() {
            complain(&format!("you must create: {}", self.yours_to_make.join(", ")));
        }
        complain(&format!("\nhint: \"{}\" explains how to apply the export", self.dir.join(export::NOTE).display()));
    }
}
