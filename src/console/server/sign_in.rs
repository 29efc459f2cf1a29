//! How people sign in: at the console, on the command line, and in front of an app.
//!
//! | | |
//! |---|---|
//! | `password`, `hashing`, `attempts` | with a local password |
//! | `second_factor`, `totp`, `two_factor` | the code after the password, and the endpoints that manage it |
//! | `oidc`, `provider` | with an OpenID provider |
//! | `link` | with the admin token, by a one-time link |
//! | `owner` | the first owner, who signs up by a one-time link |
//! | `session` | what each gives, and signing out |
//! | `device` | the command line, by a code that a browser confirms |
//! | `edge`, `handover`, `identity` | the check before an app, the way to its cookie, and what it is told |
//! | `oversize` | requests with very many cookies |
//! | `state`, `visit`, `browser`, `pages`, `keys`, `user_agent` | what they share |

mod attempts;
mod browser;
mod device;
mod edge;
mod handover;
mod hashing;
mod identity;
pub(crate) mod keys;
mod link;
mod oidc;
pub(crate) mod oversize;
mod owner;
mod pages;
mod password;
mod provider;
mod second_factor;
mod session;
pub(crate) mod state;
mod totp;
mod two_factor;
mod user_agent;
mod visit;

use std::sync::Arc;

use axum::http::header;
use axum::middleware::from_fn;
use axum::routing::get;
use axum::{Json, Router};
use bko_api::Endpoint;

use crate::console::Console;
pub use hashing::hash_password;
use visit::page;

/// For the visitors' listener.
pub(crate) fn pages(console: Arc<Console>) -> Router {
    let jwks = ([(header::CACHE_CONTROL, "max-age=300")], Json(console.sign_in.keys.public()));
    Router::new()
        .route("/", get(session::home))
        .route("/auth/signin", get(page(session::sign_in_form)).post(page(password::sign_in)))
        .route("/auth/two-factor", get(page(second_factor::form)).post(page(second_factor::sign_in)))
        .route("/auth/signout", get(page(session::sign_out_form)).post(page(session::sign_out)))
        .route("/auth/link", get(link::form).post(page(link::sign_in)))
        .route("/auth/owner", get(owner::form).post(page(owner::sign_up)))
        .route("/auth/oidc", get(page(oidc::begin)))
        .route("/auth/callback", get(page(oidc::finish)))
        .route("/auth/device", get(page(device::show)).post(page(device::decide)))
        .route("/auth/app", get(page(handover::issue_code)))
        .route("/.well-known/jwks.json", get(jwks))
        .with_state(console)
}

/// For the edge's listener.
pub(crate) fn edge(console: Arc<Console>) -> Router {
    Router::new().route("/edge/auth", get(edge::check)).layer(from_fn(oversize::refuse)).with_state(console)
}

/// For the API.
pub(crate) fn endpoints() -> Vec<Endpoint> {
    let mut all = vec![
        device::start_endpoint(),
        device::poll_endpoint(),
        session::endpoint(),
        password::endpoint(),
        link::endpoint(),
        owner::endpoint(),
    ];
    all.extend(two_factor::endpoints());
    all
}

#[cfg(test)]
mod tests;
