//! `bko-install cluster check`.

use std::collections::BTreeMap;
use std::str::FromStr;

use bko_base::names::{self, INSTALLER_MANAGER, OPERATOR_NAMESPACE};
use bko_core::plan::Progress;
use bko_core::preflight::access::Purpose;
use bko_core::preflight::role::{self, ServiceAccount};
use bko_core::preflight::{Check, CheckStatus, Finding, Report};
use bko_core::profile::ARCHITECTURES;
use clap::Args;

use super::LookArgs;
use super::bundle::{Source, Wanted};
use super::image::ImageArgs;
use crate::cli::exit::{Code, Failure};
use crate::cli::{Global, Output, report, session};
use crate::cluster::{Cluster, RequestError};
use crate::collect;
use crate::install::image::ImageOrigin;
use crate::install::{self, InstallError, Installation, Status};

/// [`Purpose::USUAL`] as the command line has it.
const USUAL: [&str; 4] = ["init", "rollback", "uninstall", "rotate"];

/// Check the cluster, and what is installed.
#[derive(Debug, Args)]
pub struct CheckArgs {
    /// What is looked at.
    #[command(flatten)]
    pub look: LookArgs,
    /// How the image gets to the nodes.
    #[command(flatten)]
    pub own_image: ImageArgs,
    /// Print the minimal roles for these commands, as manifests for `kubectl apply --server-side`,
    /// and check nothing; without names, the roles for init, rollback, uninstall and rotate
    #[arg(long, value_name = "COMMAND", num_args = 0.., require_equals = true, value_delimiter = ',', default_missing_values = USUAL)]
    pub print_rbac: Option<Vec<Purpose>>,
    /// Service account that gets these roles
    #[arg(long, value_name = "NAMESPACE/NAME", requires = "print_rbac", default_value_t = Default::default())]
    pub service_account: Subject,
}

/// A service account as the command line names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subject(ServiceAccount);

impl Default for Subject {
    fn default() -> Self {
        Self(ServiceAccount { namespace: OPERATOR_NAMESPACE.to_owned(), name: INSTALLER_MANAGER.to_owned() })
    }
}

impl std::fmt::Display for Subject {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.0.namespace, self.0.name)
    }
}

impl FromStr for Subject {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (namespace, name) = text.split_once('/').ok_or("must be NAMESPACE/NAME")?;
        let namespace = names::dns_label(namespace).map_err(|error| error.to_string())?;
        let name = names::object_name(name).map_err(|error| error.to_string())?;
        Ok(Self(ServiceAccount { namespace, name }))
    }
}

pub(super) async fn run(args: CheckArgs, global: &Global) -> Result<(), Failure> {
    let cluster =
        session::open(global, args.look.limits.concurrency, args.look.timeout, report::warnings(global)).await?;
    let bundle = args.own_image.beside(&args.look.bundle);
    let source = Source::new(&cluster, global, &bundle)?;
    let mut wanted = match args.print_rbac {
        Some(_) => source.on_top_of(source.record().await?).await?,
        None => source.wanted(false).await?,
    };
    let origin = args.own_image.complete(&cluster, &bundle, &mut wanted).await?;
    if let Some(purposes) = &args.print_rbac {
        let needs = install::permissions::needs(&cluster, &wanted.rendered, wanted.record.as_ref(), purposes).await;
        let needs = needs.map_err(session::failure)?;
        return report::print(&role::yaml(&needs, &args.service_account.0));
    }
    let mut findings = Vec::new();
    examine(&cluster, global, &source, (&wanted, origin), &mut findings).await?;
    let checks = Report::new(findings);
    match args.look.output.output {
        Output::Json => report::print_json(&checks)?,
        Output::Text => report::print(&text(&checks, global))?,
    }
    if checks.verdict() == CheckStatus::Fail { Err(Failure::silent(Code::Failed)) } else { Ok(()) }
}

/// Runs all checks. After an error, `findings` still has those that were made before it.
pub(super) async fn examine(
    cluster: &Cluster,
    global: &Global,
    source: &Source<'_>,
    (wanted, origin): (&Wanted, ImageOrigin),
    findings: &mut Vec<Finding>,
) -> Result<(), Failure> {
    let asked = |error| session::failure(InstallError::Observe(vec![error]));
    let extra = install::permissions::extra_operations(cluster, &wanted.rendered, wanted.record.as_ref()).await;
    let extra = extra.map_err(asked)?;
    collect::add_checks(cluster, &wanted.rendered, &extra, findings).await.map_err(asked)?;
    findings.extend(image(cluster, wanted, origin).await?);
    let mut printed = Vec::new();
    let of_plan = planned(cluster, wanted, findings, &mut printed).await?;
    findings.extend(of_plan);
    if let Some(installed) = installation(cluster, source, wanted, &printed).await? {
        findings.push(installed);
        findings.extend(collect::certificates(cluster, &wanted.rendered).await.map_err(asked)?);
        for extension in global.platform.of(&wanted.rendered) {
            findings.extend((extension.health)(cluster, &wanted.rendered).await.map_err(asked)?);
        }
    }
    Ok(())
}

