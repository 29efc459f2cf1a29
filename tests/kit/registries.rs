//! Four real registries, each with its own dialect.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Command;
use std::sync::OnceLock;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bko_registry::{Client, Credentials, Settings};

use crate::gitea::Gitea;
use crate::pki::Authority;
use crate::service::{Service, finish, program};

pub const USER: &str = "tester";
pub const PASSWORD: &str = "canary-pass-7Qx";

/// Both, by bcrypt at its lowest cost.
const HTPASSWD: &str = "tester:$2b$04$DyYICpnHSl/ajeFhYT/xxeU/O7/CkF4qnyiw633dAUMzi1r53qF.y\n";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Distribution 2.8, with TLS and basic authentication.
    Distribution2,
    /// Distribution 3, open.
    Distribution3,
    /// Gitea, with bearer tokens. Anybody may read.
    Gitea,
    /// go-containerregistry with the referrers API, open and in memory.
    Referrers,
}

impl Kind {
    pub const ALL: [Self; 4] = [Self::Distribution2, Self::Distribution3, Self::Gitea, Self::Referrers];

    fn program(self) -> Command {
        program(["docker-registry", "registry", "gitea", "referrers"][self as usize])
    }
}

#[derive(Debug)]
pub struct Registry {
    kind: Kind,
    /// None: the shared Gitea.
    own: Option<Service>,
}

impl Registry {
    /// The one of this process, on loopback. Tests keep apart by their repositories.
    pub fn shared(kind: Kind) -> &'static Self {
        static SHARED: [OnceLock<Registry>; 4] = [const { OnceLock::new() }; 4];
        let start = || if kind == Kind::Gitea { Self { kind, own: None }.logged_in() } else { Self::start(kind) };
        SHARED[kind as usize].get_or_init(|| start().unwrap())
    }

    pub fn start(kind: Kind) -> anyhow::Result<Self> {
        Self::start_on(kind, Ipv4Addr::LOCALHOST)
    }

    pub fn start_on(kind: Kind, ip: Ipv4Addr) -> anyhow::Result<Self> {
        if kind == Kind::Gitea {
            return Self { kind, own: Some(Gitea::start_on(ip)?.service) }.logged_in();
        }
        let (mut service, mut command) = (Service::reserve(ip)?, kind.program());
        match kind {
            Kind::Referrers => command.arg(service.address().to_string()),
            _ => command.env("OTEL_TRACES_EXPORTER", "none").arg("serve").arg(configure(&service, kind)?),
        };
        service.start(&command)?;
        Self { kind, own: Some(service) }.logged_in()
    }

    fn logged_in(self) -> anyhow::Result<Self> {
        let auth = BASE64_STANDARD.encode(format!("{USER}:{PASSWORD}"));
        let config = serde_json::json!({"auths": {self.host(): {"auth": auth}}});
        self.service().write("docker/config.json", &config.to_string())?;
        Ok(self)
    }

    fn service(&self) -> &Service {
        self.own.as_ref().unwrap_or_else(|| &Gitea::shared().service)
    }

    pub fn host(&self) -> String {
        self.service().address().to_string()
    }

    pub fn url(&self) -> String {
        format!("{}://{}", if self.ca().is_some() { "https" } else { "http" }, self.host())
    }

    /// Where [`USER`] may push.
    pub fn prefix(&self) -> String {
        format!("{}/{USER}", self.host())
    }

    /// The authority's certificate, alone in its folder.
    pub fn ca(&self) -> Option<PathBuf> {
        (self.kind == Kind::Distribution2).then(|| self.service().folder().join("trust/ca.crt"))
    }

    /// A folder whose `config.json` has the login.
    pub fn docker_config(&self) -> PathBuf {
        self.service().folder().join("docker")
    }

    /// Login and authority for our executable, oras, cosign and skopeo.
    pub fn environment(&self) -> Vec<(&'static str, PathBuf)> {
        let folder = self.docker_config();
        let mut all = vec![("REGISTRY_AUTH_FILE", folder.join("config.json")), ("DOCKER_CONFIG", folder)];
        all.extend(self.ca().into_iter().flat_map(|ca| [("DK_REGISTRY_CA", ca.clone()), ("SSL_CERT_FILE", ca)]));
        all
    }

    pub fn client(&self) -> Client {
        let settings = match self.ca() {
            Some(ca) => Settings { authorities: std::fs::read(ca).unwrap(), ..Settings::default() },
            None => Settings { plain_http: vec![self.host()], ..Settings::default() },
        };
        Client::new(settings, Credentials::basic(&self.host(), USER, PASSWORD)).unwrap()
    }

    /// Deletes what no tag leads to. Only Distribution can.
    pub fn collect_garbage(&self) -> anyhow::Result<()> {
        let config = self.service().folder().join("config.yaml");
        finish(self.kind.program().args(["garbage-collect", "--delete-untagged"]).arg(config)).map(drop)
    }
}

fn configure(service: &Service, kind: Kind) -> anyhow::Result<PathBuf> {
    let (folder, address) = (service.folder().display(), service.address());
    let mut config = format!(
        "version: 0.1\nlog: {{level: error, accesslog: {{disabled: true}}}}\n\
         storage: {{filesystem: {{rootdirectory: {folder}/data}}, delete: {{enabled: true}}}}\nhttp:\n  addr: {address}\n"
    );
    if kind == Kind::Distribution2 {
        Authority::new(service.folder(), "ca")?.sign("tls", ("", "registry"), &[&address.ip().to_string()])?;
        service.write("trust/ca.crt", &std::fs::read_to_string(service.folder().join("ca.crt"))?)?;
        service.write("htpasswd", HTPASSWD)?;
        config += &format!(
            "  tls: {{certificate: {folder}/tls.crt, key: {folder}/tls.key}}\n\
             auth: {{htpasswd: {{realm: test, path: {folder}/htpasswd}}}}\n"
        );
    }
    service.write("config.yaml", &config)
}
