//! Garage's admin API, version 2. IO: HTTP.

use bko_apps_addons_core::bucket::{Key, Usage};
use bko_apps_addons_core::pass::State;
use reqwest::Client;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::Mutex;

use super::http::{Answer, send, unexpected};

#[derive(Deserialize)]
pub(super) struct Bucket {
    pub(super) id: String,
    /// Those that may do anything with it.
    pub(super) keys: Vec<Grant>,
    pub(super) quotas: Quotas,
    #[serde(flatten)]
    pub(super) usage: Usage,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Grant {
    pub(super) access_key_id: String,
    pub(super) name: String,
    pub(super) permissions: Permissions,
}

#[derive(Deserialize)]
pub(super) struct Permissions {
    pub(super) read: bool,
    pub(super) write: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Quotas {
    pub(super) max_size: Option<i64>,
    max_objects: Option<i64>,
}

#[derive(Deserialize)]
pub(super) struct NamedKey {
    pub(super) name: String,
    #[serde(flatten)]
    pub(super) key: Key,
}

pub(super) struct Admin {
    pub(super) client: Client,
    pub(super) url: String,
    pub(super) token: String,
}

impl Admin {
    pub(super) async fn bucket(&self, name: &str) -> Result<Option<Bucket>, State> {
        let query = [("globalAlias", name)];
        let mut answer = self.ask("GetBucketInfo", &query, None).await?;
        if answer.status == 500 {
            self.lay_out().await?;
            answer = self.ask("GetBucketInfo", &query, None).await?;
        }
        found("GetBucketInfo", answer)
    }

    /// A new server stores nothing until its one node has a role. A layout that exists is never changed.
    async fn lay_out(&self) -> Result<(), State> {
        static TURN: Mutex<()> = Mutex::const_new(());
        let _turn = TURN.lock().await;
        let status: Value = read("GetClusterStatus", self.ask("GetClusterStatus", &[], None).await?)?;
        if status["layoutVersion"] != 0 {
            return Ok(());
        }
        // A capacity only weighs nodes against each other.
        let role = json!({"id": status["nodes"][0]["id"], "zone": "bko", "capacity": 1_u64 << 40, "tags": []});
        self.post("UpdateClusterLayout", &[], json!({"roles": [role]})).await?;
        self.post("ApplyClusterLayout", &[], json!({"version": 1})).await
    }

    pub(super) async fn create_bucket(&self, name: &str) -> Result<Bucket, State> {
        read("CreateBucket", self.ask("CreateBucket", &[], Some(json!({"globalAlias": name}))).await?)
    }

    pub(super) async fn set_quota(&self, bucket: &Bucket, max_bytes: Option<i64>) -> Result<(), State> {
        let quotas = json!({"maxSize": max_bytes, "maxObjects": bucket.quotas.max_objects});
        self.post("UpdateBucket", &[("id", &bucket.id)], json!({"quotas": quotas})).await
    }

    /// It must have no objects.
    pub(super) async fn delete_bucket(&self, bucket: &Bucket) -> Result<(), State> {
        self.post("CleanupIncompleteUploads", &[], json!({"bucketId": bucket.id, "olderThanSecs": 0})).await?;
        self.post("DeleteBucket", &[("id", &bucket.id)], json!({})).await
    }

    pub(super) async fn key(&self, id: &str) -> Result<Option<NamedKey>, State> {
        found("GetKeyInfo", self.ask("GetKeyInfo", &[("id", id), ("showSecretKey", "true")], None).await?)
    }

    pub(super) async fn create_key(&self, name: &str) -> Result<Key, State> {
        read("CreateKey", self.ask("CreateKey", &[], Some(json!({"name": name}))).await?)
    }

    /// Returns whether Garage took it. It takes no id that it has ever deleted.
    pub(super) async fn import_key(&self, name: &str, key: &Key) -> Result<bool, State> {
        let mut body = json!(key);
        body["name"] = name.into();
        let answer = self.ask("ImportKey", &[], Some(body)).await?;
        if answer.status == 409 { Ok(false) } else { answer.of("ImportKey").map(|_| true) }
    }

    pub(super) async fn delete_key(&self, id: &str) -> Result<(), State> {
        self.post("DeleteKey", &[("id", id)], json!({})).await
    }

    /// Gives or takes the rights to read and write. Such a key does not own its bucket, so it cannot delete it.
    pub(super) async fn permit(&self, bucket: &Bucket, key: &str, is_allowed: bool) -> Result<(), State> {
        let body = json!({"bucketId": bucket.id, "accessKeyId": key, "permissions": {"read": true, "write": true}});
        self.post(if is_allowed { "AllowBucketKey" } else { "DenyBucketKey" }, &[], body).await
    }

    /// Lets a key configure the bucket, and neither read nor write its objects. No project gets such a key.
    pub(super) async fn entrust(&self, bucket: &Bucket, key: &str) -> Result<(), State> {
        let body = json!({"bucketId": bucket.id, "accessKeyId": key, "permissions": {"owner": true}});
        self.post("AllowBucketKey", &[], body).await
    }

    async fn post(&self, operation: &str, query: &[(&str, &str)], body: Value) -> Result<(), State> {
        self.ask(operation, query, Some(body)).await?.of(operation).map(drop)
    }

    async fn ask(&self, operation: &str, query: &[(&str, &str)], body: Option<Value>) -> Result<Answer, State> {
        let url = format!("{}/v2/{operation}", self.url);
        let request = body.map_or_else(|| self.client.get(&url), |body| self.client.post(&url).json(&body));
        send(request.query(query).bearer_auth(&self.token)).await
    }
}

/// Without the parser's words, which may quote a key.
fn read<T: DeserializeOwned>(operation: &str, answer: Answer) -> Result<T, State> {
    serde_json::from_str(&answer.of(operation)?)
        .map_err(|_| unexpected(operation, "a body that version 2 does not give"))
}

/// A bare 404 may be that of something else at this address, and must not pass for a bucket that is gone.
fn found<T: DeserializeOwned>(operation: &str, answer: Answer) -> Result<Option<T>, State> {
    if answer.status == 404 && answer.body.contains("\"NoSuch") { Ok(None) } else { read(operation, answer).map(Some) }
}
