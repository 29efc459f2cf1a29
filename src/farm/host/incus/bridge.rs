//! The farm's own bridges: one for projects, one for forks. An ACL on a bridge works with every kernel and every Incus
//! 6.0, which one on a NIC does not, but it holds for all instances there and does not filter between them.
#![expect(clippy::disallowed_methods, reason = "shell: reads this host's addresses")]

use std::path::Path;

use http::Method;
use serde::Deserialize;
use serde_json::json;

use super::api::{Api, Config};
use super::error::IncusError;
use super::network::{self, Subnet};
use super::owner::Owner;
use crate::steps::closed;

const ADDRESS: &str = "ipv4.address";

/// A network or an ACL.
#[derive(Deserialize)]
struct Object {
    config: Option<Config>,
}

/// A bridge and its ACL, which have one name.
#[derive(Clone, Debug)]
pub(super) struct Bridge {
    pub(super) name: String,
    pub(super) subnet: Subnet,
    pub(super) closes_private: bool,
}

/// A bridge as it is wanted.
pub(super) struct Wanted {
    name: String,
    config: Config,
}

impl Wanted {
    /// Without a subnet, Incus chooses one.
    pub(super) fn new(owner: &Owner, of_forks: bool, subnet: Option<Subnet>) -> Self {
        let name = owner.bridge(of_forks);
        let mut config = owner.marked(&[
            ("ipv4.nat", "true"),
            ("ipv6.address", "none"),
            // No instance learns the names of others.
            ("dns.mode", "none"),
            ("security.acls", &name),
            ("security.acls.default.egress.action", "allow"),
            ("security.acls.default.ingress.action", "reject"),
        ]);
        let half = subnet.map(|subnet| subnet.half(of_forks));
        config.extend(half.map(|half| (ADDRESS.to_owned(), half.with_length(half.gateway()))));
        Self { name, config }
    }

    /// Whether an earlier run has left it otherwise, or somebody has changed it.
    pub(super) async fn differs(&self, api: &Api, owner: &Owner) -> Result<bool, IncusError> {
        let there = ours(api, owner, &format!("/networks/{}", self.name)).await?;
        Ok(there.is_some_and(|there| self.config.iter().any(|(key, value)| there.get(key) != Some(value))))
    }

    /// Makes what is missing of it. It is returned only with its rules in force.
    pub(super) async fn make(self, api: &Api, owner: &Owner, closes_private: bool) -> Result<Bridge, IncusError> {
        let Self { name, config } = self;
        let acl = json!({"name": name, "config": owner.marked(&[])});
        let network = json!({"name": name, "type": "bridge", "description": "bko-install up", "config": config});
        for (kind, object) in [("/network-acls", acl), ("/networks", network)] {
            let path = format!("{kind}/{name}");
            if api.find::<Object>(&path).await?.is_none() {
                api.send(Method::POST, kind, &object).await?;
            } else if ours(api, owner, &path).await?.is_none() {
                let what = format!("Incus already has \"{path}\", which this farm did not create");
                return Err(IncusError::lacks(what, "rename or delete it, or choose another --state-dir"));
            }
        }
        let config = ours(api, owner, &format!("/networks/{name}")).await?.unwrap_or_default();
        let subnet = config.get(ADDRESS).and_then(|address| Subnet::of_bridge(address)).ok_or_else(|| {
            IncusError::lacks(format!("the bridge \"{name}\" has no IPv4 subnet"), "set one with --incus-subnet")
        })?;
        let bridge = Bridge { name, subnet, closes_private };
        bridge.guard(api, owner).await?;
        Ok(bridge)
    }
}

impl Bridge {
    /// Writes the ACL with the addresses that this host has now. Incus fails if it cannot put it in force.
    pub(super) async fn guard(&self, api: &Api, owner: &Owner) -> Result<(), IncusError> {
        let routes = Path::new("/proc/net/fib_trie");
        let host = closed::addresses(&std::fs::read_to_string(routes).map_err(IncusError::file(routes))?);
        let mut acl = network::rules(self.subnet, &host, self.closes_private);
        acl["config"] = json!(owner.marked(&[]));
        Ok(api.send(Method::PUT, &format!("/network-acls/{}", self.name), &acl).await?)
    }
}

/// Removes both bridges with their ACLs. No instance may use them.
pub(super) async fn remove(api: &Api, owner: &Owner) -> Result<(), IncusError> {
    for name in [owner.bridge(false), owner.bridge(true)] {
        for path in [format!("/networks/{name}"), format!("/network-acls/{name}")] {
            if ours(api, owner, &path).await?.is_some() {
                api.delete(&path).await?;
            }
        }
    }
    Ok(())
}

/// The configuration of an object, if it is there and this farm's.
async fn ours(api: &Api, owner: &Owner, path: &str) -> Result<Option<Config>, IncusError> {
    Ok(api.find::<Object>(path).await?.and_then(|object| object.config).filter(|config| owner.has(config)))
}
