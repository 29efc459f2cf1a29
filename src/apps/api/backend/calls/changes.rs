//! The calls that lead to a release. Shell.

use std::fs::File;

use bko_api::LONGEST_BODY;
use bko_api_client::Operation;
use bko_apps_core::rollback::ConfigChoice;
use bko_base::error::Failure;
use bko_base::printable;
use futures::StreamExt as _;
use tokio_util::io::ReaderStream;

use crate::api::Backend;
use crate::api::wire::{Cancelled, StoredSource};
use crate::data::wire::{Detachment, NewBinding};
use crate::deploy::ops::deploy::{Checked, Deploy};
use crate::deploy::ops::order::{Order, Submitted};
use crate::deploy::wire::changes::{
    ConfigChange, DataRollback, DeployQuery, Deployment, LONGEST_TEXT, Promote, Redeploy, Resize, Restart, Rollback,
    Scale,
};
use crate::deploy::wire::no_cache::{DeployOptions, RedeployOptions};
use crate::ops::Outcome;
use crate::rehearsals::ops::rehearse::RehearsalRequest;

impl Backend {
    /// Fails as the deploy would, and writes nothing.
    pub async fn check(&self, deploy: &Deploy) -> Outcome<Checked> {
        self.deployment("checkDeploy", deploy, None)?.send().await.map_err(advise_upgrade)
    }

    /// Whether the project has uploaded this archive.
    pub(crate) async fn has_source(&self, sha256: &str) -> Outcome<bool> {
        Ok(self.call("getSource", &[sha256])?.slow().send::<StoredSource>().await?.stored)
    }

    /// Uploads the rest of a file, which has so many bytes, as it is read.
    pub async fn upload(&self, sha256: &str, bytes: u64, file: File) -> Outcome {
        let chunks = ReaderStream::with_capacity(tokio::fs::File::from(file), 256 << 10).boxed();
        self.call("putSource", &[sha256])?.upload(bytes, chunks).send::<StoredSource>().await.map(drop)
    }

    /// Writes a request, with a note for its release. What no endpoint takes needs a kubeconfig.
    pub async fn submit(&self, order: Order, note: Option<String>) -> Outcome<Submitted> {
        if let Self::Cluster(ctx) = self
            && may_exceed_the_api(&order)
        {
            return order.submit(ctx, note).await;
        }
        // A release keeps only its beginning, so a long commit message is no fault.
        let (note, call) = (note.map(|note| printable::clip(&note, LONGEST_TEXT)), |name| self.call(name, &[]));
        let call = match order {
            Order::Deploy(deploy) => self.deployment("deploy", &deploy, note)?,
            Order::Rollback(to) => {
                call("rollback")?.json(&Rollback { release: to.release, images: to.images, config: to.config, note })
            }
            Order::Promote { from, release } => call("promote")?.json(&Promote { from, release, note }),
            Order::Redeploy { rebuild } => call("redeploy")?.json(&Redeploy { rebuild, note }),
            Order::Restart => call("restart")?.json(&Restart { note }),
            Order::Scale(counts) => call("scale")?.json(&Scale { processes: counts.into_iter().collect(), note }),
            Order::Resize(sizes) => call("resize")?.json(&Resize { processes: sizes.into_iter().collect(), note }),
            Order::Attach(kind, name, prefix) => {
                call("attach")?.json(&NewBinding { kind, name, prefix, replace: None, note })
            }
            Order::Replace { kind, name, old } => {
                call("attach")?.json(&NewBinding { kind, name, prefix: None, replace: Some(old), note })
            }
            Order::Detach(kind, name) => self.call("detach", &[&kind.to_string(), &name])?.query(&Detachment { note }),
            Order::Config { changes, if_match } => {
                call("changeConfigVars")?.version(if_match).json(&ConfigChange::new(changes, note))
            }
        };
        self.reported(call).await.map_err(advise_upgrade)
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
                self.call("deploy", &[])?.query(&query).json(&Deployment::new(deploy, note))
            }
            None => self.call("redeploy", &[])?.json(&RedeployOptions { rebuild: true, no_cache: true, note }),
        };
        self.reported(call).await.map_err(advise_upgrade)
    }

    /// Asks for code and data as they were before the command or the new image of this release.
    pub(crate) async fn roll_back_data(
        &self,
        release: u32,
        config: Option<ConfigChoice>,
        note: Option<String>,
    ) -> Outcome<Submitted> {
        let call = self.call("rollBackData", &[&release.to_string()])?.json(&DataRollback { config, note });
        self.reported(call).await.map_err(advise_upgrade)
    }

    /// Asks for a rehearsal of what the deploy would release, and returns the request's name.
    pub async fn rehearse(&self, deploy: &Deploy) -> Outcome<String> {
        Ok(self.deployment("rehearse", deploy, None)?.send::<RehearsalRequest>().await.map_err(advise_upgrade)?.request)
    }

    fn deployment(&self, operation: &str, deploy: &Deploy, note: Option<String>) -> Outcome<Operation> {
        let query = DeployQuery { settings_from_source: deploy.settings_from_source };
        Ok(self.call(operation, &[])?.query(&query).json(&Deployment::new(deploy, note)))
    }

    /// Ends the build and the release that are under way, and returns their numbers.
    pub async fn cancel(&self, wait: bool) -> Outcome<(Option<u32>, Option<u32>)> {
        let Cancelled { build, release, .. } = self.cancelled(wait).await?;
        Ok((build, release))
    }

    /// The same, with the rehearsal of `app rehearse` that is ended if there is neither.
    pub(crate) async fn cancelled(&self, wait: bool) -> Outcome<Cancelled> {
        self.change("cancel", &[], wait)?.send().await
    }
}

/// The words are those with which the console of an earlier release refuses what it does not know.
fn advise_upgrade(failure: Failure) -> Failure {
    let words = [
        "unknown field `rehearse`",
        "unknown field `noCache`",
        "a deploy does not set \"rehearsal\"",
        "there is no such path",
    ];
    if failure.cause().is_some_and(|problem| words.iter().any(|words| problem.error.contains(words))) {
        return failure
            .hint("the console is older than this command: upgrade the cluster with `bko-install cluster init`");
    }
    failure
}

/// An archive at an address of its own, or config vars that fit into their Secret and, with the escapes of JSON and a
/// note, perhaps not into a body.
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

    #[test]
    fn the_refusal_of_an_earlier_console_advises_an_upgrade() {
        let hint = |said: &str| advise_upgrade(crate::ops::because(Reason::Invalid, said).hint("other")).hint.unwrap();
        for said in [
            "rehearse: unknown field `rehearse`, expected one of `image`, `git`",
            "settings: a deploy does not set \"rehearsal\"",
            "there is no such path",
        ] {
            assert!(hint(said).contains("upgrade the cluster"), "{said}");
        }
        assert_eq!(hint("there is no app \"shop\""), "other");
    }

    #[tokio::test]
    async fn with_a_kubeconfig_the_limit_of_a_body_is_none_of_config_vars() {
        let cluster = Connection::Cluster(kube::Client::new(axum::Router::<()>::new(), ""));
        let changes = (0..6).map(|at| (format!("JSON_{at}"), Some("\"".repeat(100 << 10)))).collect();
        let app = cluster.open("shop", drop).unwrap();
        let problem = app.submit(Order::Config { changes, if_match: None }, None).await.unwrap_err().into_problem();
        // They get as far as the cluster, which is empty.
        assert_eq!(problem.reason, Reason::Unavailable, "{problem}");
    }
}
