//! Notifications: the leading controller tells people when a fault begins, and when it has ended.
//!
//! In: statuses, and the kubelets' figures of disks. Out: calls of webhooks, and mails. IO: those, the API server and
//! the kubelets. Each module imports only those above it:
//!
//! | | |
//! |---|---|
//! | `settings`, `receiver` | what the installer and the administrator have set; pure |
//! | `notice` | events that are reported once, and have no end; pure |
//! | `sight`, `faults`, `apps`, `platform`, `disks`, `usage`, `freshness` | what is wrong, and for how long; pure |
//! | `upgrades`, `drift` | what `cluster upgrade` and the console have recorded; pure |
//! | `message`, `ledger` | what is said, what was told and what waits; pure |
//! | `webhook`, `mail`, `kubelets` | the clients |
//! | `delivery`, `heartbeat`, `tokens` | one attempt, one heartbeat, and the expiry of forge tokens |
//! | `expiry` | warnings of certificates, API tokens and old versions |
//! | `store`, `world` | the ConfigMap and the Secret, and the caches of all that is watched |
//! | `term`, `notifier` | the loops, and when this process runs them |

mod apps;
mod delivery;
mod disks;
mod drift;
mod expiry;
mod faults;
mod freshness;
mod heartbeat;
mod kubelets;
mod ledger;
mod limits;
mod mail;
mod message;
mod notice;
mod notifier;
mod platform;
mod receiver;
mod settings;
mod sight;
mod store;
mod term;
mod tokens;
mod upgrades;
mod usage;
mod webhook;
mod world;

pub use ledger::{HeartbeatState, Ledger, Open, Progress, Tested};
pub use message::{Message, State};
pub use notifier::Notifier;
pub use receiver::{Form, Receiver};
pub use settings::Settings;
pub use store::{NAME, Receivers, Stored, test_annotation};
pub use tokens::TokenExpiry;
