//! `bko-install pkg export`.

use std::path::PathBuf;

use bko_base::names::dns_label;
use bko_core::manifest::export::{Argo, Flux, FluxSource};
use bko_delivery_core::tree::export;
use bko_engine::cli::{Global, report};
use clap::{Args, ValueEnum};

use crate::cli::notifier;
use crate::ops::export::{Applier, documents};
use crate::ops::{Failure, usage};

/// Print what brings an environment of the tree into its cluster
#[derive(Debug, Args)]
pub struct ExportArgs {
    /// What to print
    #[arg(long, value_enum, default_value_t = Format::Plain)]
    format: Format,
    /// The environment
    #[arg(long)]
    env: Option<String>,
    /// Only this cell
    #[arg(long, requires = "env")]
    cell: Option<String>,
    /// The folder that contains gitops/
    #[arg(long, default_value = ".")]
    dir: PathBuf,
    /// Render each values.yaml that has changed, instead of failing
    #[arg(long, requires = "env")]
    render: bool,
    /// Path of that folder in the repository, for flux and argocd [default: .]
    #[arg(long)]
    path: Option<String>,
    /// Flux source that contains the tree [default: GitRepository/flux-system]
    #[arg(long, value_name = "KIND/[NAMESPACE/]NAME")]
    flux_source: Option<FluxSource>,
    /// Namespace of Flux's objects [default: flux-system]
    #[arg(long, value_name = "NAME", value_parser = dns_label)]
    flux_namespace: Option<String>,
    /// URL of the repository that Argo CD reads; argocd needs it
    #[arg(long, value_name = "URL", required_if_eq("format", "argocd"))]
    repo: Option<String>,
    /// Branch, tag or commit that Argo CD reads [default: HEAD]
    #[arg(long)]
    revision: Option<String>,
    /// Namespace of Argo CD's applications [default: argocd]
    #[arg(long, value_name = "NAME", value_parser = dns_label)]
    argocd_namespace: Option<String>,
    /// Project of Argo CD's applications [default: default]
    #[arg(long, value_name = "NAME")]
    argocd_project: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    /// The Stores, DataSets and PackageDeployments themselves
    Plain,
    /// A Flux Kustomization for each cell
    Flux,
    /// An Argo CD Application for each cell
    Argocd,
    /// The health script for Argo CD, as a merge patch of its ConfigMap argocd-cm
    ArgocdHealth,
}

/// Runs the command.
pub fn run(args: &ExportArgs, global: &Global) -> Result<(), Failure> {
    args.check()?;
    let applier = match args.format {
        Format::ArgocdHealth => return report::print(&export::argocd_health()),
        Format::Plain => Applier::Caller,
        Format::Flux => Applier::Flux(args.flux()?),
        Format::Argocd => Applier::Argocd(args.argo()),
    };
    let environment = args.env.as_deref().ok_or_else(|| usage("choose the environment with --env"))?;
    let documents = documents(&args.dir, environment, args.cell.as_deref(), &applier, args.render, &notifier(global))?;
    if args.format == Format::Argocd {
        report::message(global, "Argo CD also needs the health script, once: see --format argocd-health");
    }
    report::print(&documents.join("---\n"))
}

impl ExportArgs {
    fn check(&self) -> Result<(), Failure> {
        let (is_flux, is_argo) = (self.format == Format::Flux, self.format == Format::Argocd);
        let flags = [
            ("--env", self.env.is_some(), self.format != Format::ArgocdHealth),
            ("--path", self.path.is_some(), is_flux || is_argo),
            ("--flux-source", self.flux_source.is_some(), is_flux),
            ("--flux-namespace", self.flux_namespace.is_some(), is_flux),
            ("--repo", self.repo.is_some(), is_argo),
            ("--revision", self.revision.is_some(), is_argo),
            ("--argocd-namespace", self.argocd_namespace.is_some(), is_argo),
            ("--argocd-project", self.argocd_project.is_some(), is_argo),
        ];
        if let Some((flag, ..)) = flags.iter().find(|(_, given, applies)| *given && !applies) {
            return Err(usage(format!("{flag} has no effect with this --format")));
        }
        if self.path.as_ref().is_some_and(|path| path.split('/').any(|step| step == "..")) {
            return Err(usage("--path points outside the repository"));
        }
        let url = self.repo.as_deref().and_then(|repo| url::Url::parse(repo).ok());
        if url.is_some_and(|url| url.password().is_some() || (url.scheme() != "ssh" && !url.username().is_empty())) {
            return Err(usage("--repo contains credentials").hint("remove the credentials: Argo CD uses its own"));
        }
        Ok(())
    }

    fn flux(&self) -> Result<Flux, Failure> {
        Ok(Flux {
            source: self.flux_source.clone().unwrap_or("GitRepository/flux-system".parse()?),
            namespace: or(&self.flux_namespace, "flux-system"),
            path: or(&self.path, "."),
        })
    }

    fn argo(&self) -> Argo {
        Argo {
            repository: or(&self.repo, ""),
            revision: or(&self.revision, "HEAD"),
            path: or(&self.path, "."),
            namespace: or(&self.argocd_namespace, "argocd"),
            project: or(&self.argocd_project, "default"),
        }
    }
}

fn or(flag: &Option<String>, default: &str) -> String {
    flag.as_deref().unwrap_or(default).to_owned()
}
