//! The edge's half of the console's part for apps: its routes, its sites, and the watches that feed them.

use std::sync::Arc;

use bko_api::Running;
use bko_apps_core::api::label;
use bko_apps_core::edge;
use bko_runtime::requests::Requests;
use bko_runtime::server::Server;
use bko_runtime::watches::{self, Cache, Signal, Source};
use futures::{FutureExt as _, StreamExt as _, future};
use k8s_openapi::api::networking::v1::Ingress;
use prometheus_client::registry::Registry;

use crate::account::Account;
use crate::metrics::Metrics;
use crate::routes::{Console, router};
use crate::sites::Hosts;
use crate::waking::Waker;

const MANAGER: &str = "bko-console";

/// Adds the answers to the edge's questions to a part. The process is not ready until their caches are filled.
pub fn with_edge(part: Running, server: &Server, registry: &mut Registry) -> Running {
    let (metrics, readiness) = (Metrics::register(registry), server.readiness.clone());
    readiness.set("edge", false);
    let ingresses = Requests::new(server.client.clone(), MANAGER).of::<Ingress>(Some(edge::NAMESPACE));
    let (waker, account) = (Arc::new(Waker::new(ingresses, metrics.clone())), Account::default());
    let hosts = Arc::new(Hosts::default());
    let main_routes = format!("{},{}!=true", label::APP, edge::SIDE_ROUTE_LABEL);
    let cache = Cache::<Ingress>::new(Source { labels: Some(main_routes), ..Source::of::<Ingress>() });
    cache.subscribe(&waker, Waker::observe);
    cache.subscribe(&hosts, Hosts::observe);
    let watches = vec![cache.watch(&server.client, Some(edge::NAMESPACE)), account.watch(&server.client)];
    let filled = Arc::clone(&hosts);
    let follow = watches::merge(watches).for_each(move |signal| {
        match signal {
            Signal::Filled => {
                filled.open();
                readiness.set("edge", true);
            }
            Signal::Forbidden => {
                tracing::error!(
                    "the console is missing permissions in the cluster; `bko-install cluster init` restores its role"
                );
            }
        }
        future::ready(())
    });
    let work = future::join(part.work, follow).map(drop).boxed();
    let internal = part.internal.merge(router(Console { waker, account, metrics }));
    Running { work, internal, sites: Some(hosts), ..part }
}
