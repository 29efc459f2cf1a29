//! What a verb calls: the operations with a kubeconfig, or the endpoints that call them. Shell.
//!
//! Both ways give the same values and the same events.

mod addons;
mod drains;
mod kept;
mod metrics;
mod remote;
mod resources;
mod streams;

use std::fs::File;

use bko_api_client::Client;
use bko_apps_core::api::{Build, Release};
use bko_apps_core::project;
use http::Method;

pub use self::remote::Remote;
use super::wire::{
    Cancelled, ConfigChange, ConfigVars, Deployment, Destruction, Detachment, NewBinding, NewProject, Project,
    Redeploy, ReleaseDetail, Resize, Restart, Rollback, RootConsent, RootEffect, Scale, StoredSource, Wait,
};
use crate::ops::inspect::{self, Info, Types};
use crate::ops::instances::{self, Instances};
use crate::ops::lifecycle::{self, Created};
use crate::ops::root::{self, Effect};
use crate::ops::store::Sources;
use crate::ops::{Checked, Context, Deploy, Event, Order, Outcome, Submitted, cancel, config};

/// A way to the apps of an installation.
pub enum Connection {
    /// Its API server.
    Cluster(kube::Client),
    /// Its console.
    Api(Client),
}

/// One app, by one of these ways.
#[derive(Clone)]
pub enum Backend {
    /// The operations run in this process.
    Cluster(Context),
    /// They run in the console.
    Api(Remote),
}

impl Connection {
    /// The projects that the caller may view.
    pub async fn projects(&self) -> Outcome<Vec<Project>> {
        match self {
            Self::Cluster(client) => Ok(inspect::apps(client.clone()).await?.iter().map(Project::from).collect()),
            Self::Api(client) => client.get(&["projects"]).send().await,
        }
    }

    /// The app of this name, which need not exist. `events` gets the progress.
    pub fn open(self, name: &str, events: impl Fn(Event) + Send + Sync + 'static) -> Outcome<Backend> {
        match self {
            Self::Cluster(client) => Context::new(client, name, events).map(Backend::Cluster),
            Self::Api(client) => Remote::new(client, name, events).map(Backend::Api),
        }
    }
}

impl Backend {
    /// The app's name.
    pub fn name(&self) -> &str {
        match self {
            Self::Cluster(ctx) => &ctx.name,
            Self::Api(api) => &api.name,
        }
    }

    /// Its namespace.
    pub fn namespace(&self) -> String {
        project::namespace(self.name())
    }

    fn emit(&self, event: Event) {
        match self {
            Self::Cluster(ctx) => ctx.emit(event),
            Self::Api(api) => api.emit(event),
        }
    }

    /// See [`lifecycle::create`].
    pub async fn create(&self, wait: bool) -> Outcome<Created> {
        self.create_inheriting(wait, false).await
    }

    /// The same. With `inherit`, the console also hands over what somebody else's app has left. A kubeconfig always does.
    pub async fn create_inheriting(&self, wait: bool, inherit: bool) -> Outcome<Created> {
        match self {
            Self::Cluster(ctx) => lifecycle::create(ctx, wait).await,
            Self::Api(api) => {
                let request = api.client.post(&["projects"]).timeout(remote::WRITE_TIMEOUT).query(&Wait { wait });
                api.reported(request.json(&NewProject { name: api.name.clone(), inherit })).await
            }
        }
    }

    /// See [`lifecycle::destroy`].
    pub async fn destroy(&self, delete_data: bool, consent: impl FnOnce() -> Outcome) -> Outcome {
        match self {
            Self::Cluster(ctx) => lifecycle::destroy(ctx, delete_data, consent).await,
            Self::Api(api) => {
                // Nobody is asked about what is not there. But the data of a destroyed app still is.
                if !delete_data {
                    self.info().await?;
                }
                consent()?;
                // Who destroyed the app has no role in the project any more, and may still delete its data.
                let request = if delete_data && self.kept().await.is_ok() {
                    api.client.delete(&["kept-projects", &api.name]).timeout(remote::WRITE_TIMEOUT)
                } else {
                    api.write(Method::DELETE, &[]).query(&Destruction { delete_data })
                };
                api.reported::<serde_json::Map<_, _>>(request).await.map(drop)
            }
        }
    }

    /// See [`root::allow`].
    pub async fn allow_root(&self, allowed: bool) -> Outcome<Option<Effect>> {
        match self {
            Self::Cluster(ctx) => root::allow(ctx, allowed).await,
            Self::Api(api) => {
                Ok(api.write(Method::PUT, &["root"]).json(&RootConsent { allowed }).send::<RootEffect>().await?.effect)
            }
        }
    }

    /// See [`inspect::info`].
    pub async fn info(&self) -> Outcome<Info> {
        match self {
            Self::Cluster(ctx) => inspect::info(ctx).await,
            Self::Api(api) => api.read(&[]).send().await,
        }
    }

    /// See [`instances::describe`].
    pub async fn instances(&self) -> Outcome<Instances> {
        match self {
            Self::Cluster(ctx) => instances::describe(ctx).await,
            Self::Api(api) => api.read(&["instances"]).send().await,
        }
    }

