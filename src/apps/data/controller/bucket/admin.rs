//! A client for version 2 of the admin API of Garage, the S3 server that stores the buckets.
//!
//! In: names of buckets and access keys. Out: what Garage knows of them, or a state for a bucket's status. IO: HTTP.

use bko_apps_data_core::bucket::{Key, Usage};
use bko_apps_data_core::pass::State;
use reqwest::Client;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

use super::http::{Answer, send, unexpected};

/// A bucket as Garage describes it.
#[derive(Deserialize)]
pub(super) struct Bucket {
    pub(super) id: String,
    /// The access keys that have any permission on the bucket.
    pub(super) keys: Vec<Grant>,
    pub(super) quotas: Quotas,
    #[serde(flatten)]
    pub(super) usage: Usage,
}

/// One access key's permissions on a bucket.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Grant {
    pub(super) access_key_id: String,
    pub(super) name: String,
    pub(super) permissions: Permissions,
}

/// Rights on a bucket. A request grants or revokes those that are true, and leaves the others as they are.
#[derive(Deserialize, Serialize)]
pub(super) struct Permissions {
    pub(super) read: bool,
    pub(super) write: bool,
    /// The right to configure and to delete the bucket.
    owner: bool,
}

/// The limits on a bucket's bytes and objects. `None` is sent as null, which removes a limit.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Quotas {
    pub(super) max_size: Option<i64>,
    max_objects: Option<i64>,
}

/// An access key with its name in Garage.
#[derive(Deserialize)]
pub(super) struct NamedKey {
    pub(super) name: String,
    #[serde(flatten)]
    pub(super) key: Key,
}

/// The nodes of Garage, and the version of the layout that gives them roles. Version 0 is no layout.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ClusterStatus {
    layout_version: u64,
    nodes: Vec<Node>,
}

#[derive(Deserialize)]
struct Node {
    id: String,
}

