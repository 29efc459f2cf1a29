//! The calls that lead to a release, and following their progress. Shell.

use std::fs::File;

use bko_api::LONGEST_BODY;
use bko_apps_core::rollback::ConfigChoice;
use bko_base::printable;
use futures::StreamExt as _;
use tokio_util::io::ReaderStream;

use crate::api::stream::Item;
use crate::api::{Backend, Follower};
use crate::data::api::addons::{ATTACH, DETACH, Detachment, NewBinding};
use crate::data::api::restore_points::ROLL_BACK_DATA;
use crate::deploy::api::bodies::{
    ConfigChange, DataRollback, DeployOptions, DeployQuery, Deployment, LONGEST_TEXT, Promote, Redeploy, Resize,
    Restart, Rollback, Scale,
};
use crate::deploy::api::changes::{
    CHANGE_CONFIG_VARS, CHECK_DEPLOY, DEPLOY, PUT_SOURCE, REDEPLOY, REHEARSE, RESIZE, RESTART, RETRY, ROLLBACK, SCALE,
};
use crate::deploy::api::promotions::PROMOTE;
use crate::deploy::api::requests::FOLLOW_REQUEST;
use crate::deploy::ops::deploy::{Checked, Deploy};
use crate::deploy::ops::follow::Report;
use crate::deploy::ops::order::{Order, Submitted};
use crate::ops::{Outcome, failed};

impl Backend {
    /// Validates a deploy without writing anything. Fails with the error that the deploy would have.
    pub async fn check(&self, deploy: &Deploy) -> Outcome<Checked> {
        self.call(CHECK_DEPLOY, &[]).query(&query(deploy)).json(&Deployment::new(deploy, None)).send().await
    }

    /// Streams a source archive from the file's current position. `bytes` is the length of the upload.
    pub async fn upload(&self, sha256: &str, bytes: u64, file: File) -> Outcome {
        let chunks = ReaderStream::with_capacity(tokio::fs::File::from(file), 256 << 10).boxed();
        self.call(PUT_SOURCE, &[sha256]).upload(bytes, chunks).send().await.map(drop)
    }

    /// Submits a request, with a note for its release. A request that no endpoint accepts needs a kubeconfig.
    pub async fn submit(&self, order: Order, note: Option<String>) -> Outcome<Submitted> {
        if let Self::Cluster(ctx) = self
            && may_exceed_the_api(&order)
        {
            return order.submit(ctx, note, false).await;
        }
        // A release keeps only its beginning, so a long commit message is no fault.
        let note = note.map(|note| printable::clip(&note, LONGEST_TEXT));
        let call = match order {
            Order::Deploy(deploy) => {
                let options = DeployOptions { settings_from_source: deploy.settings_from_source, no_cache: None };
                self.call(DEPLOY, &[]).query(&options).json(&Deployment::new(&deploy, note))
            }
            Order::Rollback(to) => self.call(ROLLBACK, &[]).json(&Rollback {
                release: to.release,
                images: to.images,
                config: to.config,
                note,
            }),
            Order::Promote { from, release } => self.call(PROMOTE, &[]).json(&Promote { from, release, note }),
            Order::Redeploy { rebuild } => self.call(REDEPLOY, &[]).json(&Redeploy { rebuild, no_cache: false, note }),
            Order::Retry => self.call(RETRY, &[]).json(&Restart { note }),
            Order::Restart => self.call(RESTART, &[]).json(&Restart { note }),
            Order::Scale(counts) => {
                self.call(SCALE, &[]).json(&Scale { processes: counts.into_iter().collect(), note })
            }
            Order::Resize(sizes) => {
                self.call(RESIZE, &[]).json(&Resize { processes: sizes.into_iter().collect(), note })
            }
            Order::Attach(kind, name, prefix) => {
                self.call(ATTACH, &[]).json(&NewBinding { kind, name, prefix, replace: None, note })
            }
            Order::Replace { kind, name, old } => {
                self.call(ATTACH, &[]).json(&NewBinding { kind, name, prefix: None, replace: Some(old), note })
            }
            Order::Detach(kind, name) => self.call(DETACH, &[&kind.to_string(), &name]).query(&Detachment { note }),
            Order::Config { changes, if_match } => {
                self.call(CHANGE_CONFIG_VARS, &[]).version(if_match).json(&ConfigChange::new(changes, note))
            }
        };
        self.reported(call).await
    }