/// What is found of the image of our own pods.
async fn image(cluster: &Cluster, wanted: &Wanted, origin: ImageOrigin) -> Result<Vec<Finding>, Failure> {
    let mut installation = Installation::of(wanted.rendered.clone(), wanted.settings.clone());
    installation.options.image = origin;
    if let Some(outdated) =
        wanted.record.as_ref().and_then(|it| install::image::check::outdated(&installation, Some(it)))
    {
        // The installation that is there works; only a run of this executable is refused.
        return Ok(vec![Finding { verdict: CheckStatus::Warn, ..outdated }]);
    }
    let is_bound = wanted.values.get(ARCHITECTURES).is_some_and(|list| list.get(0).is_some());
    install::image::check::on_nodes(cluster, &installation, is_bound).await.map_err(session::failure)
}

/// What `init` would find when it plans, beyond what the checks say. Adds each error that it reports to `printed`.
async fn planned(
    cluster: &Cluster,
    wanted: &Wanted,
    findings: &[Finding],
    printed: &mut Vec<String>,
) -> Result<Vec<Finding>, Failure> {
    let installation = Installation::of(wanted.rendered.clone(), wanted.settings.clone());
    let error = match install::prepare(cluster, &installation).await {
        Ok(prepared) if prepared.plan.guards.is_empty() => {
            let counts = prepared.plan.counts();
            return Ok(vec![Check::PLAN.ok(format!("the API server accepts the plan: {counts}"))]);
        }
        Ok(prepared) => InstallError::NeedsConsent(prepared.plan.guards),
        Err(error) => error,
    };
    let mut found = Vec::new();
    let mut owners: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for error in install::unexplained(error, findings) {
        if let InstallError::Observe(errors) = &error
            && let [RequestError::Tracked { object, owner }] = errors.as_slice()
        {
            owners.entry(owner.clone()).or_default().push(object.to_string());
            continue;
        }
        if let InstallError::Observe(errors) = &error {
            printed.extend(errors.iter().map(ToString::to_string));
        }
        let Failure { code, error, hint } = session::failure(error);
        if code == Code::Interrupted {
            return Err(Failure { code, error, hint });
        }
        let message: Vec<String> = error.iter().flat_map(|error| error.chain()).map(ToString::to_string).collect();
        let hint = hint.unwrap_or_else(|| "`bko-install cluster plan` shows it, too".into());
        found.push(Check::PLAN.fail(message.join(": "), hint));
        printed.extend(message);
    }
    // A GitOps tool manages the objects it installs, so the installation may well be fine.
    if let Some((owner, objects)) = owners.first_key_value() {
        let count: usize = owners.values().map(Vec::len).sum();
        let others = if owners.len() > 1 { format!(" and {} more", owners.len() - 1) } else { String::new() };
        let first = objects.first().map(String::as_str).unwrap_or_default();
        found.push(Check::PLAN.warn(
            format!("`init` is refused: {count} objects belong to {owner}{others}, such as {first}"),
            "with GitOps this is expected: change the installation in its Git repository, or first stop that tool \
             from managing it",
        ));
    }
    if found.is_empty() {
        found.push(Check::PLAN.warn(
            "no plan was computed, so it is unknown what else the API server would reject",
            "fix the failed checks, and check again",
        ));
    }
    Ok(found)
}

/// What is found of the installation; nothing when there is none.
async fn installation(
    cluster: &Cluster,
    source: &Source<'_>,
    wanted: &Wanted,
    printed: &[String],
) -> Result<Option<Finding>, Failure> {
    let Some(record) = &wanted.record else { return Ok(None) };
    let recipe = source.newer_recipe().await?;
    let is_exported = recipe.is_some();
    // Another executable's image gives other objects.
    let other = match recipe {
        _ if record.run.settings.image == wanted.settings.image => None,
        Some(recipe) => Some(source.of_recipe(recipe)?),
        None => source.installed().await?,
    };
    let installed = other.as_ref().unwrap_or(wanted);
    let installation = Installation::of(installed.rendered.clone(), installed.settings.clone());
    Ok(Some(match install::status(cluster, &installation, record).await {
        Ok(mut status) => {
            if is_exported {
                status.drift.retain_mut(super::status::departs_from_export);
            }
            readiness(&status)
        }
        Err(error) => unread(&error, printed),
    }))
}

