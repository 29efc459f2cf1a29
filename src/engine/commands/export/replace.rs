//! Treats an earlier export as `cluster init` treats an installation: remembers its values, and guards its objects.

use bko_base::VERSION;
use bko_base::error::refused;
use bko_core::manifest::export::{Dropped, Earlier, Recipe};
use bko_core::profile::{IMAGE, Profile, Source, Values};

use super::ExportArgs;
use crate::cli::bundle::{self, Recorded};
use crate::cli::exit::Failure;
use crate::cli::{Global, report};
use crate::commands::cluster::bundle::{REPEAT_VALUES, names_values, replacement};

/// The profile and values of the command line, on top of those of the earlier export.
pub(super) fn resolve(args: &ExportArgs, earlier: &Earlier, global: &Global) -> Result<(Profile, Values), Failure> {
    let recipe = recipe(args, earlier, global)?;
    let recorded = Recorded {
        profile: recipe.map(|recipe| recipe.settings.profile.clone()),
        overrides: recipe.map(|recipe| recipe.settings.overrides.clone()).unwrap_or_default(),
        defaults: earlier.kept_defaults(args.bundle.bundle(global)?),
        release: None,
    };
    if let (None, Some(profile)) = (&args.bundle.profile, &recorded.profile) {
        let hint = format!("the earlier export has the profile \"{profile}\": pass its current path as --profile");
        bundle::profile_text(profile).map_err(|failure| failure.hint(hint))?;
    }
    let (profile, values) = args.bundle.resolve(global, recorded, &args.bundle.default_image()?)?;
    if let Some(recipe) = recipe {
        check_image(recipe, &values, global)?;
        report_remembered(recipe, &profile, &values, global);
    }
    Ok((profile, values))
}

fn recipe<'a>(args: &ExportArgs, earlier: &'a Earlier, global: &Global) -> Result<Option<&'a Recipe>, Failure> {
    let recipe = earlier.recipe().map_err(|error| {
        refused(format!("cannot replace the export in {:?}: {error}", args.dir))
            .hint("check --dir, and restore its files from your repository; or export into an empty folder")
    })?;
    if recipe.is_none() && earlier.has_objects() {
        let problem = format!("the export in {:?} does not record its profile and values", args.dir);
        if !names_values(&args.bundle) {
            return Err(refused(problem).hint(REPEAT_VALUES));
        }
        report::message(
            global,
            &format!("warning: {problem}: values that you do not pass now are reset to their defaults"),
        );
    }
    Ok(recipe)
}

/// An older image need not know the arguments that this executable's manifests give it. An export has the same bytes
/// on every machine, so it records only the version of its executable, and two commits of a version look alike.
fn check_image(recipe: &Recipe, values: &Values, global: &Global) -> Result<(), Failure> {
    if values.image_source() != Some(&Source::Recorded) {
        return Ok(());
    }
    let remembered = format!("image \"{}\" is remembered from the earlier export", recipe.settings.image);
    if recipe.version != VERSION {
        let error = format!("{remembered} of version {}, and may not work with this executable", recipe.version);
        let hint =
            "pass this executable's image with `--image REF`; to keep the remembered image, pass that explicitly";
        return Err(refused(error).hint(hint));
    }
    report::message(global, &format!("warning: {remembered}: pass --image if this is another executable"));
    Ok(())
}

fn report_remembered(recipe: &Recipe, profile: &Profile, values: &Values, global: &Global) {
    if let Some(warning) = replacement(&recipe.settings.profile, &profile.name) {
        report::message(global, &format!("warning: {warning}"));
    }
    for name in values.forgotten() {
        report::message(
            global,
            &format!("warning: recorded value \"{name}\" is unknown to this version, and is ignored"),
        );
    }
    let names: Vec<&str> = values.remembered().keys().map(String::as_str).filter(|name| *name != IMAGE).collect();
    if !names.is_empty() {
        let names = names.join(", ");
        report::message(global, &format!("remembered from the earlier export (--unset forgets one): {names}"));
    }
}

/// Refuses to drop what needs consent unless it was given, and names whatever else is dropped.
pub(super) fn guard(args: &ExportArgs, dropped: &Dropped, global: &Global) -> Result<(), Failure> {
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
