//! What leads to a release, as a value that can be sent. Shell.

use bko_apps_core::bindings::AddonKind;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::change::Change;
use super::deploy::Deploy;
use super::rollback::Rollback;
use crate::data::ops::switches;
use crate::ops::context::{Context, Outcome};
use crate::settings::ops::config::{self, Changes};

/// What somebody asks for. It has no `Debug`, since it may hold the values of config vars.
pub enum Order {
    /// See [`Change::deploy`].
    Deploy(Box<Deploy>),
    /// See [`Change::rollback`].
    Rollback(Rollback),
    /// See [`Change::promote`].
    Promote {
        /// The app that runs the image.
        from: String,
        /// The release that must still be live there.
        release: Option<u32>,
    },
    /// See [`Change::redeploy`].
    Redeploy {
        /// Whether the source is built or the image resolved again.
        rebuild: bool,
    },
    /// See [`Change::retry`].
    Retry,
    /// See [`Change::restart`].
    Restart,
    /// See [`Change::scale`].
    Scale(Vec<(String, i32)>),
    /// See [`Change::resize`].
    Resize(Vec<(String, String)>),
    /// See [`Change::attach`]. The last is the prefix.
    Attach(AddonKind, String, Option<String>),
    /// See [`Change::replace`].
    Replace {
        /// The kind of both add-ons.
        kind: AddonKind,
        /// The one that takes over.
        name: String,
        /// The one that is attached now.
        old: String,
    },
    /// See [`Change::detach`].
    Detach(AddonKind, String),
    /// See [`config::write`].
    Config {
        /// What is set and unset.
        changes: Changes,
        /// The version that the config vars must still have.
        if_match: Option<String>,
    },
}

/// A request that is written. The controller carries it out.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub struct Submitted {
    /// Names it in the App and in its status.
    pub request: String,
    /// With this it is followed, from anywhere and any number of times.
    pub handle: String,
    /// The new version of the config vars, if it has written them.
    pub version: Option<String>,
}

impl Order {
    /// Writes it, with a note for its release. With `no_cache`, its build does not use the cache.
    pub async fn submit(self, ctx: &Context, note: Option<String>, no_cache: bool) -> Outcome<Submitted> {
        let (ctx, mut version) = (&ctx.acting_as_caller().await, None);
        let change = match self {
            Self::Deploy(deploy) => {
                crate::rehearsals::ops::rehearse::require_for(ctx, &deploy).await?;
                let (config, consent) = tokio::join!(ctx.config(), switches::require_consent(ctx, &deploy));
                consent?;
                let config = config.ok();
                deploy.provide(ctx, config.as_ref()).await?;
                crate::repositories::ops::connection::warn_of_pause(ctx, deploy.source.as_ref()).await;
                Change::deploy(*deploy, config)
            }
            Self::Attach(kind, name, prefix) => Change::attach(ctx, kind, &name, prefix).await?,
            Self::Replace { kind, name, old } => Change::replace(ctx, kind, &name, old).await?,
            Self::Detach(kind, name) => Change::detach(ctx, kind, name).await?,
            Self::Rollback(to) => Change::rollback(ctx, to).await?,
            Self::Promote { from, release } => Change::promote(ctx, &from, release).await?,
            Self::Redeploy { rebuild } => Change::redeploy(ctx, rebuild).await?,
            Self::Retry => Change::retry(ctx).await?,
            Self::Restart => Change::restart(ctx).await?,
            Self::Scale(counts) => Change::scale(ctx, counts).await?,
            Self::Resize(sizes) => Change::resize(ctx, sizes).await?,
            Self::Config { changes, if_match } => {
                let (written, change) = config::write(ctx, &changes, if_match.as_deref(), note.clone()).await?;
                version = Some(written);
                change
            }
        };
        let change = if no_cache { change.without_cache() } else { change };
        let request = change.submit(ctx, note).await?;
        Ok(Submitted { handle: request.handle(), request: request.token, version })
    }
}
