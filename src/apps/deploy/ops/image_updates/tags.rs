//! The images of a live release, and the digests that their tags name now. IO: their registries, through the guard.

use std::time::Duration;

use bko_apps_controller::Registries;
use bko_apps_core::api::{App, ReleaseSpec};
use bko_apps_core::credentials;
use bko_apps_core::update_point::{self, Followed};
use bko_base::printable;
use bko_registry::Reference;
use futures::future::join_all;
use k8s_openapi::api::core::v1::Secret;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ops::context::{Context, Outcome};
use crate::repositories::ops::credentials::{Asker, for_forge};
use crate::repositories::ops::webhook;

const TIMEOUT: Duration = Duration::from_secs(20);

/// One image of the live release.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ImageState {
    /// The process type. Absent for the app's own `image`.
    pub(crate) process: Option<String>,
    /// The image as the settings write it.
    pub(crate) image: String,
    /// The digest that runs.
    pub(crate) current: String,
    /// The digest that the tag names now, if its registry has answered.
    pub(crate) latest: Option<String>,
    /// Whether these two differ.
    pub(crate) moved: bool,
    /// Why the image is never updated.
    pub(crate) skipped: Option<String>,
    /// Why its registry has not answered.
    pub(crate) error: Option<String>,
}

impl From<Followed> for ImageState {
    fn from(Followed { process, image, current, skipped }: Followed) -> Self {
        Self { process, image, current, latest: None, moved: false, skipped: skipped.map(str::to_owned), error: None }
    }
}

/// The app's images, each with the answer of its registry. A failed lookup does not affect the others.
pub(super) async fn look_up(ctx: &Context, app: &App, live: &ReleaseSpec, asker: Asker) -> Outcome<Vec<ImageState>> {
    let config = webhook::settings(ctx, asker).await?.unwrap_or_default();
    let guard = for_forge(&config, asker)?;
    let (registries, logins) = (Registries::new(config, guard)?, logins(ctx, app).await?);
    let asked = update_point::followed(app, live).into_iter().map(|image| ask(&registries, &logins, image.into()));
    Ok(join_all(Vec::from_iter(asked)).await)
}

/// The Docker configurations with which the controller would pull.
async fn logins(ctx: &Context, app: &App) -> Outcome<Vec<Vec<u8>>> {
    let name = app.spec.image_pull_secret.as_deref().unwrap_or(credentials::SECRET);
    // Other text could lead to another path of the API server.
    let secret = if bko_base::dns::is_name(name) { ctx.get::<Secret>(name).await? } else { None };
    Ok(Vec::from_iter(secret.and_then(|secret| Some(secret.data?.remove(".dockerconfigjson")?.0))))
}

async fn ask(registries: &Registries, logins: &[Vec<u8>], state: ImageState) -> ImageState {
    if state.skipped.is_some() {
        return state;
    }
    match resolve(registries, logins, &state.image).await {
        Ok(latest) => ImageState { moved: latest != state.current, latest: Some(latest), ..state },
        Err(why) => ImageState { error: Some(printable::line(&why, 300)), ..state },
    }
}

async fn resolve(registries: &Registries, logins: &[Vec<u8>], image: &str) -> Result<String, String> {
    let reference = image.parse::<Reference>().map_err(|error| error.to_string())?;
    let answer = tokio::time::timeout(TIMEOUT, registries.resolve(&reference, logins)).await;
    let answer = answer.map_err(|_| format!("the registry did not respond within {} s", TIMEOUT.as_secs()))?;
    answer.map(|digest| digest.to_string()).map_err(|error| error.to_string())
}
