//! Settings that may change while streams are open: domains, limits and trusted proxies. `reload`
//! reads the file.

use bko_base::network::{Networks, ParseNetwork};
use bko_base::yaml;
use bko_farm_core::config::{FarmConfig, ParseConfig};
use bko_farm_core::domains::{Domains, DomainsError};
use serde::Deserialize;
use tokio::sync::watch;

use super::limits::{LimitArgs, Limits, SomeLimits};

/// The rules for every new connection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rules {
    /// Domains that daemons are reached under.
    pub domains: Domains,
    /// How many connections at once.
    pub limits: Limits,
    /// Peers whose PROXY header is trusted.
    pub proxy_from: Networks,
}

/// Why a file of rules is invalid.
#[derive(Debug, thiserror::Error)]
pub enum RulesError {
    /// Not what a configuration looks like.
    #[error("{0}")]
    Syntax(#[source] yaml::Error),
    /// A value of the configuration.
    #[error(transparent)]
    Config(ParseConfig),
    /// The domains.
    #[error("domains: {0}")]
    Domains(#[source] DomainsError),
    /// The networks.
    #[error("proxyFrom: {0}")]
    ProxyFrom(#[source] ParseNetwork),
}

/// The gateway's earlier format of `--config`. Its fields win over the flags.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct File {
    domains: Option<Vec<String>>,
    #[serde(default)]
    limits: SomeLimits,
    proxy_from: Option<Vec<String>>,
}

/// Whether a file has the gateway's earlier format.
pub fn is_earlier_format(text: &str) -> bool {
    let file: serde_json::Value = yaml::from_str(text).unwrap_or_default();
    ["domains", "limits", "proxyFrom"].iter().any(|key| file.get(key).is_some())
}

impl TryFrom<&FarmConfig> for Rules {
    type Error = RulesError;

    fn try_from(config: &FarmConfig) -> Result<Self, RulesError> {
        let domains = match config.gateway.domains.as_slice() {
            [] => Domains::default(),
            domains => Domains::new(domains.to_vec()).map_err(RulesError::Domains)?,
        };
        let proxy_from = config.gateway.proxy_from.join(",").parse().map_err(RulesError::ProxyFrom)?;
        Ok(Self { domains, limits: config.into(), proxy_from })
    }
}

/// The flags that override rules.
#[derive(Clone, Debug, Default)]
pub struct Overrides {
    /// `--domain`.
    pub domains: Option<Domains>,
    /// `--max-conns` and its like.
    pub limits: LimitArgs,
    /// `--proxy-from`.
    pub proxy_from: Option<Networks>,
}

impl Overrides {
    /// `rules` with these flags on top.
    pub fn or(&self, rules: Rules) -> Rules {
        Rules {
            domains: self.domains.clone().unwrap_or(rules.domains),
            limits: self.limits.or(rules.limits),
            proxy_from: self.proxy_from.clone().unwrap_or(rules.proxy_from),
        }
    }

    /// The rules of these flags and a file of either format.
    ///
    /// # Errors
    /// See [`RulesError`].
    pub fn rules(&self, text: &str) -> Result<Rules, RulesError> {
        if is_earlier_format(text) {
            return self.or(Rules::default()).with(text);
        }
        let config: FarmConfig = text.parse().map_err(RulesError::Config)?;
        let rules = self.or(Rules::try_from(&config)?);
        if rules.domains == Domains::default() { Err(RulesError::Domains(DomainsError::Empty)) } else { Ok(rules) }
    }
}

impl Rules {
    /// These rules, changed by a file of the earlier format.
    ///
    /// # Errors
    /// See [`RulesError`].
    pub fn with(&self, file: &str) -> Result<Self, RulesError> {
        let File { domains, limits, proxy_from } = yaml::from_str(file).map_err(RulesError::Syntax)?;
        let domains = match domains {
            Some(domains) => Domains::new(domains).map_err(RulesError::Domains)?,
            None => self.domains.clone(),
        };
        let proxy_from = match proxy_from {
            Some(networks) => networks.join(",").parse().map_err(RulesError::ProxyFrom)?,
            None => self.proxy_from.clone(),
        };
        if domains == Domains::default() {
            return Err(RulesError::Domains(DomainsError::Empty));
        }
        Ok(Self { domains, limits: limits.or(self.limits), proxy_from })
    }

    /// A channel that always holds these rules.
    pub fn fixed(self) -> watch::Receiver<Self> {
        watch::channel(self).1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flags() -> Rules {
        Rules { domains: Domains::new(vec!["a.test".into()]).unwrap(), ..Rules::default() }
    }

    #[test]
    fn a_file_changes_what_it_names() {
        let file = "domains: [b.test, c.test]\nlimits: {connections: 7, perDaemon: 3}\nproxyFrom: [10.0.0.0/8]\n";
        let rules = flags().with(file).unwrap();
        assert_eq!(rules.domains.to_string(), "b.test,c.test");
        assert_eq!(rules.limits, Limits { connections: 7, per_daemon: 3, ..Limits::default() });
        assert!(rules.proxy_from.contains("10.1.2.3".parse().unwrap()));
        assert_eq!(flags().with("limits: {}").unwrap(), flags());
    }

    #[test]
    fn what_is_wrong_with_a_file_is_said() {
        for (file, error) in [
            (
                "domains: [a.test, b.a.test]",
                "domains: gateway domains \"a.test\" and \"b.a.test\" overlap: keep one of them",
            ),
            ("domains: []", "domains: no gateway domain is set: add at least one, for example \"builds.example.org\""),
            (
                "proxyFrom: [10.0.0.0/33]",
                "proxyFrom: \"10.0.0.0/33\" is not a network: expected an address such as 10.0.0.1, or address/prefix such as 10.0.0.0/8",
            ),
            ("limit: {}", "unknown field `limit`, expected one of `domains`, `limits`, `proxyFrom`"),
        ] {
            assert_eq!(flags().with(file).unwrap_err().to_string(), error);
        }
        assert!(matches!(Rules::default().with("limits: {}"), Err(RulesError::Domains(DomainsError::Empty))));
        assert!(flags().with("limits: {connections: -1}").is_err());
        assert!(flags().with("limits: {perHost: 1}").unwrap_err().to_string().contains("perHost"));
    }
}
