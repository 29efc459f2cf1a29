//! Chooses the format of an export and its options: a flag wins over the earlier export, which wins over the default.

use std::collections::BTreeSet;
use std::path::Path;

use bko_base::error::{refused, usage};
use bko_core::manifest::export::{Argo, Flux, Format};
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, FromArgMatches};

use super::{ExportArgs, Form};
use crate::cli::exit::Failure;
use crate::cli::{Global, report};

/// `earlier` is the format of the export in the folder, or the name of a file that could not be read.
pub(super) fn choose(args: &ExportArgs, earlier: Result<Format, String>, global: &Global) -> Result<Format, Failure> {
    let earlier = match earlier {
        Ok(format) => format,
        Err(file) => {
            let problem = format!("cannot read the earlier export's options from {:?}", args.dir.join(file));
            if !args.given.0.contains("format") {
                return Err(refused(problem).hint("restore that file, or pass --format and its options again"));
            }
            report::message(
                global,
                &format!("warning: {problem}: options that you do not pass now are reset to their defaults"),
            );
            Format::Plain
        }
    };
    let (earlier_form, flux, argo) = match &earlier {
        Format::Plain => (Form::Plain, None, None),
        Format::Kustomize => (Form::Kustomize, None, None),
        Format::Flux(options) => (Form::Flux, Some(options), None),
        Format::Argo(options) => (Form::Argocd, None, Some(options)),
    };
    let form = args.given.pick("format", &args.format, Some(&earlier_form));
    if form != earlier_form && matches!(earlier_form, Form::Flux | Form::Argocd) {
        let tool = if earlier_form == Form::Flux { "Flux" } else { "Argo CD" };
        let advice = format!("stop {tool} from following the folder before you commit, or it may delete the workloads");
        report::message(global, &format!("warning: --format replaces an export for {tool} and its options: {advice}"));
    }
    Ok(match form {
        Form::Plain => Format::Plain,
        Form::Kustomize => Format::Kustomize,
        Form::Flux => Format::Flux(flux_options(args, flux, global)),
        Form::Argocd => Format::Argo(argo_options(args, argo, global)?),
    })
}

fn flux_options(args: &ExportArgs, earlier: Option<&Flux>, global: &Global) -> Flux {
    let source = args.given.pick("flux_source", &args.flux_source, earlier.map(|flux| &flux.source));
    Flux {
        namespace: args.given.pick("flux_namespace", &args.flux_namespace, earlier.map(|flux| &flux.namespace)),
        path: repository_path(args, earlier.map(|flux| &flux.path), source.is_git(), global),
        source,
    }
}

fn argo_options(args: &ExportArgs, earlier: Option<&Argo>, global: &Global) -> Result<Argo, Failure> {
    let Some(repository) = args.repo.as_ref().or(earlier.map(|argo| &argo.repository)) else {
        return Err(usage("--format argocd needs --repo").hint("pass the URL of the repository that Argo CD reads"));
    };
    Ok(Argo {
        repository: repository.clone(),
        revision: args.given.pick("revision", &args.revision, earlier.map(|argo| &argo.revision)),
        path: repository_path(args, earlier.map(|argo| &argo.path), true, global),
        namespace: args.given.pick("argocd_namespace", &args.argocd_namespace, earlier.map(|argo| &argo.namespace)),
        project: args.given.pick("argocd_project", &args.argocd_project, earlier.map(|argo| &argo.project)),
    })
}

/// The export's folder within its source. With `--from-cluster`, the default is where `--dir` lies in its Git working
/// tree. Otherwise it is the root, because scripts may publish the folder as the root of another repository.
fn repository_path(args: &ExportArgs, earlier: Option<&String>, is_git: bool, global: &Global) -> String {
    let chosen = args.given.pick("path", &args.path, earlier);
    if args.given.0.contains("path") || !is_git {
        return chosen;
    }
    let Some(found) = in_working_tree(&args.dir) else { return chosen };
    if earlier.is_none() && args.from_cluster {
        report::message(global, &format!("using --path {found}, which is where --dir lies in its Git working tree"));
        return found;
    }
    if chosen.trim_start_matches("./") != found {
        let problem = format!("the export has the path \"{chosen}\", but --dir is \"{found}\" in its repository");
        report::message(global, &format!("warning: {problem}: pass --path {found} if you commit it there"));
    }
    chosen
}

/// The path of a folder from the root of its Git working tree. The folder need not exist yet.
fn in_working_tree(dir: &Path) -> Option<String> {
    let dir = std::path::absolute(dir).ok()?;
    let existing = dir.ancestors().find(|folder| folder.exists())?;
    let real = existing.canonicalize().ok()?.join(dir.strip_prefix(existing).ok()?);
    let root = real.ancestors().find(|folder| folder.join(".git").exists())?;
    let steps: Vec<&str> = real.strip_prefix(root).ok()?.iter().map(|step| step.to_str()).collect::<Option<_>>()?;
    let path = if steps.is_empty() { ".".to_owned() } else { steps.join("/") };
    (!steps.contains(&"..")).then_some(path)
}

/// The ids of the flags that are on the command line, as opposed to those that have their default.
#[derive(Debug)]
pub(super) struct GivenFlags(BTreeSet<String>);

impl GivenFlags {
    fn pick<T: Clone>(&self, id: &str, parsed: &T, earlier: Option<&T>) -> T {
        earlier.filter(|_| !self.0.contains(id)).unwrap_or(parsed).clone()
    }
}

impl FromArgMatches for GivenFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let ids = matches.ids().map(clap::Id::as_str);
        let given = ids.filter(|id| matches.value_source(id) == Some(ValueSource::CommandLine));
        Ok(Self(given.map(str::to_owned).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.extend(Self::from_arg_matches(matches)?.0);
        Ok(())
    }
}

/// It adds no flag of its own.
impl Args for GivenFlags {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}