/// The JSON body of a request. Only the fields of a variant are sent. A `Layout` is a list of `Role`s.
#[derive(Serialize)]
#[serde(untagged, rename_all_fields = "camelCase")]
enum Body<'a> {
    Empty {},
    Layout { roles: Vec<Body<'a>> },
    Role { id: &'a str, zone: &'a str, capacity: u64, tags: Vec<String> },
    ApplyLayout { version: u64 },
    CreateBucket { global_alias: &'a str },
    UpdateBucket { quotas: Quotas },
    CleanupUploads { bucket_id: &'a str, older_than_secs: u64 },
    CreateKey { name: &'a str },
    ImportKey { name: &'a str, access_key_id: &'a str, secret_access_key: &'a str },
    Grant { bucket_id: &'a str, access_key_id: &'a str, permissions: Permissions },
}

/// The address of the admin API, and the token for it.
pub(super) struct Admin {
    pub(super) client: Client,
    pub(super) url: String,
    pub(super) token: String,
}

impl Admin {
    /// The bucket of this name, if it exists. A new Garage fails this request, and is then given its layout.
    pub(super) async fn bucket(&self, name: &str) -> Result<Option<Bucket>, State> {
        let query = [("globalAlias", name)];
        let mut answer = self.ask("GetBucketInfo", &query, None).await?;
        if answer.status == 500 {
            self.lay_out().await?;
            answer = self.ask("GetBucketInfo", &query, None).await?;
        }
        found("GetBucketInfo", answer)
    }

    /// Gives the one node of a new Garage a role, without which it stores nothing. An existing layout is never changed.
    async fn lay_out(&self) -> Result<(), State> {
        static LAYOUT_LOCK: Mutex<()> = Mutex::const_new(());
        let _guard = LAYOUT_LOCK.lock().await;
        let status: ClusterStatus = read("GetClusterStatus", self.ask("GetClusterStatus", &[], None).await?)?;
        let (0, Some(node)) = (status.layout_version, status.nodes.first()) else { return Ok(()) };
        // A capacity only weighs nodes against each other.
        let role = Body::Role { id: &node.id, zone: "bko", capacity: 1 << 40, tags: Vec::new() };
        self.post("UpdateClusterLayout", &[], Body::Layout { roles: vec![role] }).await?;
        self.post("ApplyClusterLayout", &[], Body::ApplyLayout { version: 1 }).await
    }

    pub(super) async fn create_bucket(&self, name: &str) -> Result<Bucket, State> {
        read("CreateBucket", self.ask("CreateBucket", &[], Some(Body::CreateBucket { global_alias: name })).await?)
    }

    pub(super) async fn set_quota(&self, bucket: &Bucket, max_bytes: Option<i64>) -> Result<(), State> {
        let quotas = Quotas { max_size: max_bytes, ..bucket.quotas };
        self.post("UpdateBucket", &[("id", &bucket.id)], Body::UpdateBucket { quotas }).await
    }

    /// Deletes a bucket that has no objects, with its incomplete uploads.
    pub(super) async fn delete_bucket(&self, bucket: &Bucket) -> Result<(), State> {
        let all_uploads = Body::CleanupUploads { bucket_id: &bucket.id, older_than_secs: 0 };
        self.post("CleanupIncompleteUploads", &[], all_uploads).await?;
        self.post("DeleteBucket", &[("id", &bucket.id)], Body::Empty {}).await
    }

    pub(super) async fn key(&self, id: &str) -> Result<Option<NamedKey>, State> {
        found("GetKeyInfo", self.ask("GetKeyInfo", &[("id", id), ("showSecretKey", "true")], None).await?)
    }

    pub(super) async fn create_key(&self, name: &str) -> Result<Key, State> {
        read("CreateKey", self.ask("CreateKey", &[], Some(Body::CreateKey { name })).await?)
    }

    /// Imports an access key, and returns whether Garage accepted it. Garage refuses an id that it has ever deleted.
    pub(super) async fn import_key(&self, name: &str, key: &Key) -> Result<bool, State> {
        let Key { access_key_id, secret_access_key } = key;
        let body = Body::ImportKey { name, access_key_id, secret_access_key };
        let answer = self.ask("ImportKey", &[], Some(body)).await?;
        if answer.status == 409 { Ok(false) } else { answer.of("ImportKey").map(|_| true) }
    }

    pub(super) async fn delete_key(&self, id: &str) -> Result<(), State> {
        self.post("DeleteKey", &[("id", id)], Body::Empty {}).await
    }

    /// Gives or takes the rights to read and write. Such a key does not own its bucket, so it cannot delete it.
    pub(super) async fn permit(&self, bucket: &Bucket, key: &str, is_allowed: bool) -> Result<(), State> {
        let permissions = Permissions { read: true, write: true, owner: false };
        let body = Body::Grant { bucket_id: &bucket.id, access_key_id: key, permissions };
        self.post(if is_allowed { "AllowBucketKey" } else { "DenyBucketKey" }, &[], body).await
    }

    /// Lets a key configure the bucket, and neither read nor write its objects. No project gets such a key.
    pub(super) async fn entrust(&self, bucket: &Bucket, key: &str) -> Result<(), State> {
        let permissions = Permissions { read: false, write: false, owner: true };
        self.post("AllowBucketKey", &[], Body::Grant { bucket_id: &bucket.id, access_key_id: key, permissions }).await
    }

    async fn post(&self, operation: &str, query: &[(&str, &str)], body: Body<'_>) -> Result<(), State> {
        self.ask(operation, query, Some(body)).await?.of(operation).map(drop)
    }

    /// Sends a POST request with `body`, or a GET request without one.
    async fn ask(&self, operation: &str, query: &[(&str, &str)], body: Option<Body<'_>>) -> Result<Answer, State> {
        let url = format!("{}/v2/{operation}", self.url);
        let request = body.map_or_else(|| self.client.get(&url), |body| self.client.post(&url).json(&body));
        send(request.query(query).bearer_auth(&self.token)).await
    }
}

/// Decodes a successful answer. The error leaves out the parser's message, which may quote a key.
fn read<T: DeserializeOwned>(operation: &str, answer: Answer) -> Result<T, State> {
    bko_base::json::from_slice(answer.of(operation)?.as_bytes())
        .map_err(|_| unexpected(operation, "a body that does not match version 2 of its API"))
}

/// Decodes an answer, or returns `None` for Garage's own 404. Any other 404 may come from another server at this
/// address, and must not be mistaken for a deleted bucket.
fn found<T: DeserializeOwned>(operation: &str, answer: Answer) -> Result<Option<T>, State> {
    if answer.status == 404 && answer.body.contains("\"NoSuch") { Ok(None) } else { read(operation, answer).map(Some) }
}
