//! A real Gitea without its front end: API, Git over HTTP, and a registry with bearer tokens.

use std::net::Ipv4Addr;
use std::sync::LazyLock;

use anyhow::Context as _;
use serde_json::Value;

pub use crate::registries::{PASSWORD, USER};
use crate::service::{Service, finish, http, program};
use crate::tools;

/// Its administrator is [`USER`].
#[derive(Debug)]
pub struct Gitea {
    pub(crate) service: Service,
    token: String,
}

impl Gitea {
    /// The one of this process, on loopback.
    pub fn shared() -> &'static Self {
        static SHARED: LazyLock<Gitea> = LazyLock::new(|| Gitea::start_on(Ipv4Addr::LOCALHOST).unwrap());
        &SHARED
    }

    pub fn start_on(ip: Ipv4Addr) -> anyhow::Result<Self> {
        let mut service = Service::reserve(ip)?;
        let (config, folder) = (service.write("app.ini", &config(&service)?)?, service.folder().to_owned());
        let gitea = || {
            let mut command = program("gitea");
            command.env("HOME", &folder).env("GITEA_I_AM_BEING_UNSAFE_RUNNING_AS_ROOT", "true").env("GOGC", "400");
            command.arg("--work-path").arg(&folder).arg("--config").arg(&config);
            command
        };
        service.start(gitea().arg("web"))?;
        let user = format!("--username={USER} --password={PASSWORD} --email={USER}@example.com");
        let create = format!("admin user create {user} --admin --must-change-password=false --access-token");
        let said = finish(gitea().args(create.split(' ')))?;
        let token = said.lines().find(|line| line.starts_with("Access token")).and_then(|line| line.rsplit(' ').next());
        Ok(Self { service, token: token.with_context(|| said.clone())?.to_owned() })
    }

    pub fn host(&self) -> String {
        self.service.address().to_string()
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.host())
    }

    /// The administrator's token, with all scopes.
    pub fn token(&self) -> &str {
        &self.token
    }

    /// Calls a path below `/api/v1` as the administrator. A null body is none.
    pub async fn api(&self, method: &str, path: &str, body: Value) -> anyhow::Result<(u16, Value)> {
        let url = format!("{}/api/v1/{}", self.url(), path.trim_start_matches('/'));
        let request = http().request(method.parse()?, url).basic_auth(USER, Some(PASSWORD));
        let response = if body.is_null() { request } else { request.json(&body) }.send().await?;
        let (status, text) = (response.status().as_u16(), response.text().await?);
        Ok((status, serde_json::from_str(&text).unwrap_or(Value::String(text))))
    }
}

fn config(service: &Service) -> anyhow::Result<String> {
    let (address, assets) = (service.address(), tools::cache()?.join("bin/gitea-assets"));
    let (ip, port, assets) = (address.ip(), address.port(), assets.display());
    Ok(format!(
        "I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true\n\
         [server]\nHTTP_ADDR = {ip}\nHTTP_PORT = {port}\nROOT_URL = http://{address}/\n\
         LOCAL_ROOT_URL = http://{address}/\nSTATIC_ROOT_PATH = {assets}\nDISABLE_SSH = true\n\
         [database]\nDB_TYPE = sqlite3\nSQLITE_JOURNAL_MODE = WAL\nSQLITE_TIMEOUT = 120000\n\
         [security]\nINSTALL_LOCK = true\nPASSWORD_HASH_ALGO = pbkdf2$2$50\n\
         [oauth2]\nJWT_SIGNING_ALGORITHM = HS256\n\
         [i18n]\nLANGS = en-US\nNAMES = English\n\
         [indexer]\nISSUE_INDEXER_TYPE = db\n\
         [queue]\nTYPE = channel\n\
         [actions]\nENABLED = false\n\
         [cron.update_checker]\nENABLED = false\n\
         [log]\nLEVEL = Warn\n"
    ))
}
