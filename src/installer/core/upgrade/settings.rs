//! The values `upgrades.*`. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use bko_base::value::Format;
use serde_json::Value;

use super::Window;
use crate::profile::Values;

/// The value with the address of the list of releases.
pub const RELEASES: &str = "upgrades.releases";
/// The value with the keys that may sign that list.
pub const KEYS: &str = "upgrades.keys";

/// The formats of these values.
pub(crate) const FORMATS: [Format; 2] = [
    Format::text("window", "days and hours such as Sat,Sun 22:00-02:00 Europe/Berlin", |text| {
        text.parse::<Window>().map(|_| true)
    }),
    Format::text("releases", "an HTTP or HTTPS address, or an absolute path", is_address),
];

/// Values are recorded and printed, so an address must hold no credentials.
fn is_address(text: &str) -> Result<bool, String> {
    let Some(rest) = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://")) else {
        return Ok(text.is_empty() || text.starts_with('/'));
    };
    if rest.contains('?') || rest.split('/').next().is_some_and(|host| host.contains('@')) {
        return Err("expected an address without a user, a password or a query".to_owned());
    }
    Ok(!rest.is_empty() && !rest.contains(char::is_whitespace))
}

/// What unattended runs may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Automatic {
    /// Nothing. They do not even fetch the list.
    Off,
    /// Report new releases.
    Notify,
    /// Also install those with the installed major and minor version.
    Patch,
    /// Also install all others.
    All,
}

/// The owner's choices.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The folder that has the list of releases.
    pub releases: String,
    /// The pinned public keys.
    pub keys: Vec<String>,
    /// What unattended runs may do.
    pub automatic: Automatic,
    /// When they may begin an upgrade.
    pub window: Window,
    /// How long ago a release must have been published before they install it.
    pub min_age: Duration,
}

impl Settings {
    /// Reads an installation's values.
    ///
    /// # Errors
    /// The window or the age is invalid, which their declarations rule out.
    pub fn of(values: &Values) -> Result<Self, String> {
        let text = |name: &str| values.get(name).and_then(Value::as_str).unwrap_or_default();
        let keys = values.get(KEYS).and_then(Value::as_array).into_iter().flatten();
        Ok(Self {
            releases: text(RELEASES).to_owned(),
            keys: keys.filter_map(Value::as_str).map(str::to_owned).collect(),
            automatic: match text("upgrades.automatic") {
                "notify" => Automatic::Notify,
                "patch" => Automatic::Patch,
                "all" => Automatic::All,
                _ => Automatic::Off,
            },
            window: text("upgrades.window").parse()?,
            min_age: humantime::parse_duration(text("upgrades.minAge")).map_err(|error| error.to_string())?,
        })
    }
}

/// Adds the address and the keys that `make release` has built in to the defaults that an installation keeps. Those of
/// an earlier run stay, so a later executable cannot replace them. A build from source has neither.
pub fn pin_defaults(kept: &mut BTreeMap<String, Value>) {
    let (address, keys) = (option_env!("BKO_RELEASE_LIST_URL"), option_env!("BKO_RELEASE_PUBLIC_KEYS"));
    pin(kept, address.unwrap_or_default(), keys.unwrap_or_default());
}

fn pin(kept: &mut BTreeMap<String, Value>, address: &str, keys: &str) {
    if !address.is_empty() {
        kept.entry(RELEASES.to_owned()).or_insert_with(|| address.into());
    }
    if !keys.is_empty() {
        kept.entry(KEYS.to_owned()).or_insert_with(|| keys.split(',').filter(|key| !key.is_empty()).collect());
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_first_release_that_installs_pins_its_address_and_keys() {
        let mut kept = BTreeMap::new();
        for (address, keys) in [("", ""), ("https://first.example", "a,b"), ("https://later.example", "c")] {
            pin(&mut kept, address, keys);
        }
        assert_eq!(json!(kept), json!({"upgrades.keys": ["a", "b"], "upgrades.releases": "https://first.example"}));
    }

    #[test]
    fn an_address_holds_no_credentials() {
        for text in ["", "/srv/releases", "http://mirror:8080", "https://example.com/@bko/releases"] {
            assert_eq!(is_address(text), Ok(true), "{text}");
        }
        assert_eq!([is_address("releases"), is_address("https://")], [Ok(false), Ok(false)]);
        for text in ["https://me:canary@example.com", "https://example.com/?token=canary"] {
            assert!(!is_address(text).unwrap_err().contains("canary"));
        }
    }
}
