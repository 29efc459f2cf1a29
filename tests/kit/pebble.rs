//! Pebble, an ACME authority for tests, and its DNS server. Both run on any address of this machine or of a sandbox,
//! and end when they are dropped.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use anyhow::Result;
use serde_json::{Value, json};

use crate::pki::Authority;
use crate::service::{Service, http, program};
use crate::{eventually, https};

/// A DNS server that knows only what it is told, and asks no other. It follows one CNAME, and has no wildcards. A name
/// that it does not know gets an empty answer.
pub struct Dns {
    management: Service,
    /// Only its port is used, for UDP and TCP.
    queries: Service,
}

impl Dns {
    pub fn start(ip: IpAddr) -> Result<Self> {
        let (mut management, queries) = (Service::reserve(ip)?, Service::reserve(ip)?);
        let mut server = program("pebble-challtestsrv");
        server.args([format!("-management={}", management.address()), format!("-dns01={}", queries.address())]);
        server.args(["-http01=", "-https01=", "-tlsalpn01=", "-defaultIPv4=", "-defaultIPv6="]);
        management.start(&server)?;
        Ok(Self { management, queries })
    }

    /// Where it answers queries.
    pub fn address(&self) -> SocketAddr {
        self.queries.address()
    }

    /// Gives a name this A record, in place of any other.
    pub async fn set_address(&self, name: &str, address: &str) -> Result<()> {
        self.tell("clear-a", json!({"host": name})).await?;
        self.tell("add-a", json!({"host": name, "addresses": [address]})).await
    }

    /// Answers so for every name that has no such record, as a wildcard would. An empty address ends that.
    pub async fn set_default_address(&self, address: &str) -> Result<()> {
        let verb = if address.contains(':') { "set-default-ipv6" } else { "set-default-ipv4" };
        self.tell(verb, json!({"ip": address})).await
    }

    /// Gives a name a CNAME record.
    pub async fn set_alias(&self, name: &str, target: &str) -> Result<()> {
        self.tell("set-cname", json!({"host": name, "target": target})).await
    }

    /// Adds a TXT record to a name.
    pub async fn add_text(&self, name: &str, text: &str) -> Result<()> {
        self.tell("set-txt", json!({"host": format!("{name}."), "value": text})).await
    }

    async fn tell(&self, verb: &str, body: Value) -> Result<()> {
        http()
            .post(format!("http://{}/{verb}", self.management.address()))
            .json(&body)
            .send()
            .await?
            .error_for_status()?;
        Ok(())
    }
}

/// An authority that validates by HTTP-01. It reuses one valid authorization in a hundred, and refuses one good nonce
/// in twenty.
pub struct Pebble {
    directory: Service,
    _management: Service,
    /// The authority of the directory's own certificate, in PEM.
    pub ca_bundle: String,
    /// The root of the certificates that it issues, in PEM.
    pub root: String,
}

impl Pebble {
    /// It finds a host by `dns`, asks it at `http_port`, and issues certificates that last for `lifetime`.
    pub async fn start(ip: IpAddr, dns: &Dns, http_port: u16, lifetime: Duration) -> Result<Self> {
        let (mut directory, management) = (Service::reserve(ip)?, Service::reserve(ip)?);
        let folder = directory.folder();
        Authority::new(folder, "ca")?.sign("directory", ("", "pebble"), &[&ip.to_string()])?;
        let ca_bundle = std::fs::read_to_string(folder.join("ca.crt"))?;
        let settings = json!({
            "listenAddress": directory.address(), "managementListenAddress": management.address(),
            "certificate": folder.join("directory.crt"), "privateKey": folder.join("directory.key"),
            "httpPort": http_port, "certificateValidityPeriod": lifetime.as_secs(),
        });
        let mut server = program("pebble");
        server.arg("-config").arg(directory.write("pebble.json", &json!({"pebble": settings}).to_string())?);
        server.arg(format!("-dnsserver={}", dns.address()));
        server.env("PEBBLE_VA_NOSLEEP", "1").env("PEBBLE_AUTHZREUSE", "0");
        directory.start(&server)?;
        let client = https::client(&ca_bundle, management.address())?.build()?;
        let url = format!("https://{}/roots/0", management.address());
        let root = async || Ok(client.get(&url).send().await?.error_for_status()?.text().await?);
        let root = eventually("Pebble tells its root", root).await?;
        Ok(Self { directory, _management: management, ca_bundle, root })
    }

    /// The URL of its directory.
    pub fn directory(&self) -> String {
        format!("https://{}/dir", self.directory.address())
    }

    /// How many authorizations it has made. An order that reuses one makes none.
    pub fn authorizations(&self) -> usize {
        self.log().matches(" authorizations in the db").count()
    }

    /// The hosts that it has tried to validate, once for each authorization.
    pub fn validated(&self) -> Vec<String> {
        let log = self.log();
        let tasks = log.lines().filter(|line| line.contains("Pulled a task"));
        tasks.filter_map(|line| Some(line.split_once("Value:\"")?.1.split_once('"')?.0.to_owned())).collect()
    }

    /// What it has printed.
    pub fn log(&self) -> String {
        self.directory.log()
    }
}