    /// See [`inspect::builds`].
    pub async fn builds(&self) -> Outcome<Vec<Build>> {
        match self {
            Self::Cluster(ctx) => inspect::builds(ctx).await,
            Self::Api(api) => api.read(&["builds"]).send().await,
        }
    }

    /// See [`inspect::build`].
    pub async fn build(&self, number: u32) -> Outcome<Build> {
        match self {
            Self::Cluster(ctx) => inspect::build(ctx, number).await,
            Self::Api(api) => api.read(&["builds", &number.to_string()]).send().await,
        }
    }

    /// See [`inspect::releases`].
    pub async fn releases(&self) -> Outcome<Vec<Release>> {
        match self {
            Self::Cluster(ctx) => inspect::releases(ctx).await,
            Self::Api(api) => api.read(&["releases"]).send().await,
        }
    }

    /// See [`inspect::release`].
    pub async fn release(&self, number: u32) -> Outcome<(Release, Types)> {
        match self {
            Self::Cluster(ctx) => inspect::release(ctx, number).await,
            Self::Api(api) => {
                let ReleaseDetail { release, types } = api.read(&["releases", &number.to_string()]).send().await?;
                Ok((release, types))
            }
        }
    }

    /// See [`config::list`].
    pub async fn config_vars(&self) -> Outcome<(String, Vec<String>)> {
        match self {
            Self::Cluster(ctx) => config::list(ctx).await,
            Self::Api(api) => api.read(&["secrets"]).send().await.map(|ConfigVars { version, names }| (version, names)),
        }
    }

    /// See [`Deploy::check`].
    pub async fn check(&self, deploy: &Deploy) -> Outcome<Checked> {
        match self {
            Self::Cluster(ctx) => deploy.check(ctx).await,
            Self::Api(api) => {
                api.write(Method::POST, &["deploy", "check"]).json(&Deployment::new(deploy, None)).send().await
            }
        }
    }

    /// See [`Sources::has`].
    pub async fn has_source(&self, sha256: &str) -> Outcome<bool> {
        match self {
            Self::Cluster(ctx) => Sources::of(ctx, &ctx.app().await?).await?.has(sha256).await,
            Self::Api(api) => {
                let request = api.client.get(&["sources", &api.name, sha256]).timeout(remote::WRITE_TIMEOUT);
                Ok(request.send::<StoredSource>().await?.stored)
            }
        }
    }

    /// Uploads the rest of a file, which has so many bytes, as it is read.
    pub async fn upload(&self, sha256: &str, bytes: u64, file: File) -> Outcome {
        match self {
            Self::Cluster(ctx) => {
                let sources = Sources::of(ctx, &ctx.app().await?).await?;
                sources.put(sha256, bytes, bko_apps_registry::streamed(file).await?).await
            }
            Self::Api(api) => {
                let chunks = tokio_util::io::ReaderStream::with_capacity(tokio::fs::File::from(file), 256 << 10);
                let request = api.client.put(&["sources", &api.name, sha256]);
                request.upload(bytes, reqwest::Body::wrap_stream(chunks)).send::<StoredSource>().await.map(drop)
            }
        }
    }

    /// See [`Order::submit`].
    pub async fn submit(&self, order: Order, note: Option<String>) -> Outcome<Submitted> {
        let api = match self {
            Self::Cluster(ctx) => return order.submit(ctx, note).await,
            Self::Api(api) => api,
        };
        let post = |verb| api.write(Method::POST, &[verb]);
        let request = match order {
            Order::Deploy(deploy) => post("deploy").json(&Deployment::new(&deploy, note)),
            Order::Rollback(release) => post("rollback").json(&Rollback { release, note }),
            Order::Redeploy { rebuild } => post("redeploy").json(&Redeploy { rebuild, note }),
            Order::Restart => post("restart").json(&Restart { note }),
            Order::Scale(counts) => post("scale").json(&Scale { processes: counts.into_iter().collect(), note }),
            Order::Resize(sizes) => post("resize").json(&Resize { processes: sizes.into_iter().collect(), note }),
            Order::Attach(kind, name, prefix) => {
                post("bindings").json(&NewBinding { kind, name, prefix, replace: None, note })
            }
            Order::Replace { kind, name, old } => {
                post("bindings").json(&NewBinding { kind, name, prefix: None, replace: Some(old), note })
            }
            Order::Detach(kind, name) => {
                api.write(Method::DELETE, &["bindings", &kind.to_string(), &name]).query(&Detachment { note })
            }
            Order::Config { changes, if_match } => api
                .write(Method::PUT, &["secrets"])
                .version(if_match.as_deref())
                .json(&ConfigChange::new(changes, note)),
        };
        api.reported(request).await
    }

    /// See [`cancel::cancel`].
    pub async fn cancel(&self, wait: bool) -> Outcome<(Option<u32>, Option<u32>)> {
        match self {
            Self::Cluster(ctx) => cancel::cancel(ctx, wait).await,
            Self::Api(api) => {
                let Cancelled { build, release } =
                    api.write(Method::POST, &["cancel"]).query(&Wait { wait }).send().await?;
                Ok((build, release))
            }
        }
    }
}
