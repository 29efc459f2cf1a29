//! The page that takes the place of an app. Shell.

use super::domains::needs_edge;
use crate::deploy::ops::change::{assign, observed};
use crate::ops::context::{Context, Outcome};

/// Turns it on or off. That makes no release, and the instances run on. With `wait`, until the controller has seen it.
pub(crate) async fn set(ctx: &Context, is_on: bool, wait: bool) -> Outcome {
    if is_on {
        needs_edge(&ctx.config().await?, "the maintenance page")?;
    }
    let app = assign(ctx, &|app| app.spec.maintenance = is_on).await?;
    if wait { observed(ctx, &app).await.map(drop) } else { Ok(()) }
}
