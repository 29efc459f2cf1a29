//! A real Garage on loopback. Like a new pod of the component, it has no layout.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, Result};
use serde_json::Value;

use crate::process::output;
use crate::service::{Service, http, program};

const TOKEN: &str = "canary-garage-token";

/// A running server, which ends when it is dropped.
pub struct Garage {
    admin: Service,
    s3: Service,
    _rpc: Service,
}

impl Garage {
    pub fn start() -> Result<Self> {
        let reserve = || Service::reserve(Ipv4Addr::LOCALHOST);
        let (mut admin, s3, rpc) = (reserve()?, reserve()?, reserve()?);
        let config = format!(
            "metadata_dir = {:?}\ndata_dir = {:?}\ndb_engine = \"sqlite\"\nreplication_factor = 1\n\
             rpc_bind_addr = \"{rpc}\"\nrpc_public_addr = \"{rpc}\"\nrpc_secret = \"{}\"\n\
             [s3_api]\ns3_region = \"garage\"\napi_bind_addr = \"{}\"\n[admin]\napi_bind_addr = \"{}\"\n",
            admin.folder().join("meta"),
            admin.folder().join("blocks"),
            "0".repeat(64),
            s3.address(),
            admin.address(),
            rpc = rpc.address(),
        );
        admin.write("token", TOKEN)?;
        let mut command = program("garage");
        command.arg("--config").arg(admin.write("garage.toml", &config)?).arg("server");
        // Without the threshold glibc keeps the memory in which each request's token is hashed.
        command.envs([("GARAGE_ADMIN_TOKEN", TOKEN), ("MALLOC_MMAP_THRESHOLD_", "1048576")]);
        admin.start(&command)?;
        Ok(Self { admin, s3, _rpc: rpc })
    }

    /// The URL of its S3 API.
    pub fn endpoint(&self) -> String {
        format!("http://{}", self.s3.address())
    }

    /// That of its admin API.
    pub fn admin(&self) -> String {
        format!("http://{}", self.admin.address())
    }

    pub fn token_file(&self) -> PathBuf {
        self.admin.folder().join("token")
    }

    /// What the admin API answers to a request that reads, such as `ListKeys`.
    pub async fn ask(&self, request: &str) -> Result<Value> {
        let request = http().get(format!("{}/v2/{request}", self.admin())).bearer_auth(TOKEN);
        Ok(request.send().await?.error_for_status()?.json().await?)
    }

    /// An S3 request that curl signs with the key `ID:SECRET`. Returns status and body.
    pub async fn s3(&self, key: &str, method: &str, path: &str, body: &str) -> Result<(u16, String)> {
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--show-error", "--noproxy", "*", "--path-as-is", "--write-out", "\n%{http_code}"]);
        curl.args(["--aws-sigv4", "aws:amz:garage:s3", "--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]);
        curl.args(["--user", key, "--request", method, "--data-raw", body]).arg(format!("{}/{path}", self.endpoint()));
        let printed = output(curl).await?;
        let (body, status) = printed.rsplit_once('\n').context("curl has printed no status")?;
        Ok((status.parse()?, body.to_owned()))
    }
}
