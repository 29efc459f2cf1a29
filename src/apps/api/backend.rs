//! The client of the endpoints of apps. With a kubeconfig it calls them in this process, with the user's rights in the
//! cluster, and else at a console. Shell.
//!
//! A verb calls an operation by its function in `calls` if it has one, and else by its name, with [`Backend::call`].

mod calls;
mod follower;
mod streams;
mod waits;

use std::sync::{Arc, LazyLock};

use bko_api::Endpoint;
use bko_api_client::{Client, Operation, Transport};
use bko_apps_core::{project, validate};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::console::Console;
use super::routes;
use super::wire::Wait;
use crate::ops::{Context, Event, Outcome, failed, usage};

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

fn endpoint(operation: &str) -> Outcome<&'static Endpoint> {
    static ALL: LazyLock<Vec<Endpoint>> = LazyLock::new(routes::endpoints);
    let found = ALL.iter().find(|endpoint| endpoint.route.id == operation);
    found.ok_or_else(|| failed(format!("the API has no operation \"{operation}\"")))
}

impl Connection {
    /// Begins the call of an operation whose path has no parameter.
    pub fn call(&self, operation: &str) -> Outcome<Operation> {
        let transport = match self {
            Self::Cluster(client) => Console::in_process(client.clone(), None),
            Self::Api(client) => Transport::Http(client.clone()),
        };
        Ok(transport.call(endpoint(operation)?, &[]))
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
    pub fn call(&self, operation: &str, parameters: &[&str]) -> Outcome<Operation> {
        let transport = match self {
            Self::Cluster(ctx) => Console::in_process(ctx.client.clone(), Some(ctx.clone())),
            Self::Api(api) => Transport::Http(api.client.clone()),
        };
        let endpoint = endpoint(operation)?;
        let project = endpoint.route.path.contains("{project}").then(|| self.name());
        Ok(transport.call(endpoint, &[project.as_slice(), parameters].concat()))
    }

    /// The same for a change that can be answered only once the controller has acted.
    fn change(&self, operation: &str, parameters: &[&str], wait: bool) -> Outcome<Operation> {
        Ok(self.call(operation, parameters)?.query(&Wait { wait }))
    }

    /// Makes a call whose answer has events, and passes those on.
    pub async fn reported<T: DeserializeOwned>(&self, call: Operation) -> Outcome<T> {
        /// The console of an earlier release sends no events with some answers.
        #[derive(Deserialize)]
        struct Answer<V> {
            #[serde(flatten)]
            value: V,
            #[serde(default)]
            events: Vec<Event>,
        }
        let Answer { value, events } = call.send().await?;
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

    fn emit(&self, event: Event) {
        match self {
            Self::Cluster(ctx) => ctx.emit(event),
            Self::Api(api) => (api.events)(event),
        }
    }
}