    /// Reports the progress of a request until it has ended. Keeps `advice` up to date with what a user who stops
    /// following can do next.
    pub async fn follow(&self, submitted: &Submitted, advice: &mut String) -> Outcome<Report> {
        *advice = format!("check the progress with `bko-install app info -a {}`", self.name());
        let mut follower = Follower::new(self, true);
        while let Some(item) = follower.next(|| self.call(FOLLOW_REQUEST, &[&submitted.handle])).await? {
            match item {
                Item::Advice(now) => *advice = now,
                Item::Report(report) => return Ok(*report),
                _ => {}
            }
        }
        Err(failed("cannot read the result of the request").hint(advice.clone()))
    }

    /// Asks for a build without the cache: of this deploy, or else of the source that the app has.
    pub(crate) async fn build_without_cache(
        &self,
        deploy: Option<&Deploy>,
        note: Option<String>,
    ) -> Outcome<Submitted> {
        let note = note.map(|note| printable::clip(&note, LONGEST_TEXT));
        let call = match deploy {
            Some(deploy) => {
                let query = DeployOptions { settings_from_source: deploy.settings_from_source, no_cache: Some(true) };
                self.call(DEPLOY, &[]).query(&query).json(&Deployment::new(deploy, note))
            }
            None => self.call(REDEPLOY, &[]).json(&Redeploy { rebuild: true, no_cache: true, note }),
        };
        self.reported(call).await
    }

    /// Requests a rollback of code and data to their state before this release's command or new image.
    pub(crate) async fn roll_back_data(
        &self,
        release: u32,
        config: Option<ConfigChoice>,
        note: Option<String>,
    ) -> Outcome<Submitted> {
        let call = self.call(ROLL_BACK_DATA, &[&release.to_string()]).json(&DataRollback { config, note });
        self.reported(call).await
    }

    /// Asks for a rehearsal of what the deploy would release, and returns the request's name.
    pub async fn rehearse(&self, deploy: &Deploy) -> Outcome<String> {
        Ok(self.call(REHEARSE, &[]).query(&query(deploy)).json(&Deployment::new(deploy, None)).send().await?.request)
    }
}

fn query(deploy: &Deploy) -> DeployQuery {
    DeployQuery { settings_from_source: deploy.settings_from_source }
}

/// Whether the API may be unable to accept an order: a source archive with its own URL, or config vars that fit into
/// their Secret but, with JSON escapes and a note, may exceed the limit of a request body.
fn may_exceed_the_api(order: &Order) -> bool {
    match order {
        Order::Deploy(deploy) => deploy.source.iter().flat_map(|source| &source.blob).any(|blob| blob.url.is_some()),
        Order::Config { changes, .. } => serde_json::json!(changes).to_string().len() > LONGEST_BODY / 2,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use bko_api::Reason;

    use super::*;
    use crate::api::Connection;

    #[tokio::test]
    async fn with_a_kubeconfig_the_limit_of_a_body_is_none_of_config_vars() {
        let cluster = Connection::Cluster(kube::Client::new(axum::Router::<()>::new(), ""));
        let changes = (0..6).map(|at| (format!("JSON_{at}"), Some("\"".repeat(100 << 10)))).collect();
        let app = cluster.open("shop", drop).unwrap();
        let problem = app.submit(Order::Config { changes, if_match: None }, None).await.unwrap_err().into_problem();
        // They get as far as the cluster, which is empty.
        assert_eq!(
            (problem.reason, &*problem.error),
            (Reason::Refused, "the app platform is not installed in this cluster")
        );
    }
}
