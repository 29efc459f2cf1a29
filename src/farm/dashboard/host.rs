//! The page of a farm that runs on one host, where there is no installation to show.

use bko_api::need::PLATFORM_VIEWER;
use bko_api::{Call, Endpoint, Folder, Operation, Outcome};
use include_dir::include_dir;
use jiff::Timestamp;
use schemars::JsonSchema;
use serde::Serialize;

use crate::backend::State;

/// The page `/cluster`. Only `up` serves it, as a section of its own.
pub static PAGES: Folder = ("src/farm/dashboard/host/pages", include_dir!("$CARGO_MANIFEST_DIR/host/pages"));

/// The machine, and how the farm uses it.
#[derive(Clone, Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ThisHost {
    /// The release of `bko-install`.
    pub version: String,
    /// When `up` began.
    #[schemars(with = "String")]
    pub started: Timestamp,
    /// What the daemons run.
    pub buildkit: String,
    /// How caches are kept.
    pub storage: String,
    /// The state folder.
    pub state: String,
    /// Bytes in use on its file system, if that is known.
    pub disk_bytes_used: Option<u64>,
    /// Bytes of that file system in all.
    pub disk_bytes_total: Option<u64>,
    /// Where clients reach the routing API.
    pub api: String,
    /// The port that builds connect to.
    pub gateway_port: u16,
    /// The domain of the daemons' names, if they have names.
    pub domain: Option<String>,
    /// The certificates that builds depend on.
    pub certificates: Vec<HostCertificate>,
}

/// A certificate in the state folder.
#[derive(Clone, Debug, Serialize, JsonSchema)]
#[schemars(rename = "FarmHostCertificate")]
pub struct HostCertificate {
    /// Whose it is, such as `authority` or `client`.
    pub name: String,
    /// When it ends.
    #[schemars(with = "String")]
    pub expires: Timestamp,
}

const GET_FARM_HOST: Operation<(), (), ThisHost> =
    Operation::get("/api/farm/host", "getFarmHost", PLATFORM_VIEWER).summary("Shows the host that the farm runs on.");

/// The operations that only `up` serves.
pub fn endpoints() -> Vec<Endpoint> {
    vec![GET_FARM_HOST.serve(show)]
}

async fn show(call: Call) -> Outcome<ThisHost> {
    call.state::<State>()?.0.host().await
}
