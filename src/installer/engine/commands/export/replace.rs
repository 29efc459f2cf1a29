//! Treats an earlier export as `cluster init` treats an installation: remembers its values, and guards its objects.
//! With `--from-cluster`, the installation in the cluster takes its place.

use bko_base::VERSION;
use bko_base::error::refused;
use bko_base::object::Object;
use bko_core::manifest::export::{Dropped, Earlier};
use bko_core::plan::{Record, Run};
use bko_core::profile::{IMAGE, Profile, Source, Values};
use serde_json::Value;

use super::ExportArgs;
use crate::cli::bundle::{self, BundleArgs, Recorded};
use crate::cli::exit::Failure;
use crate::cli::{Global, report};
use crate::commands::cluster::bundle::{REPEAT_VALUES, names_values, replacement};
use crate::commands::cluster::for_export::{self, ClusterValues};

const EARLIER_EXPORT: &str = "the earlier export";
const INSTALLATION: &str = "the installation";

/// What is to be exported.
pub(super) struct Resolved {
    /// The options to render with.
    pub(super) args: BundleArgs,
    pub(super) profile: Profile,
    pub(super) values: Values,
    /// Names of the values that `cluster init` reads from a cluster, and that have their declared default here.
    pub(super) not_derived: Vec<&'static str>,
    /// The image that runs in the cluster, if that was read.
    pub(super) installed_image: Option<String>,
}

/// The profile and values of the command line, on top of those of the installation or the earlier export.
pub(super) fn resolve(args: &ExportArgs, earlier: &Earlier, global: &Global) -> Result<Resolved, Failure> {
    let record = record_of(args, earlier, global)?;
    if let (None, false, Some(record)) = (&args.bundle.profile, args.from_cluster, &record) {
        let profile = &record.run.settings.profile;
        let hint = format!("the earlier export has the profile \"{profile}\": pass its current path as --profile");
        bundle::profile_text(profile).map_err(|failure| failure.hint(hint))?;
    }
    if args.from_cluster {
        return from_cluster(args, earlier, record, global);
    }
    check_recorded(args, earlier, record.as_ref(), global)?;
    let defaults = earlier.kept_defaults(args.bundle.bundle(global)?);
    let recorded = Recorded { defaults, ..recorded(&args.bundle, record.as_ref(), global)? };
    let (profile, values) = args.bundle.resolve(global, recorded, &args.bundle.default_image()?)?;
    if let Some(Record { run, .. }) = &record {
        check_image(args, run, EARLIER_EXPORT, &values, global)?;
        if let Some(warning) = replacement(&run.settings.profile, &profile.name) {
            report::message(global, &format!("warning: {warning}"));
        }
        report_remembered(EARLIER_EXPORT, &values, global);
    }
    report_safe_defaults(&values, global);
    let not_derived = for_export::at_their_default(global, &values).iter().map(|it| it.value).collect();
    Ok(Resolved { args: args.bundle.clone(), profile, values, not_derived, installed_image: None })
}

fn from_cluster(
    args: &ExportArgs,
    earlier: &Earlier,
    record: Option<Record>,
    global: &Global,
) -> Result<Resolved, Failure> {
    let ClusterValues { installed, defaults, not_derived } = for_export::read(&args.bundle, global, record.clone())?;
    if installed.is_none() {
        report::message(global, "nothing is installed in this cluster, so it gives only the derived values");
        check_recorded(args, earlier, record.as_ref(), global)?;
    }
    // Unless the user names a profile, the cluster's copy of it wins over files that may have changed since.
    let uses_installed_profile = installed.is_some() && args.bundle.profile.is_none();
    let bundle = if uses_installed_profile { args.bundle.as_installed() } else { args.bundle.clone() };
    let previous = installed.as_ref().or(record.as_ref());
    let recorded = Recorded { defaults, ..recorded(&bundle, previous, global)? };
    // Reading the cluster has printed the warnings.
    let (profile, values) = bundle.resolve_quietly(global, recorded, &bundle.default_image()?)?;
    if let Some(Record { run, .. }) = previous {
        let origin = if installed.is_some() { INSTALLATION } else { EARLIER_EXPORT };
        check_image(args, run, origin, &values, global)?;
        report_remembered(origin, &values, global);
    }
    if let (Some(_), Some(record)) = (&installed, &record) {
        report_replaced(&record.run, &profile, &values, global);
    }
    report_safe_defaults(&values, global);
    let installed_image = installed.map(|record| record.run.settings.image);
    Ok(Resolved { args: bundle, profile, values, not_derived, installed_image })
}

fn report_safe_defaults(values: &Values, global: &Global) {
    for default in values.safe_defaults() {
        report::message(global, &format!("warning: this export applies the safe default {default}"));
    }
}

fn recorded(args: &BundleArgs, record: Option<&Record>, global: &Global) -> Result<Recorded, Failure> {
    record.map_or_else(|| Ok(Recorded::default()), |record| args.recorded(global, record))
}

/// The earlier export's recipe as a record, with all the defaults that it keeps.
fn record_of(args: &ExportArgs, earlier: &Earlier, global: &Global) -> Result<Option<Record>, Failure> {
    let recipe = earlier.recipe().map_err(|error| {
        refused(format!("cannot replace the export in {:?}: {error}", args.dir))
            .hint("check --dir, and restore its files from your repository; or export into an empty folder")
    })?;
    let Some(mut record) = recipe.map(|recipe| recipe.clone().into_record()) else { return Ok(None) };
    record.run.settings.defaults = earlier.kept_defaults(args.bundle.bundle(global)?);
    Ok(Some(record))
}

