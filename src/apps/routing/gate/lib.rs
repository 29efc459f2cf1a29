//! What the console answers to the edge about apps. It never carries an app's traffic.
//!
//! In: requests, and the objects of the edge's namespace. Out: answers, and the write that wakes an app.
//! IO: the API server. All replicas are alike, so none leads.
//!
//! | | |
//! |---|---|
//! | `part` | what is given to the console, and the watches |
//! | `routes` | the paths |
//! | `waking`, `gate`, `route` | holding a request; asking about one app; what an Ingress says |
//! | `sites` | the project of a host, for the sign-in |
//! | `account` | the answer to an ACME challenge |
//! | `pages` | what people and programs read |
//! | `metrics` | counters |

mod account;
mod gate;
mod metrics;
mod pages;
mod part;
mod route;
mod routes;
mod sites;
mod waking;

pub use part::with_edge;