/// Why the installation cannot be compared. What the plan has failed for is not told again.
fn unread(error: &InstallError, printed: &[String]) -> Finding {
    let is_told = |error: &RequestError| printed.contains(&error.to_string());
    match error {
        InstallError::Observe(errors) if errors.iter().all(is_told) => {
            Check::INSTALLATION.warn("not examined, because the plan fails", "fix the failed checks, and check again")
        }
        _ => {
            Check::INSTALLATION.fail(error.to_string(), "`bko-install cluster plan` shows what blocks the installation")
        }
    }
}

fn readiness(status: &Status) -> Finding {
    let components = || status.levels.iter().flat_map(|level| &level.components);
    let objects: usize = components().map(|component| component.objects).sum();
    let pending = |optional: bool| {
        let objects = components().flat_map(|component| &component.pending).filter(|it| it.optional == optional);
        Vec::from_iter(objects.map(|object| format!("{}: {}", object.object, object.why)))
    };
    let (pending, optional) = (pending(false), pending(true));
    let look = "`bko-install cluster status` shows the details";
    match (status.state, pending.as_slice()) {
        (Progress::Installed, []) if status.drift.is_empty() && !optional.is_empty() => {
            let required = "all required objects are ready and unchanged since the installation";
            Check::INSTALLATION.ok(format!("{required}; these optional ones are not ready:\n{}", optional.join("\n")))
        }
        (Progress::Installed, []) if status.drift.is_empty() => {
            Check::INSTALLATION.ok(format!("all {objects} objects are ready and unchanged since the installation"))
        }
        (Progress::Installed, []) => Check::INSTALLATION.warn(
            format!("all required objects are ready; {} were changed since the installation", status.drift.len()),
            "`bko-install cluster status` lists them, and `cluster init --force-conflicts` restores them",
        ),
        (Progress::Installed, pending) => Check::INSTALLATION.fail(pending.join("\n"), look),
        (Progress::Applying, _) => Check::INSTALLATION
            .warn("the last run was interrupted, or is still running", "run `bko-install cluster init` again"),
        (Progress::Uninstalling, _) => Check::INSTALLATION.warn(
            "an uninstall is running, or was interrupted",
            "run `bko-install cluster uninstall` again, or `cluster init` to keep the installation",
        ),
        (Progress::Failed, pending) => {
            let why = status.message.as_deref().and_then(|why| why.lines().next()).unwrap_or("unknown reason");
            let lines: Vec<String> =
                std::iter::once(format!("the last run failed: {why}")).chain(pending.to_vec()).collect();
            Check::INSTALLATION.fail(lines.join("\n"), look)
        }
    }
}

/// Every finding and a summary line. With `--quiet`, only the findings that need action.
fn text(checks: &Report, global: &Global) -> String {
    let count = |verdict| checks.with(verdict).count();
    let shown = checks.findings.iter().filter(|finding| !global.quiet || finding.verdict != CheckStatus::Ok);
    let mut lines: Vec<String> = shown.map(ToString::to_string).collect();
    lines.push(format!(
        "{} ok, {} with warnings, {} failed",
        count(CheckStatus::Ok),
        count(CheckStatus::Warn),
        count(CheckStatus::Fail)
    ));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use bko_base::object::ObjectId;

    use super::*;

    #[test]
    fn the_usual_purposes_are_called_as_they_are() {
        use clap::ValueEnum as _;
        assert_eq!(USUAL.map(|name| Purpose::from_str(name, false).unwrap()), Purpose::USUAL);
        for purpose in Purpose::value_variants() {
            assert_eq!(Purpose::from_str(&purpose.to_string(), false).as_ref(), Ok(purpose));
        }
        assert_eq!(Purpose::printed_by(&[Purpose::Uninstall]), "--print-rbac");
        assert_eq!(
            Purpose::printed_by(&[Purpose::DeleteCaches]),
            "--print-rbac=init,rollback,uninstall,rotate,delete-caches"
        );
    }

    #[test]
    fn what_fails_the_plan_is_told_once() {
        let object = Box::new(ObjectId::new("cert-manager.io", "v1", "ClusterIssuer", None, "a"));
        let error = || InstallError::Observe(vec![RequestError::NotServed { object: object.clone() }]);
        let told = RequestError::NotServed { object: object.clone() }.to_string();
        assert_eq!(unread(&error(), &[told]).verdict, CheckStatus::Warn);
        assert_eq!(unread(&error(), &["another fault".into()]).verdict, CheckStatus::Fail);
    }

    #[test]
    fn a_service_account_is_named_with_its_namespace() {
        assert_eq!("ci/installer".parse::<Subject>().unwrap().to_string(), "ci/installer");
        for wrong in ["installer", "/x", "ci/", "CI/x", "a/b/c"] {
            assert!(wrong.parse::<Subject>().is_err(), "{wrong}");
        }
    }
}
