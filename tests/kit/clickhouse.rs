//! A real ClickHouse server inside the sandbox, with its HTTP and HTTPS interfaces.

use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicU16, Ordering};

use crate::pki::Authority;
use crate::process::{Process, answers};
use crate::{ADDRESS, DEADLINE};

static NEXT: AtomicU16 = AtomicU16::new(18_123);

/// A running server on [`ADDRESS`].
pub struct ClickHouse {
    pub http_port: u16,
    pub https_port: u16,
    /// The authority of its certificate, as PEM.
    pub ca: String,
    password: String,
    server: Process,
}

impl ClickHouse {
    /// Starts one whose user `default` has this password.
    pub async fn start(password: &str) -> anyhow::Result<Self> {
        Self::start_with(password, "").await
    }

    /// The same, with more XML in its configuration.
    pub async fn start_with(password: &str, more: &str) -> anyhow::Result<Self> {
        let http_port = NEXT.fetch_add(2, Ordering::Relaxed);
        let (https_port, folder) = (http_port + 1, format!("/run/clickhouse-{http_port}"));
        Authority::new(Path::new(&folder), "ca")?.sign("server", ("", "clickhouse"), &[ADDRESS])?;
        // The server would expand a `${` in a plain password.
        let hash = hex::encode(ring::digest::digest(&ring::digest::SHA256, password.as_bytes()));
        let config = format!(
            "<yandex>
               <logger><console>1</console><level>warning</level></logger>
               <listen_host>{ADDRESS}</listen_host>
               <http_port>{http_port}</http_port><https_port>{https_port}</https_port>
               <openSSL><server>
                 <certificateFile>{folder}/server.crt</certificateFile>
                 <privateKeyFile>{folder}/server.key</privateKeyFile>
                 <verificationMode>none</verificationMode>
               </server></openSSL>
               <path>{folder}/</path><mark_cache_size>1048576</mark_cache_size><timezone>UTC</timezone>
               <profiles><default/><reader><readonly>2</readonly></reader></profiles><quotas><default/></quotas>
               <users><default>
                 <password_sha256_hex>{hash}</password_sha256_hex>
                 <networks><ip>::/0</ip></networks><profile>default</profile><quota>default</quota>
               </default><reader>
                 <password/><networks><ip>::/0</ip></networks><profile>reader</profile><quota>default</quota>
               </reader></users>
               {more}
             </yandex>"
        );
        std::fs::write(format!("{folder}/config.xml"), config)?;
        let mut command = Command::new("clickhouse-server");
        command.current_dir(&folder).arg(format!("--config-file={folder}/config.xml"));
        let server = Process::spawn("clickhouse", command)?;
        let ping = format!("http://{ADDRESS}:{http_port}/ping");
        server.wait_until(DEADLINE, async move || answers(&ping).await).await?;
        let ca = std::fs::read_to_string(format!("{folder}/ca.crt"))?;
        Ok(Self { http_port, https_port, ca, password: password.to_owned(), server })
    }

    /// Starts today's engine behind `tests/tools/chdb_front.py`. It has no HTTPS and no users.
    pub async fn start_current(tools: &crate::tools::Tools, more: &str) -> anyhow::Result<Self> {
        let http_port = NEXT.fetch_add(2, Ordering::Relaxed);
        let folder = format!("/run/clickhouse-{http_port}");
        std::fs::create_dir(&folder)?;
        std::fs::write(format!("{folder}/config.xml"), format!("<clickhouse>{more}</clickhouse>"))?;
        let mut command = Command::new("/usr/bin/python3");
        command.current_dir(&folder).env("PYTHONPATH", tools.file("chdb"));
        command.args(["-Bc", include_str!("../tools/chdb_front.py"), ADDRESS, &http_port.to_string(), &folder]);
        let server = Process::spawn("chdb", command)?;
        let started = Self { http_port, https_port: 0, ca: String::new(), password: String::new(), server };
        started.ready().await.map(|()| started)
    }

    /// Runs a statement, and returns its rows, trimmed.
    pub async fn sql(&self, statement: &str) -> anyhow::Result<String> {
        self.sql_in("default", statement).await
    }

    /// The same, in a database.
    pub async fn sql_in(&self, database: &str, statement: &str) -> anyhow::Result<String> {
        let request = crate::service::http().post(format!("http://{ADDRESS}:{}/?database={database}", self.http_port));
        let response = request.basic_auth("default", Some(&self.password)).body(statement.to_owned()).send().await?;
        let (status, text) = (response.status(), response.text().await?);
        anyhow::ensure!(status.is_success(), "{statement}: {text}");
        Ok(text.trim().to_owned())
    }

    /// Ends it by SIGKILL.
    pub fn kill(&self) -> anyhow::Result<()> {
        self.server.kill()
    }

    /// Starts it after [`kill`](Self::kill).
    pub async fn start_again(&self) -> anyhow::Result<()> {
        self.server.start_again()?;
        self.ready().await
    }

    async fn ready(&self) -> anyhow::Result<()> {
        let ping = format!("http://{ADDRESS}:{}/ping", self.http_port);
        self.server.wait_until(DEADLINE, async move || answers(&ping).await).await
    }
}

impl Drop for ClickHouse {
    fn drop(&mut self) {
        let _ = self.server.kill();
    }
}
