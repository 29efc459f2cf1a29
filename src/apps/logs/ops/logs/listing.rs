//! The instances of one app, listed once for all who follow its logs. Shell.

use std::time::Instant;

use k8s_openapi::api::core::v1::Pod;
use tokio::sync::Mutex;

use crate::ops::context::{Context, Outcome, instant};
use crate::processes::ops::instances::{self, process};

type Named = Vec<(String, Pod)>;

/// The last list, and when it was asked for.
#[derive(Debug, Default)]
pub(crate) struct Listing(Mutex<Option<(Instant, Named)>>);

impl Listing {
    /// The instances by a list that was asked for after this time, so that no follower sees them go back.
    pub(super) async fn after(&self, time: Instant, ctx: &Context, only: Option<&str>) -> Outcome<Named> {
        let mut last = self.0.lock().await;
        if last.as_ref().is_none_or(|(asked, _)| *asked <= time) {
            *last = Some((instant(), instances::list(ctx, None).await?));
        }
        let all = last.iter().flat_map(|(_, pods)| pods);
        Ok(all.filter(|(_, pod)| only.is_none_or(|only| only == process(pod))).cloned().collect())
    }
}
