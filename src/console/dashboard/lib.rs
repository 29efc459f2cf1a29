//! The frame of the dashboard. It names no family.
//!
//! A page is a template and the operations of the API that it shows. The frame calls those as the visitor, so rights,
//! limits and the audit trail are the API's. `docs/develop/dashboard.md` says how to write a page.
//!
//! | | |
//! |---|---|
//! | `page`, `catalogue` | what `pages.yaml` declares; all pages, templates and assets |
//! | `site`, `answer` | the paths below `/ui`; what every answer has |
//! | `api`, `visit` | what the frame asks of a server; one request, from its reads to its HTML |
//! | `wording`, `fields` | the API's problems in words for people; the field of a form that one is about |
//! | `action`, `receipts` | forms; their results, so that each acts once |
//! | `events`, `lines` | live updates; streams of the API |
//! | [`host`] | a server for the frame where there is no console |
//! | `address`, `filters`, `listing`, `text` | what templates call |

mod action;
mod address;
mod answer;
mod api;
mod catalogue;
mod events;
mod fields;
mod filters;
pub mod host;
mod lines;
mod listing;
mod page;
mod receipts;
mod site;
mod text;
mod visit;
mod wording;

pub use api::{Api, Visitor};
pub use catalogue::{PageCall, Section, calls};
pub use receipts::Receipts;
pub use site::router;
