//! Temporary credentials that open only one project's folders of the bucket.
//!
//! In: the bucket, a project, and the answers of its STS. Out: the request for such credentials, and what a client is
//! told. IO: none.

use std::fmt;
use std::time::Duration;

use jiff::Timestamp;
use roxmltree::Document;
use serde::Serialize;
use serde_json::{Value, json};
use utoipa::ToSchema;

use super::signature::form;
use crate::config::S3;
use crate::key::ProjectKey;

/// The longest session that STS servers commonly allow.
const MAX_LIFETIME: Duration = Duration::from_secs(12 * 3600);
/// For how long later builds of a project get the same credentials.
const REUSE_PERIOD: Duration = Duration::from_secs(3600);

/// A key of the bucket. It has no `Debug`, because it holds a secret.
#[derive(Clone)]
pub struct BucketKey {
    /// The id of the access key.
    pub id: String,
    /// The secret access key.
    pub secret: String,
    /// Empty unless the key is temporary.
    pub session_token: String,
}

impl BucketKey {
    /// Reads the variables of the AWS SDK.
    ///
    /// # Errors
    /// Names the variable that is missing.
    pub fn from_variables(variable: impl Fn(&str) -> Option<String>) -> Result<Self, String> {
        // A Secret that was made from a file ends with a line break.
        let get = |name: &str| variable(name).map(|value| value.trim().to_owned()).filter(|value| !value.is_empty());
        let required = |name: &str| get(name).ok_or_else(|| format!("{name} is not set"));
        Ok(Self {
            id: required("AWS_ACCESS_KEY_ID")?,
            secret: required("AWS_SECRET_ACCESS_KEY")?,
            session_token: get("AWS_SESSION_TOKEN").unwrap_or_default(),
        })
    }
}

/// A project's folders in the bucket, and temporary credentials that open no others.
#[derive(Clone, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Scope {
    /// BuildKit's `manifests_prefix`.
    pub manifests_prefix: String,
    /// BuildKit's `blobs_prefix`.
    pub blobs_prefix: String,
    /// BuildKit's `access_key_id`.
    pub access_key_id: String,
    /// BuildKit's `secret_access_key`.
    pub secret_access_key: String,
    /// BuildKit's `session_token`.
    pub session_token: String,
    /// Present if the project also has a cache that was exported with a shared key. Import it without the prefixes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub import_unprefixed: bool,
}

impl fmt::Debug for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Scope").field("blobs_prefix", &self.blobs_prefix).finish_non_exhaustive()
    }
}

impl Scope {
    /// The credentials in an answer of STS, and when they expire.
    pub fn parse(answer: &str, project: &ProjectKey, import_unprefixed: bool) -> Option<(Self, Timestamp)> {
        let document = Document::parse(answer).ok()?;
        let text = |name: &str| {
            let element = document.descendants().find(|node| node.has_tag_name(name))?;
            Some(element.text()?.trim().to_owned())
        };
        let [manifests_prefix, blobs_prefix] = folders(project);
        let scope = Self {
            manifests_prefix,
            blobs_prefix,
            access_key_id: text("AccessKeyId")?,
            secret_access_key: text("SecretAccessKey")?,
            session_token: text("SessionToken")?,
            import_unprefixed,
        };
        Some((scope, text("Expiration")?.parse().ok()?))
    }

    /// Its credentials.
    pub fn key(&self) -> BucketKey {
        let (id, secret) = (self.access_key_id.clone(), self.secret_access_key.clone());
        BucketKey { id, secret, session_token: self.session_token.clone() }
    }
}

/// They lie below the two folders that the bucket's lifecycle rules expire.
fn folders(project: &ProjectKey) -> [String; 2] {
    ["manifests", "blobs"].map(|kind| format!("{kind}/projects/{project}/"))
}

/// What the names of a project's manifests begin with, if they were exported with a shared key.
pub fn unprefixed_manifests(project: &ProjectKey) -> String {
    format!("manifests/{project}")
}

/// The URL of the bucket.
pub fn bucket_url(s3: &S3) -> String {
    match s3.endpoint.trim_end_matches('/') {
        "" => format!("https://s3.{}.amazonaws.com/{}", s3.region, s3.bucket),
        endpoint => format!("{endpoint}/{}", s3.bucket),
    }
}

