//! The warnings about files that an app's release loses, and variables that it ignores. Pure.

use bko_apps_core::api::{App, Release};
pub(crate) use bko_apps_core::mounts::warnings;

use super::hidden;

/// Those of an app's latest release, and the variables of `env` that its add-ons hide.
pub(crate) fn of_app(app: &App, latest: Option<&Release>) -> Vec<String> {
    let Some(Release { spec, .. }) = latest else { return hidden::of_env(app, &app.spec.bindings) };
    [warnings(spec), hidden::of_env(app, &spec.bindings)].concat()
}
