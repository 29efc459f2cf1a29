//! The client of the endpoints of apps. With a kubeconfig it calls them in this process, with the user's rights in the
//! cluster, and else at a console. Shell.

pub(crate) mod follower;

use std::sync::Arc;

use bko_api::Operation;
use bko_api_client::{Client, Request, Transport};
use bko_apps_core::{project, validate};
use serde::de::DeserializeOwned;

use super::Reported;
use super::console::Console;
use crate::ops::{Context, Event, Outcome, usage};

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
    /// The endpoints run in this process.
    Cluster(Context),
    /// They run in the console.
    Api(Remote),
}

/// One project at a console.
#[derive(Clone)]
pub struct Remote {
    client: Client,
    name: String,
    events: Arc<dyn Fn(Event) + Send + Sync>,
}

impl Connection {
    /// Begins the call of an operation whose path has no parameter.
    pub(crate) fn call<Q, B, A>(&self, operation: Operation<Q, B, A>) -> Request<Q, B, A> {
        let transport = match self {
            Self::Cluster(client) => Console::in_process(client.clone(), None),
            Self::Api(client) => Transport::Http(client.clone()),
        };
        transport.call(operation, &[])
    }

    /// The app of this name, which need not exist. `events` gets the progress.
    pub fn open(self, name: &str, events: impl Fn(Event) + Send + Sync + 'static) -> Outcome<Backend> {
        validate::name(name).map_err(usage)?;
        Ok(match self {
            Self::Cluster(client) => Backend::Cluster(Context::new(client, name, events)?),
            Self::Api(client) => Backend::Api(Remote { client, name: name.into(), events: Arc::new(events) }),
        })
    }
}

impl Backend {
    /// Begins the call of an operation. `parameters` are those of its path after the project, in their order.
    pub fn call<Q, B, A>(&self, operation: Operation<Q, B, A>, parameters: &[&str]) -> Request<Q, B, A> {
        let transport = match self {
            Self::Cluster(ctx) => Console::in_process(ctx.client.clone(), Some(ctx.clone())),
            Self::Api(api) => Transport::Http(api.client.clone()),
        };
        let project = operation.route.path.contains("{project}").then(|| self.name());
        let is_change = !operation.route.method.is_safe();
        let request = transport.call(operation, &[project.as_slice(), parameters].concat());
        if is_change { request.slow() } else { request }
    }

    /// Makes a call whose answer has events, and passes those on.
    pub(crate) async fn reported<T: DeserializeOwned>(&self, request: Request<(), (), Reported<T>>) -> Outcome<T> {
        let Reported { value, events } = request.send().await?;
        events.into_iter().for_each(|event| self.emit(event));
        Ok(value)
    }

    /// The app's name.
    pub fn name(&self) -> &str {
        match self {
            Self::Cluster(ctx) => &ctx.name,
            Self::Api(api) => &api.name,
        }
    }

    /// The same app, whose progress goes to `events`.
    pub(crate) fn reporting_to(&self, events: impl Fn(Event) + Send + Sync + 'static) -> Outcome<Self> {
        let connection = match self {
            Self::Cluster(ctx) => Connection::Cluster(ctx.client.clone()),
            Self::Api(api) => Connection::Api(api.client.clone()),
        };
        connection.open(self.name(), events)
    }

    /// Its namespace.
    pub fn namespace(&self) -> String {
        project::namespace(self.name())
    }

    /// Reports progress to the user.
    pub(crate) fn emit(&self, event: Event) {
        match self {
            Self::Cluster(ctx) => ctx.emit(event),
            Self::Api(api) => (api.events)(event),
        }
    }
}