/// The URL and the form that ask for credentials which outlast a build of `max_build`.
pub fn request(s3: &S3, project: &ProjectKey, import_unprefixed: bool, max_build: Duration) -> (String, String) {
    let seconds = (max_build + REUSE_PERIOD).min(MAX_LIFETIME).as_secs().to_string();
    let policy = policy(s3, project, import_unprefixed).to_string();
    let endpoint = s3.endpoint.trim_end_matches('/');
    // Amazon's AssumeRole would need a role. Other servers apply it to the caller's own rights.
    let (url, action, name) = if endpoint.is_empty() || endpoint.ends_with(".amazonaws.com") {
        (format!("https://sts.{}.amazonaws.com/", s3.region), "GetFederationToken", "Name")
    } else {
        (format!("{endpoint}/"), "AssumeRole", "RoleSessionName")
    };
    let fields = [
        ("Action", action),
        ("DurationSeconds", &seconds),
        ("Policy", &policy),
        ("Version", "2011-06-15"),
        (name, "bko-cold-cache"),
    ];
    (url, form(&fields))
}

/// The session policy. The blobs of a shared key lie in one folder for all projects. They cannot be listed, so a
/// project finds only those whose digests its own manifests name.
fn policy(s3: &S3, project: &ProjectKey, import_unprefixed: bool) -> Value {
    let partition = if s3.region.starts_with("us-gov-") { "aws-us-gov" } else { "aws" };
    let bucket = format!("arn:{partition}:s3:::{}", s3.bucket);
    let allow = |actions: &[&str], patterns: &[String]| {
        let objects = Vec::from_iter(patterns.iter().map(|pattern| format!("{bucket}/{pattern}")));
        json!({"Effect": "Allow", "Action": actions, "Resource": objects})
    };
    let mut listed = Vec::from(folders(project).map(|folder| folder + "*"));
    let mut statements = vec![allow(&["s3:GetObject", "s3:PutObject", "s3:AbortMultipartUpload"], &listed)];
    if import_unprefixed {
        let manifests = ["", ".*", "-*"].map(|suffix| unprefixed_manifests(project) + suffix);
        statements.push(allow(&["s3:GetObject"], &[&manifests[..], &["blobs/sha256:*".to_owned()]].concat()));
        listed.extend(manifests);
    }
    // Without this, Amazon answers 403 instead of 404 for an object that does not exist yet.
    let condition = json!({"StringLike": {"s3:prefix": listed}});
    statements.push(json!({"Effect": "Allow", "Action": "s3:ListBucket", "Resource": bucket, "Condition": condition}));
    json!({"Version": "2012-10-17", "Statement": statements})
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::FarmConfig;

    fn s3(more: &str) -> S3 {
        format!("s3: {{bucket: b, {more}}}").parse::<FarmConfig>().unwrap().s3
    }

    #[test]
    fn only_the_own_folders_can_be_written_and_no_other_blobs_can_be_listed() {
        let of = |import_unprefixed| policy(&s3(""), &"p1".parse().unwrap(), import_unprefixed)["Statement"].clone();
        let own = json!(["arn:aws:s3:::b/manifests/projects/p1/*", "arn:aws:s3:::b/blobs/projects/p1/*"]);
        assert_eq!((&of(false)[0]["Resource"], &of(true)[0]["Resource"]), (&own, &own));
        assert!(!of(false).to_string().contains("sha256"));
        assert_eq!(of(true)[1]["Action"], json!(["s3:GetObject"]));
        let listed =
            ["manifests/projects/p1/*", "blobs/projects/p1/*", "manifests/p1", "manifests/p1.*", "manifests/p1-*"];
        assert_eq!(of(true)[2]["Condition"]["StringLike"]["s3:prefix"], json!(listed));
    }

    #[test]
    fn amazon_is_asked_for_a_federation_token_and_other_servers_for_a_session() {
        let amazon = ("https://sts.us-east-1.amazonaws.com/", "GetFederationToken");
        for (endpoint, (want, action)) in [
            ("", amazon),
            ("https://s3.us-east-1.amazonaws.com/", amazon),
            ("http://minio:9000", ("http://minio:9000/", "AssumeRole")),
        ] {
            let s3 = s3(&format!("endpoint: '{endpoint}'"));
            let (url, body) = request(&s3, &"p1".parse().unwrap(), false, Duration::from_secs(7200));
            assert_eq!(url, want);
            assert!(body.starts_with(&format!("Action={action}&DurationSeconds=10800&Policy=%7B")), "{body}");
        }
    }

    #[test]
    fn an_answer_is_read_and_its_secrets_are_not_printed() {
        let answer = "<R xmlns=\"urn:sts\"><AccessKeyId>id</AccessKeyId><SecretAccessKey>hush</SecretAccessKey>\
            <SessionToken>\n hush2 </SessionToken><Expiration>2027-01-05T21:29:45Z</Expiration></R>";
        let project = "p1".parse().unwrap();
        let (scope, expires) = Scope::parse(answer, &project, false).unwrap();
        assert_eq!((scope.session_token.as_str(), expires.to_string()), ("hush2", "2027-01-05T21:29:45Z".to_owned()));
        assert!(!format!("{scope:?}").contains("hush") && Scope::parse("<Error/>", &project, false).is_none());
    }
}
