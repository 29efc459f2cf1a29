//! The part of an OCI image's configuration that says how to run a container.
//!
//! In: the configuration as JSON. Out: [`RunConfig`]. IO: none.
//!
//! Any tool may have built the image, so a field that is null or malformed counts as unset, and the others still apply.

use bko_base::json;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value};

/// What the instructions of a Dockerfile have set for the image's containers.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct RunConfig {
    /// `USER`, such as `app:staff`.
    #[serde(deserialize_with = "or_default")]
    pub user: String,
    /// `ENTRYPOINT`.
    #[serde(deserialize_with = "or_default")]
    pub entrypoint: Vec<String>,
    /// `CMD`.
    #[serde(deserialize_with = "or_default")]
    pub cmd: Vec<String>,
    /// `EXPOSE`. The keys are ports, such as `80/tcp`.
    #[serde(deserialize_with = "or_default")]
    pub exposed_ports: Map<String, Value>,
    /// `VOLUME`. The keys are folders.
    #[serde(deserialize_with = "or_default")]
    pub volumes: Map<String, Value>,
    /// `HEALTHCHECK`.
    #[serde(deserialize_with = "or_default")]
    pub healthcheck: Healthcheck,
    /// `ENV`, as `NAME=VALUE`.
    #[serde(deserialize_with = "or_default")]
    env: Vec<String>,
    /// `LABEL`.
    #[serde(deserialize_with = "or_default")]
    labels: Map<String, Value>,
}

/// A `HEALTHCHECK`. Times are in nanoseconds, and 0 means Docker's default.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Healthcheck {
    /// `NONE`, or `CMD` or `CMD-SHELL` followed by the command.
    #[serde(deserialize_with = "or_default")]
    pub test: Vec<String>,
    /// The time between two checks.
    #[serde(deserialize_with = "or_default")]
    pub interval: u64,
    /// The time that one check may take.
    #[serde(deserialize_with = "or_default")]
    pub timeout: u64,
    /// The time after the start in which failures do not count.
    #[serde(deserialize_with = "or_default")]
    pub start_period: u64,
    /// How many failures in a row make the container unhealthy.
    #[serde(deserialize_with = "or_default")]
    pub retries: u64,
}

impl RunConfig {
    /// Reads the field `config` of an image's configuration.
    pub fn of(image_config: &Value) -> Self {
        json::from_value(&image_config["config"]).unwrap_or_default()
    }

    /// The last value that the image gives an environment variable.
    pub fn variable(&self, name: &str) -> Option<&str> {
        self.env.iter().rev().find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
    }

    /// The value of a label.
    pub fn label(&self, name: &str) -> Option<&str> {
        self.labels.get(name)?.as_str()
    }
}

fn or_default<'de, D: Deserializer<'de>, T: DeserializeOwned + Default>(field: D) -> Result<T, D::Error> {
    Ok(json::from_value(&Value::deserialize(field)?).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_malformed_field_does_not_hide_the_others() {
        let config =
            RunConfig::of(&json!({"config": {"Cmd": 1, "Labels": null, "User": "app", "Env": ["A=1", "A=2"]}}));
        assert!(config.cmd.is_empty());
        assert_eq!((config.user.as_str(), config.variable("A")), ("app", Some("2")));
    }
}
