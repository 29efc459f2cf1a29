//! What only the S3 API does to a bucket. IO: HTTP.

use bko_apps_data_core::bucket::{Key, REGION, xml};
use bko_apps_data_core::pass::State;
use bko_runtime::s3::{self, Credentials, Method, Request, Url};
use jiff::Timestamp;
use reqwest::Client;
use rusty_s3::actions::ListObjectsV2;

use super::http::{Answer, send, unexpected};

const LIFECYCLE: &[(&str, &str)] = &[("lifecycle", "")];
const CORS: &[(&str, &str)] = &[("cors", "")];

pub(super) struct S3<'a> {
    pub(super) client: &'a Client,
    pub(super) endpoint: &'a str,
    pub(super) bucket: &'a str,
    pub(super) key: &'a Key,
    pub(super) now: Timestamp,
}

impl S3<'_> {
    pub(super) async fn expire_after(&self, days: Option<i32>) -> Result<(), State> {
        let answer = self.ask(Method::Get, "", LIFECYCLE, String::new()).await?;
        let present = if answer.status == 404 { String::new() } else { answer.of("GetBucketLifecycle")? };
        let Some(wanted) = xml::lifecycle(&present, days) else { return Ok(()) };
        self.ask(Method::Put, "", LIFECYCLE, wanted).await?.of("PutBucketLifecycle").map(drop)
    }

    /// Makes these the origins of the rules for CORS. The key must own the bucket.
    pub(super) async fn allow(&self, origins: &[String]) -> Result<(), State> {
        if origins.is_empty() {
            return self.ask(Method::Delete, "", CORS, String::new()).await?.of("DeleteBucketCors").map(drop);
        }
        let answer = self.ask(Method::Get, "", CORS, String::new()).await?;
        let present = if answer.status == 404 { String::new() } else { answer.of("GetBucketCors")? };
        let Some(wanted) = xml::cors(&present, origins) else { return Ok(()) };
        self.ask(Method::Put, "", CORS, wanted).await?.of("PutBucketCors").map(drop)
    }

    /// Deletes up to 1,000 objects. Returns whether there were any.
    pub(super) async fn delete_some(&self) -> Result<bool, State> {
        let query = [("encoding-type", "url"), ("list-type", "2")];
        let page = self.ask(Method::Get, "", &query, String::new()).await?.of("ListObjectsV2")?;
        let page = ListObjectsV2::parse_response(&page).map_err(|_| unexpected("ListObjectsV2", "no list"))?;
        let (together, alone): (Vec<_>, Vec<_>) =
            page.contents.into_iter().map(|object| object.key).partition(|key| xml::can_name(key));
        if !together.is_empty() {
            self.ask(Method::Post, "", &[("delete", "")], xml::deletion(&together)).await?.of("DeleteObjects")?;
        }
        for key in &alone {
            self.ask(Method::Delete, key, &[], String::new()).await?.of("DeleteObject")?;
        }
        Ok(!together.is_empty() || !alone.is_empty())
    }

    /// `query` is sorted.
    async fn ask(&self, method: Method, object: &str, query: &[(&str, &str)], body: String) -> Result<Answer, State> {
        // With its slashes encoded too, no part of a key is taken for `..`.
        let object: String = object.bytes().map(|byte| format!("%{byte:02X}")).collect();
        let url = Url::parse(&format!("{}/{}/{object}", self.endpoint, self.bucket)).ok();
        let url = url.filter(|url| matches!(url.scheme(), "http" | "https"));
        let url =
            url.ok_or_else(|| State::failed("GarageRefused", format!("{:?} is not a valid URL", self.endpoint)))?;
        let key = Credentials::new(&self.key.access_key_id, &self.key.secret_access_key);
        let request = Request { method, url, query, headers: &[], body: body.into() };
        send(s3::Client::new(self.client.clone(), &key, REGION).sign(request, self.now)).await
    }
}
