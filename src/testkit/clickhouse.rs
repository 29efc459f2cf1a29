//! A real ClickHouse server inside the sandbox, with its HTTP and HTTPS interfaces.

use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use crate::ADDRESS;
use crate::pki::Authority;
use crate::process::{Process, answers};

/// A running server on [`ADDRESS`].
pub struct ClickHouse {
    pub http_port: u16,
    pub https_port: u16,
    /// The authority of its certificate, as PEM.
    pub ca: String,
    server: Process,
}

impl ClickHouse {
    /// Starts one whose user `default` has this password.
    pub async fn start(password: &str) -> anyhow::Result<Self> {
        static NEXT: AtomicU16 = AtomicU16::new(18_123);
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
               <profiles><default/></profiles><quotas><default/></quotas>
               <users><default>
                 <password_sha256_hex>{hash}</password_sha256_hex>
                 <networks><ip>::/0</ip></networks><profile>default</profile><quota>default</quota>
               </default></users>
             </yandex>"
        );
        std::fs::write(format!("{folder}/config.xml"), config)?;
        let mut command = Command::new("clickhouse-server");
        command.current_dir(&folder).arg(format!("--config-file={folder}/config.xml"));
        let server = Process::spawn("clickhouse", command)?;
        let ping = format!("http://{ADDRESS}:{http_port}/ping");
        server.wait_until(Duration::from_secs(180), async move || answers(&ping).await).await?;
        Ok(Self { http_port, https_port, ca: std::fs::read_to_string(format!("{folder}/ca.crt"))?, server })
    }
}

impl Drop for ClickHouse {
    fn drop(&mut self) {
        let _ = self.server.kill();
    }
}
