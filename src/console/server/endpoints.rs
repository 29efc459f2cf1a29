//! The console's own endpoints, and the list of all.

mod about;
mod account;
mod audit;
mod grants;
mod people;
mod teams;
mod tokens;

use bko_api::{Endpoint, Part};
use serde_json::Value;

use crate::{git, openapi, sign_in};

/// Stands where the other endpoints have their family.
pub(crate) const OWN: &str = "console";

/// Each with its family.
pub(crate) fn all(parts: &[Part]) -> Vec<(&'static str, Endpoint)> {
    let own = [
        about::endpoints,
        sign_in::endpoints,
        account::endpoints,
        tokens::endpoints,
        people::endpoints,
        teams::endpoints,
        grants::endpoints,
        audit::endpoints,
    ];
    let own = own.into_iter().flat_map(|endpoints| endpoints()).map(|endpoint| (OWN, endpoint));
    own.chain(parts.iter().flat_map(|part| (part.endpoints)().into_iter().map(|it| (part.family, it)))).collect()
}

/// The routes of a console with these parts, each with its family.
pub fn routes(parts: &[Part]) -> Vec<(&'static str, bko_api::Route)> {
    all(parts).into_iter().map(|(family, endpoint)| (family, endpoint.route)).collect()
}

/// The OpenAPI document of a console with these parts.
pub fn document(parts: &[Part]) -> Value {
    let mut all = all(parts);
    all.retain(|(_, endpoint)| !git::is_path(endpoint.route.path));
    openapi::document(all.iter().map(|(family, endpoint)| (*family, endpoint)))
}
