//! The variables that have no effect, since an add-on gives the same names. Shell.

use bko_apps_core::api::{App, AppPhase, Binding};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ops::context::{Context, Outcome};
use crate::settings::ops::config;

/// A variable that an add-on hides.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "HiddenVariable")]
pub(crate) struct Hidden {
    /// Its name.
    pub(crate) name: String,
    /// The kind of the add-on whose value the app gets.
    kind: String,
    /// The name of that add-on.
    addon: String,
}

/// The config vars of an app.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "ConfigVars")]
pub(crate) struct Listing {
    /// For `If-Match`.
    pub(crate) version: String,
    /// Their names.
    pub(crate) names: Vec<String>,
    /// Those that have no effect while an add-on is attached.
    #[serde(default)]
    pub(crate) hidden: Vec<Hidden>,
}

impl Hidden {
    /// Those of these names that the bindings give too.
    pub(crate) fn among<'a>(names: impl IntoIterator<Item = &'a String>, bindings: &[Binding]) -> Vec<Self> {
        let hidden = names.into_iter().filter_map(|name| {
            let by = bindings.iter().find(|binding| binding.variables().contains(name))?;
            Some(Self { name: name.clone(), kind: by.kind.clone(), addon: by.name.clone() })
        });
        hidden.collect()
    }

    pub(crate) fn as_config_var(&self) -> String {
        self.warning(&format!("the config var {}", self.name))
    }

    fn warning(&self, variable: &str) -> String {
        let Self { kind, addon, .. } = self;
        format!(
            "{kind} {addon} overrides {variable}: the app gets the add-on's value until you run `bko-install \
                 app detach {addon}`"
        )
    }
}

/// A warning for each variable of `env`, and each with a `from`, that these bindings hide.
pub(crate) fn of_env(app: &App, bindings: &[Binding]) -> Vec<String> {
    let hidden = Hidden::among(app.spec.env.iter().map(|one| &one.name), bindings);
    let derived = app.spec.config.iter().filter(|(_, need)| need.from.is_some()).map(|(name, _)| name);
    let derived = Hidden::among(derived, bindings).into_iter().map(|Hidden { name, kind, addon }| {
        format!(
            "{kind} {addon} overrides the `from` of {name}: give its binding another `prefix`, and use that prefix \
             in `from`"
        )
    });
    hidden.iter().map(|one| one.warning(&format!("{} of `env`", one.name))).chain(derived).collect()
}

/// The same, and for each config var. Somebody who may deploy need not have the right to read those.
pub(crate) async fn warnings(ctx: &Context, app: &App, bindings: &[Binding]) -> Vec<String> {
    if bindings.is_empty() {
        return Vec::new();
    }
    let names = config::list(ctx).await.map(|(_, names)| names).unwrap_or_default();
    Hidden::among(&names, bindings).iter().map(Hidden::as_config_var).chain(of_env(app, bindings)).collect()
}

/// The bindings that the next release has. A rollback has brought back its own, whatever the spec says.
pub(crate) async fn bindings(ctx: &Context, app: &App) -> Outcome<Vec<Binding>> {
    let at_rest = app.status.as_ref().filter(|status| {
        matches!(status.phase, Some(AppPhase::Running | AppPhase::Sleeping))
            && status.observed_generation >= app.metadata.generation
    });
    let live = ctx.release(at_rest.and_then(|status| status.live_release)).await?;
    Ok(live.map_or_else(|| app.spec.bindings.clone(), |live| live.spec.bindings))
}

pub(crate) async fn listing(ctx: &Context) -> Outcome<Listing> {
    let (version, names) = config::list(ctx).await?;
    let hidden = Hidden::among(&names, &bindings(ctx, &ctx.app().await?).await?);
    Ok(Listing { version, names, hidden })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn calm_warnings_name_a_from_that_an_add_on_hides() {
        let from = json!({"from": "postgis://${DATABASE_HOST}"});
        let config = json!({"DATABASE_URL": from, "GIS_URL": from, "DATABASE_NAME": {"required": true}});
        let spec = json!({"bindings": [{"kind": "Postgres", "name": "db"}], "config": config});
        let app = App::new("shop", bko_base::json::from_value(&spec).unwrap());
        let found = of_env(&app, &app.spec.bindings);
        assert!(
            matches!(&found[..], [one] if one.starts_with("Postgres db overrides the `from` of DATABASE_URL")),
            "{found:?}"
        );
    }
}