/// The first releases did not record the profile and values, so the user has to repeat them.
fn check_recorded(
    args: &ExportArgs,
    earlier: &Earlier,
    record: Option<&Record>,
    global: &Global,
) -> Result<(), Failure> {
    if record.is_some() || !earlier.has_objects() {
        return Ok(());
    }
    let problem = format!("the export in {:?} does not record its profile and values", args.dir);
    if !names_values(&args.bundle) {
        return Err(refused(problem).hint(REPEAT_VALUES));
    }
    report::message(
        global,
        &format!("warning: {problem}: values that you do not pass now are reset to their defaults"),
    );
    Ok(())
}

/// An older image need not know the arguments that this executable's manifests give it. An export has the same bytes
/// on every machine, so it records only the version of its executable, and two commits of a version look alike.
fn check_image(args: &ExportArgs, run: &Run, origin: &str, values: &Values, global: &Global) -> Result<(), Failure> {
    if values.image_source() != Some(&Source::Recorded) {
        return check_image_is_kept(args, run, origin, values);
    }
    let remembered = format!("image \"{}\" is remembered from {origin}", run.settings.image);
    if run.version != VERSION {
        let error = format!("{remembered} of version {}, and may not work with this executable", run.version);
        let hint =
            "pass this executable's image with `--image REF`; to keep the remembered image, pass that explicitly";
        return Err(refused(error).hint(hint));
    }
    report::message(global, &format!("warning: {remembered}: pass --image if this is another executable"));
    Ok(())
}

/// Refuses to replace an image that works with one that the user has not asked for, and that no registry may have.
fn check_image_is_kept(args: &ExportArgs, run: &Run, origin: &str, values: &Values) -> Result<(), Failure> {
    let image = &run.settings.image;
    let is_named = |value: Option<&Value>| value.is_some_and(|image| image != "");
    let is_asked_for = is_named(values.overrides().get(IMAGE)) || args.bundle.unset.iter().any(|name| name == IMAGE);
    if is_asked_for || values.get(IMAGE).and_then(Value::as_str) == Some(image.as_str()) {
        return Ok(());
    }
    let error = if args.bundle.reset_values && is_named(run.settings.overrides.get(IMAGE)) {
        format!("--reset-values would forget the image \"{image}\" of {origin}")
    } else if origin == INSTALLATION && values.image_source() == Some(&Source::Executable) {
        format!("{origin} runs the image \"{image}\", which is not the image of this executable")
    } else {
        return Ok(());
    };
    Err(refused(error).hint("name the image with `--image REF`, or use the default image with `--unset image`"))
}

fn report_remembered(origin: &str, values: &Values, global: &Global) {
    for name in values.forgotten() {
        report::message(
            global,
            &format!("warning: recorded value \"{name}\" is unknown to this version, and is ignored"),
        );
    }
    let names: Vec<&str> = values.remembered().keys().map(String::as_str).filter(|name| *name != IMAGE).collect();
    if !names.is_empty() {
        let names = names.join(", ");
        report::message(global, &format!("remembered from {origin} (--unset forgets one): {names}"));
    }
}

/// The folder may have changes that were never applied, and the installation's values undo them.
fn report_replaced(earlier: &Run, profile: &Profile, values: &Values, global: &Global) {
    let overrides = earlier.settings.overrides.iter();
    let changed = overrides.filter(|(name, value)| values.overrides().get(*name) != Some(*value));
    let mut names: Vec<&str> = changed.map(|(name, _)| name.as_str()).collect();
    names.extend((earlier.settings.profile != profile.name).then_some("the profile"));
    if !names.is_empty() {
        let names = names.join(", ");
        report::message(global, &format!("warning: these settings of the earlier export are replaced: {names}"));
    }
}

/// Refuses to drop what needs consent unless it was given, and names whatever else is dropped.
pub(super) fn guard_dropped(args: &ExportArgs, dropped: &Dropped, global: &Global) -> Result<(), Failure> {
    if dropped.components.is_empty() {
        return Ok(());
    }
    let counts: Vec<String> = dropped.components.iter().map(|(name, count)| format!("{name} ({count})")).collect();
    let objects = format!("objects of these components from {:?}: {}", args.dir, counts.join(", "));
    if !dropped.guards.is_empty() && !args.confirm_prune {
        let error = format!("this would drop {objects}\n  {}", dropped.guards.join("\n  "));
        return Err(refused(error).hint("nothing was written; if you intend this, run again with --confirm-prune"));
    }
    report::message(global, &format!("warning: this drops {objects}"));
    Ok(())
}

/// Refuses changes that the API server would refuse. Where the cluster answers, it counts instead of the earlier
/// export, which may never have been applied.
pub(super) fn guard_immutable(
    args: &ExportArgs,
    earlier: &Earlier,
    objects: &[Object],
    global: &Global,
) -> Result<(), Failure> {
    let changes = if args.from_cluster {
        let dry_runs = for_export::dry_run(global, objects)?;
        [dry_runs.immutable, earlier.immutable_changes(dry_runs.unchecked)].concat()
    } else {
        earlier.immutable_changes(objects)
    };
    if changes.is_empty() {
        return Ok(());
    }
    let problem =
        format!("the export changes immutable fields, which the API server refuses\n  {}", changes.join("\n  "));
    if !args.confirm_recreate {
        return Err(refused(problem).hint(
            "nothing was written; keep the earlier values, or run again with --confirm-recreate and delete these \
             objects yourself when you apply the export",
        ));
    }
    report::message(global, &format!("warning: {problem}"));
    Ok(())
}
