//! `spec.review` with every default resolved.

use std::time::Duration;

use bko_base::printable;

use crate::api::{Access, AppSpec, Exposure, Sleep};
use crate::config::{Config, RoutingMode};
use crate::validate;

/// The default of `review.ttl`.
pub const DEFAULT_TTL: &str = "120h";
const DEFAULT_MAX: i32 = 5;
const DEFAULT_SLEEP_AFTER: &str = "30m";
const SHORTEST_TTL: Duration = Duration::from_secs(10);
const LONGEST_TTL: Duration = Duration::from_secs(2160 * 3600);

/// What holds for the previews of an app.
#[derive(Clone, Debug, PartialEq)]
pub struct Limits {
    /// How many there may be.
    pub max: u32,
    /// How long one is kept after its last new commit.
    pub ttl: Duration,
    /// Who may open them.
    pub access: Access,
    /// Whether they have no route, like their parent.
    pub is_internal: bool,
    /// After how long without requests they sleep.
    pub sleep_after: String,
}

impl Limits {
    /// Those of a parent with this spec. The installation may lower `max`.
    ///
    /// # Errors
    /// A setting is wrong, or the installation lacks what previews need.
    pub fn of(spec: &AppSpec, config: &Config) -> Result<Self, String> {
        let review = spec.review.clone().unwrap_or_default();
        if config.routing.mode != RoutingMode::Edge {
            return Err("previews need the platform's edge: install with apps.routing.mode=edge".into());
        }
        if !review.inherit.is_empty() {
            let cure = "remove it, and set config vars for previews with `bko-install app previews config set`";
            return Err(format!("review.inherit: previews cannot inherit config vars from their parent app: {cure}"));
        }
        if let Some(other) = review.addons.as_deref().filter(|text| *text != "fresh") {
            return Err(format!("review.addons: expected fresh, found \"{}\"", printable::line(other, 40)));
        }
        for one in &review.env {
            let checked = validate::variable(&one.name).and_then(|()| validate::value(&one.name, one.value.as_bytes()));
            checked.map_err(|fault| format!("review.env: {fault}"))?;
        }
        let max = review.max.unwrap_or(DEFAULT_MAX);
        if max < 1 {
            return Err(format!("review.max: expected at least 1, found {max}"));
        }
        let text = review.ttl.as_deref().unwrap_or(DEFAULT_TTL);
        let ttl = humantime::parse_duration(text).ok().filter(|ttl| (SHORTEST_TTL..=LONGEST_TTL).contains(ttl));
        let found = printable::line(text, 40);
        let ttl = ttl.ok_or_else(|| format!("review.ttl: expected 10s to 2160h, such as 120h, found \"{found}\""))?;
        let sleep_after = review.sleep_after.unwrap_or_else(|| DEFAULT_SLEEP_AFTER.into());
        validate::sleep(&Sleep { after: Some(sleep_after.clone()), resuming: None })
            .map_err(|fault| fault.replacen("after", "review.sleepAfter", 1))?;
        let (asked, of_parent) = (review.access.unwrap_or(Access::Authenticated), spec.access.unwrap_or_default());
        let access = if asked.is_more_open_than(of_parent) { of_parent } else { asked };
        if access != Access::Public && !config.edge.sign_in {
            let cure = "make previews public, or install with console.database.enabled=true";
            return Err(format!("review.access: sign-in requires a database for the console: {cure}"));
        }
        let is_internal = spec.exposure == Some(Exposure::Internal);
        Ok(Self { max: max.unsigned_abs().min(config.max_previews), ttl, access, is_internal, sleep_after })
    }
}

/// Checks settings that somebody is about to store.
///
/// # Errors
/// As [`Limits::of`], and more previews than the installation allows.
pub fn check(spec: &AppSpec, config: &Config) -> Result<(), String> {
    Limits::of(spec, config)?;
    let (asked, most) = (spec.review.as_ref().and_then(|review| review.max).unwrap_or(1), config.max_previews);
    let cure = "an administrator can raise the value apps.previews.max";
    match most {
        0 => Err(format!("previews are disabled in this installation: {cure}")),
        _ if asked.unsigned_abs() > most => Err(format!("review.max: expected at most {most}, found {asked}: {cure}")),
        _ => Ok(()),
    }
}
