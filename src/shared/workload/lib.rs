//! Pods, Jobs, CronJobs and Deployments as values, and what came of them.
//!
//! In: what should run, or a live object. Out: specs, or an outcome. IO: none. No family is named here.
//!
//! | | |
//! |---|---|
//! | [`pod`] | one unprivileged container; why a pod does not run |
//! | [`job`] | a run to its end, once or on a schedule; its outcome |
//! | [`cron`] | when a schedule starts |
//! | [`deployment`] | a service; the state of its rollout |
//! | [`definition`] | the schema of a custom resource |
//!
//! The other modules are internal to this workspace:
//!
//! | Purpose | Module | Subject |
//! |---|---|---|
//! | Build objects | `parts`, `owner` | metadata, variables, volumes, containers and owner references |
//! | | `traffic`, `routes` | network policies; Ingress rules, Services and EndpointSlices |
//! | | `tenancy` | roles, accounts and quotas |
//! | | `single_server` | the StatefulSet and Service of a server with one pod |
//! | Read typed objects | `fields`, `capacity` | metadata and pods; the sizes of claims and the limits of quotas |
//! | | `node_fields`, `architectures` | one node; the architectures of all nodes |
//! | Read JSON | `live`, `lists` | cached objects of many kinds; the answers to list requests |
//! | | `no_op` | updates that would change nothing |
//! | | `service_addresses` | the ranges and addresses of Services |
//! | Foreign types | `operators` | the kinds of cert-manager and CloudNativePG |
//! | | `kubelet`, `image_config` | a kubelet's disk figures; how an OCI image runs |

pub mod architectures;
pub mod capacity;
pub mod cron;
pub mod definition;
pub mod deployment;
pub mod fields;
pub mod image_config;
pub mod job;
pub mod kubelet;
pub mod lists;
pub mod live;
pub mod no_op;
pub mod node_fields;
pub mod operators;
pub mod owner;
pub mod parts;
pub mod pod;
pub mod routes;
pub mod service_addresses;
pub mod single_server;
pub mod tenancy;
pub mod traffic;

/// An object from the JSON that the API server would send.
#[cfg(test)]
fn parsed<T: serde::de::DeserializeOwned>(value: serde_json::Value) -> T {
    bko_base::json::from_value(&value).unwrap()
}
