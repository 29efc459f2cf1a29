//! Refuses a size that fits no node, before it is written. Shell.
//!
//! Not every caller may read nodes and pods, so the controller checks again.

use bko_apps_core::api::{MANAGER, Resources};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::config::Config;
use bko_apps_core::fit::{self, Capacity, Replaced, Resize};
use bko_apps_data_core::resize;
use bko_runtime::requests::Requests;
use serde::Deserialize;
use serde_json::Value;

use crate::ops::context::{Context, Failure, Outcome, refused};

async fn capacity(ctx: &Context, replaced: &Replaced) -> Option<Capacity> {
    bko_apps_data_controller::capacity::read(&Requests::new(ctx.client.clone(), MANAGER), replaced).await.ok().flatten()
}

fn refusal(why: String) -> Failure {
    refused(format!("{why}; nothing was changed"))
        .hint("choose a smaller or a shared size; `bko-install cluster usage` shows what is reserving the memory")
}

/// Checks new sizes by process type, and warns if later rollouts cannot fit.
pub(crate) async fn check_processes(ctx: &Context, sizes: &[(String, String)], config: &Config) -> Outcome {
    let app = ctx.app().await?;
    let Some(live) = ctx.release(app.status.as_ref().and_then(|status| status.live_release)).await? else {
        return Ok(());
    };
    let new = fit::with_sizes(&live.spec, sizes, config);
    let Some(resize) = Resize::between(&app, Some(&live.spec.processes), &new) else { return Ok(()) };
    let requests = Requests::new(ctx.client.clone(), MANAGER);
    let Ok(Some(capacity)) = bko_apps_data_controller::capacity::read_for(&requests, &resize).await else {
        return Ok(());
    };
    if let Some(warning) = resize.check(capacity).map_err(refusal)? {
        ctx.warn(format!("{warning}; choose a smaller or a shared size"));
    }
    Ok(())
}

/// Checks the servers of an add-on with this spec, which replace the `old` ones.
pub(crate) async fn check_addon(
    ctx: &Context,
    kind: AddonKind,
    name: &str,
    spec: &Value,
    old: &[Resources],
) -> Outcome {
    #[derive(Default, Deserialize)]
    struct Servers {
        size: Option<String>,
        instances: Option<u8>,
    }
    let Servers { size, instances } = bko_base::json::from_value(spec).unwrap_or_default();
    let config = ctx.config().await.ok();
    let Some(new) = config.and_then(|config| resize::resources(size.as_ref(), &config)) else { return Ok(()) };
    let count = usize::from(instances.unwrap_or(1));
    if !resize::grows(old, &vec![new.clone(); count]) {
        return Ok(());
    }
    let replaced = Replaced { namespace: ctx.namespace.clone(), label: kind.label(), values: vec![name.to_owned()] };
    let Some(mut capacity) = capacity(ctx, &replaced).await else { return Ok(()) };
    capacity.place(&format!("{kind} {name}"), &new, count).map_err(refusal)
}
