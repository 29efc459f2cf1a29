//! One bucket in Garage, and its keys. Each step can be cut and repeated. IO: Garage, and the file of its token.
//!
//! A key has the name of its bucket. Only such keys are used or deleted, whatever a project writes into its Secret.

use bko_apps_core::api::ObjectBucketSpec;
use bko_apps_core::config::Garage;
use bko_apps_data_core::bucket::Key;
use bko_apps_data_core::pass::State;
use jiff::Timestamp;

use super::admin::{Admin, Bucket, Grant};
use super::http;
use super::s3::S3;

/// Pages of objects that one pass deletes, so that other buckets get their turn.
const PAGES: usize = 10;

pub(super) struct Store {
    admin: Admin,
    endpoint: String,
    name: String,
    now: Timestamp,
}

impl Store {
    #[expect(clippy::disallowed_methods, reason = "shell: the token is a file, which may change")]
    pub(super) fn open(garage: &Garage, name: String, now: Timestamp) -> Result<Self, State> {
        let token = std::fs::read_to_string(&garage.token_file).map_err(|error| {
            let cure = "`bko-install cluster init` restores it";
            State::failed("NoToken", format!("the controller cannot read Garage's token ({error}): {cure}"))
        })?;
        let admin = Admin { client: http::client()?, url: garage.admin.clone(), token: token.trim().into() };
        Ok(Self { admin, endpoint: garage.endpoint.clone(), name, now })
    }

    pub(super) fn endpoint(&self) -> &str {
        &self.endpoint
    }

    pub(super) async fn find(&self) -> Result<Option<Bucket>, State> {
        self.admin.bucket(&self.name).await
    }

    pub(super) async fn create(&self) -> Result<Bucket, State> {
        self.admin.create_bucket(&self.name).await
    }

    /// Returns the one key that opens the bucket from now on.
    pub(super) async fn grant(&self, bucket: &Bucket, of_secret: Option<Key>) -> Result<Key, State> {
        let key = self.choose(bucket, of_secret).await?;
        let (same, others): (Vec<_>, Vec<_>) =
            self.own(bucket).into_iter().partition(|it| it.access_key_id == key.access_key_id);
        if !same.iter().any(|grant| grant.permissions.read && grant.permissions.write) {
            self.admin.permit(bucket, &key.access_key_id, true).await?;
        }
        for other in others {
            self.admin.delete_key(&other.access_key_id).await?;
        }
        Ok(key)
    }

    /// Whether a key was made for this bucket, if Garage has its id.
    pub(super) async fn knows(&self, key: &Key) -> Result<Option<bool>, State> {
        Ok(self.admin.key(&key.access_key_id).await?.map(|known| known.name == self.name && known.key == *key))
    }

    /// Running apps have the key of the Secret, or the one that it had. So a new one comes last.
    async fn choose(&self, bucket: &Bucket, of_secret: Option<Key>) -> Result<Key, State> {
        if let Some(key) = of_secret {
            let is_usable = match self.knows(&key).await? {
                Some(is_own) => is_own,
                None => self.admin.import_key(&self.name, &key).await?,
            };
            if is_usable {
                return Ok(key);
            }
        }
        for grant in self.own(bucket) {
            if let Some(known) = self.admin.key(&grant.access_key_id).await? {
                return Ok(known.key);
            }
        }
        self.admin.create_key(&self.name).await
    }

    /// Sets quota and retention. The second is done with the key, which proves that it works.
    pub(super) async fn limit(&self, bucket: &Bucket, key: &Key, spec: &ObjectBucketSpec) -> Result<(), State> {
        if bucket.quotas.max_size != spec.max_bytes {
            self.admin.set_quota(bucket, spec.max_bytes).await?;
        }
        self.s3(key).expire_after(spec.retention_days).await
    }

    /// Lets pages of these origins read its answers.
    ///
    /// Only an owner may say so, and the project's key is none. So a bucket has a second key exactly while it has
    /// such rules. That stays in Garage, and its name keeps [`Self::grant`] from ever choosing it.
    pub(super) async fn allow(&self, bucket: &Bucket, origins: &[String]) -> Result<(), State> {
        let name = format!("{} cors", self.name);
        let known = match bucket.keys.iter().find(|grant| grant.name == name) {
            Some(grant) => self.admin.key(&grant.access_key_id).await?,
            None => None,
        };
        let key = match known {
            Some(known) => known.key,
            None if origins.is_empty() => return Ok(()),
            None => {
                let key = self.admin.create_key(&name).await?;
                self.admin.entrust(bucket, &key.access_key_id).await?;
                key
            }
        };
        self.s3(&key).allow(origins).await?;
        if origins.is_empty() { self.admin.delete_key(&key.access_key_id).await } else { Ok(()) }
    }

    /// Keeps the objects, and lets no key at them until the next [`Self::grant`].
    pub(super) async fn close(&self) -> Result<(), State> {
        let Some(bucket) = self.find().await? else { return Ok(()) };
        self.allow(&bucket, &[]).await?;
        for grant in self.own(&bucket) {
            self.admin.permit(&bucket, &grant.access_key_id, false).await?;
        }
        Ok(())
    }

    /// Deletes the keys, so that nobody writes any more, then objects, then the bucket. Returns whether it is gone.
    pub(super) async fn remove(&self) -> Result<bool, State> {
        let Some(bucket) = self.find().await? else { return Ok(true) };
        self.allow(&bucket, &[]).await?;
        for grant in self.own(&bucket) {
            self.admin.delete_key(&grant.access_key_id).await?;
        }
        let key = self.admin.create_key(&self.name).await?;
        self.admin.permit(&bucket, &key.access_key_id, true).await?;
        for _ in 0..PAGES {
            if !self.s3(&key).delete_some().await? {
                self.admin.delete_key(&key.access_key_id).await?;
                return self.admin.delete_bucket(&bucket).await.map(|()| true);
            }
        }
        Ok(false)
    }

    fn own<'a>(&self, bucket: &'a Bucket) -> Vec<&'a Grant> {
        bucket.keys.iter().filter(|grant| grant.name == self.name).collect()
    }

    fn s3<'a>(&'a self, key: &'a Key) -> S3<'a> {
        S3 { client: &self.admin.client, endpoint: &self.endpoint, bucket: &self.name, key, now: self.now }
    }
}
