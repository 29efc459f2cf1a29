//! Who may open an app. Shell.

use bko_apps_core::api::{Access, App, Exposure};
use bko_apps_core::{settings_file, validate};

use super::domains::needs_edge;
use crate::deploy::ops::change::{assign, observed};
use crate::ops::context::{Context, Outcome, Reason, because, ready, usage};

/// What the App asks for.
pub(crate) async fn get(ctx: &Context) -> Outcome<Access> {
    Ok(ctx.app().await?.spec.access.unwrap_or_default())
}

/// Changes it. That makes no release, and the instances run on. With `wait`, until the app's route has it.
pub(crate) async fn set(ctx: &Context, access: Access, wait: bool) -> Outcome {
    if access != Access::Public {
        let config = ctx.config().await?;
        needs_edge(&config, "requiring a sign-in")?;
        validate::access(access, &config).map_err(|problem| usage(problem.message))?;
    }
    let app = assign(ctx, &|app| settings_file::assign_access(app, access)).await?;
    if wait { until_routed(ctx, &app).await } else { Ok(()) }
}

/// Gives the app a route or removes it, without a release. With `wait`, until the controller has done so.
pub(crate) async fn set_exposure(ctx: &Context, exposure: Exposure, wait: bool) -> Outcome {
    let live = ctx.release(ctx.app().await?.status.and_then(|status| status.live_release)).await?;
    // `external` is written out too, so that the controller does not close the app again for the running release.
    let app = assign(ctx, &|app| app.spec.exposure = Some(exposure)).await?;
    let has_entrances = app.spec.processes.values().any(|one| !one.sites.is_empty() || !one.public_ports.is_empty());
    if exposure == Exposure::Internal && has_entrances {
        ctx.warn("this closes only the app's own host; its sites and granted ports stay reachable".into());
    }
    if let Some(live) = live.filter(|live| exposure == Exposure::External && live.spec.app_image().is_internal()) {
        ctx.warn(format!(
            "the source of v{} sets \"exposure: internal\", so the app gets a route only after you deploy it \
                 without that line",
            live.spec.number
        ));
    }
    if wait { until_routed(ctx, &app).await } else { Ok(()) }
}

async fn until_routed(ctx: &Context, app: &App) -> Outcome {
    let status = observed(ctx, app).await?.status.unwrap_or_default();
    let (reason, message) = ready(&status.conditions);
    let refused_kind = status.subject.and_then(|subject| subject.kind);
    if !is_route_refused(reason, refused_kind.as_deref()) {
        return Ok(());
    }
    Err(because(Reason::Refused, format!("the change is saved in the App, but its route has not changed: {message}")))
}

/// Whether a refused write concerns the route, given the reason of `Ready` and the kind of the refused object.
/// A refused write of an unknown kind may be the Ingress, so it counts.
fn is_route_refused(reason: &str, refused_kind: Option<&str>) -> bool {
    refused_kind.map_or(reason == "WriteRefused", |kind| kind == "Ingress")
}

#[cfg(test)]
mod tests {
    use super::is_route_refused;

    #[test]
    fn a_refused_write_concerns_the_route_unless_it_names_another_kind() {
        for (reason, kind, want) in [
            ("WriteRefused", Some("Ingress"), true),
            ("QuotaExceeded", Some("Ingress"), true),
            ("WriteRefused", Some("Deployment"), false),
            ("WriteRefused", None, true),
            ("Running", None, false),
        ] {
            assert_eq!(is_route_refused(reason, kind), want, "{reason}, {kind:?}");
        }
    }
}
