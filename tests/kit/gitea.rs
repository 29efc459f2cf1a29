//! A real Gitea without its front end: API, Git over HTTP, and a registry with bearer tokens.

use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::LazyLock;

use anyhow::Context as _;
use serde_json::Value;

use crate::pki::Authority;
pub use crate::registries::{PASSWORD, USER};
use crate::service::{Service, finish, http, program};
use crate::{https, tools};

/// Its administrator is [`USER`].
#[derive(Debug)]
pub struct Gitea {
    pub(crate) service: Service,
    token: String,
    /// The authority of its certificate in PEM, if it speaks TLS.
    pub(crate) ca: Option<String>,
}

impl Gitea {
    /// The one of this process, on loopback.
    pub fn shared() -> &'static Self {
        static SHARED: LazyLock<Gitea> = LazyLock::new(|| Gitea::start_on(Ipv4Addr::LOCALHOST).unwrap());
        &SHARED
    }

    pub fn start_on(ip: Ipv4Addr) -> anyhow::Result<Self> {
        Self::start_in(Service::reserve(ip)?, None, None)
    }

    /// One whose webhooks may call this host, and believe the authorities in this file.
    pub fn start_calling(ip: Ipv4Addr, host: &str, roots: &Path) -> anyhow::Result<Self> {
        Self::start_in(Service::reserve(ip)?, None, Some((host, roots)))
    }

    /// One with TLS, whose ID tokens a key of RSA signs.
    pub(crate) fn start_provider(ip: Ipv4Addr) -> anyhow::Result<Self> {
        let service = Service::reserve(ip)?;
        Authority::new(service.folder(), "ca")?.sign("tls", ("", "gitea"), &[&ip.to_string()])?;
        // Its own would have 4,096 bits, which take seconds to find.
        let key = ["genpkey", "-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048"];
        service.write("jwt.key", &finish(program("openssl").args(key))?)?;
        let ca = std::fs::read_to_string(service.folder().join("ca.crt"))?;
        Self::start_in(service, Some(ca), None)
    }

    fn start_in(mut service: Service, ca: Option<String>, calls: Option<(&str, &Path)>) -> anyhow::Result<Self> {
        let webhooks = calls.map(|(host, _)| format!("[webhook]\nALLOWED_HOST_LIST = {host}\n")).unwrap_or_default();
        let config = service.write("app.ini", &(config(&service, ca.is_some())? + &webhooks))?;
        let folder = service.folder().to_owned();
        let gitea = || {
            let mut command = program("gitea");
            command.env("HOME", &folder).env("GITEA_I_AM_BEING_UNSAFE_RUNNING_AS_ROOT", "true").env("GOGC", "400");
            command.arg("--work-path").arg(&folder).arg("--config").arg(&config);
            command
        };
        service.start(gitea().arg("web").envs(calls.map(|(_, roots)| ("SSL_CERT_FILE", roots))))?;
        let user = format!("--username={USER} --password={PASSWORD} --email={USER}@example.com");
        let create = format!("admin user create {user} --admin --must-change-password=false --access-token");
        let said = finish(gitea().args(create.split(' ')))?;
        let token = said.lines().find(|line| line.starts_with("Access token")).and_then(|line| line.rsplit(' ').next());
        Ok(Self { service, token: token.with_context(|| said.clone())?.to_owned(), ca })
    }

    pub fn host(&self) -> String {
        self.service.address().to_string()
    }

    pub fn url(&self) -> String {
        format!("{}://{}", if self.ca.is_some() { "https" } else { "http" }, self.host())
    }

    /// What it has printed.
    pub fn log(&self) -> String {
        self.service.log()
    }

    /// The administrator's token, with all scopes.
    pub fn token(&self) -> &str {
        &self.token
    }

    /// Calls a path below `/api/v1` as the administrator. A null body is none.
    pub async fn api(&self, method: &str, path: &str, body: Value) -> anyhow::Result<(u16, Value)> {
        let url = format!("{}/api/v1/{}", self.url(), path.trim_start_matches('/'));
        let client = match &self.ca {
            Some(ca) => https::client(ca, self.service.address())?.build()?,
            None => http(),
        };
        let request = client.request(method.parse()?, url).basic_auth(USER, Some(PASSWORD));
        let response = if body.is_null() { request } else { request.json(&body) }.send().await?;
        let (status, text) = (response.status().as_u16(), response.text().await?);
        Ok((status, serde_json::from_str(&text).unwrap_or(Value::String(text))))
    }
}

fn config(service: &Service, is_provider: bool) -> anyhow::Result<String> {
    let (address, assets) = (service.address(), tools::cache()?.join("bin/gitea-assets"));
    let (ip, port, assets) = (address.ip(), address.port(), assets.display());
    let folder = service.folder().display();
    let (scheme, algorithm) = if is_provider { ("https", "RS256") } else { ("http", "HS256") };
    Ok(format!(
        "I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true\n\
         [server]\nHTTP_ADDR = {ip}\nHTTP_PORT = {port}\nROOT_URL = {scheme}://{address}/\n\
         PROTOCOL = {scheme}\nCERT_FILE = {folder}/tls.crt\nKEY_FILE = {folder}/tls.key\n\
         LOCAL_ROOT_URL = {scheme}://{address}/\nSTATIC_ROOT_PATH = {assets}\nDISABLE_SSH = true\n\
         [database]\nDB_TYPE = sqlite3\nSQLITE_JOURNAL_MODE = WAL\nSQLITE_TIMEOUT = 120000\n\
         [security]\nINSTALL_LOCK = true\nPASSWORD_HASH_ALGO = pbkdf2$2$50\n\
         [oauth2]\nJWT_SIGNING_ALGORITHM = {algorithm}\nJWT_SIGNING_PRIVATE_KEY_FILE = {folder}/jwt.key\n\
         [i18n]\nLANGS = en-US\nNAMES = English\n\
         [indexer]\nISSUE_INDEXER_TYPE = db\n\
         [queue]\nTYPE = channel\n\
         [actions]\nENABLED = false\n\
         [cron.update_checker]\nENABLED = false\n\
         [log]\nLEVEL = Warn\n"
    ))
}
