//! From a Store to a connection, and from `envFrom` to values. Each pass does both anew, so passwords may rotate.

use std::collections::BTreeMap;

use bko_delivery_core::api::{MigrationDefaults, StoreProbe, reason};
use bko_delivery_core::migrations::wanted::{self, Source};
use bko_delivery_core::migrations::{self, Step};
use bko_delivery_core::stores::{self as settings, Connection, TlsMode};
use bko_sql::{Engine, Scope, Target};
use bko_sql_core::Problem;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;

use super::Controller;
use crate::stores::{self, probe};

impl Controller {
    /// Connects for the objects of one Store. There is at least one.
    pub(super) async fn connect(&self, steps: &[Step]) -> Result<(Box<dyn Engine>, MigrationDefaults), Problem> {
        let (step, (name, _)) = (&steps[0], steps[0].place());
        let store = self.context.caches.stores.get(step.namespace(), name).ok_or_else(|| {
            Problem::new(reason::STORE_NOT_FOUND, format!("namespace {:?} has no Store {name:?}", step.namespace()))
        })?;
        if migrations::engine(&store.spec.connector) != Some(step.engine) {
            let message = format!(
                "Store {name:?} has the connector {:?}, but this kind of migration is for {:?}",
                store.spec.connector, step.engine
            );
            return Err(Problem::new(migrations::WRONG_ENGINE, message));
        }
        let defaults = store.spec.migrations.clone().unwrap_or_default();
        let connection = stores::connection(&self.context, &store).await.map_err(|error| unread(&error))?;
        let target = connection.and_then(|connection| target(&connection, step, wanted::cluster(steps, &defaults)));
        let (target, search_path) =
            target.map_err(|problem| Problem::new(problem.reason, format!("Store {name:?}: {problem}")))?;
        let migrations = steps.iter().map(|step| (step.order().unsigned_abs(), step.ledger_name())).collect();
        Ok((bko_sql::connect(&target, &Scope { search_path, migrations }).await?, defaults))
    }

    /// The keys of a source that hold text, if it exists.
    pub(super) async fn values(
        &self,
        namespace: &str,
        source: &Source,
    ) -> Result<Option<BTreeMap<String, String>>, Problem> {
        let client = &self.context.client;
        Ok(match source {
            // The name becomes the path of a request.
            Source::Secret(name) | Source::ConfigMap(name) if !bko_base::dns::is_name(name) => None,
            Source::Secret(name) => {
                let data = stores::read_secret(client, namespace, name).await.map_err(|error| unread(&error))?;
                data.map(|data| {
                    data.into_iter().filter_map(|(key, bytes)| Some((key, String::from_utf8(bytes.0).ok()?))).collect()
                })
            }
            Source::ConfigMap(name) => {
                let map = Api::<ConfigMap>::namespaced(client.clone(), namespace).get_opt(name).await;
                map.map_err(|error| unread(&error))?.map(|map| map.data.unwrap_or_default())
            }
        })
    }
}

fn unread(error: &kube::Error) -> Problem {
    Problem::new(
        "LookupFailed",
        format!("cannot read a Secret or ConfigMap: {}", bko_engine::cluster::client::plain(error)),
    )
}

/// With the search path that a pod gets.
fn target(
    connection: &Connection,
    step: &Step,
    cluster: Option<String>,
) -> Result<(Target, Vec<String>), settings::Problem> {
    let Some(settings::Target { addresses, login: Some(login) }) = connection.target(StoreProbe::Login)? else {
        return Err(settings::Problem::invalid("the Store has no login settings"));
    };
    let tls = (login.tls != TlsMode::Disable).then(|| probe::tls::config(&login)).transpose()?;
    let (database, search_path) = (step.place().1.to_owned(), login.search_path());
    Ok((
        Target { dialect: step.engine, addresses, user: login.user, password: login.password, database, tls, cluster },
        search_path,
    ))
}
