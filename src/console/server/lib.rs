//! The console: it serves the API, signs people in, and answers the edge's questions. It names no family.
//!
//! In: requests, and the families' parts. Out: answers, and the audit trail.
//! IO: two listeners, the control-plane database and the API server. All replicas are alike, so none leads.
//!
//! | | |
//! |---|---|
//! | `args`, `settings`, `server`, `console` | flags, the process from its start to its drain, and what it shares |
//! | `router`, `dispatch`, `rules` | the paths; the way of one request; its decisions |
//! | `credential`, `callers`, `admin_token` | what a request shows, and who that is |
//! | `admin_session`, `spent` | the admin token in a browser, and what of that is used up |
//! | `git` | what Git needs beside that: a password, and refusals as text |
//! | `limits`, `bodies` | how much a caller may have |
//! | `endpoints`, `openapi` | the console's own endpoints, and the document of all |
//! | `dashboard` | the pages below `/ui`, over those endpoints |
//! | `sign_in` | passwords, the OpenID provider, and the check before an app |
//! | `enrolment` | what a session may do until its person has the required second factor |
//! | `trail`, `metrics` | the audit trail, and counters |
//! | `projects`, `lifetimes` | what the creation and the end of a project mean for its roles |
//! | `expiry` | old audit entries, and tokens that are about to expire |
//! | `import` | shpyrd's teams and members |

mod admin_session;
mod admin_token;
mod args;
mod bodies;
mod callers;
mod console;
mod credential;
mod dashboard;
mod dispatch;
mod endpoints;
mod enrolment;
mod expiry;
mod git;
mod import;
mod lifetimes;
mod limits;
mod metrics;
mod openapi;
mod projects;
mod router;
mod rules;
mod server;
mod settings;
mod sign_in;
mod sockets;
mod spent;
mod trail;

pub use args::{Flags, ROLE};
pub use dashboard::sections;
pub use endpoints::{document, routes};
pub use expiry::publish_list;
pub use settings::{Limits, Oidc, Settings};
pub use sign_in::hash_password;
