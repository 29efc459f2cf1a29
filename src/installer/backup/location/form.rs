//! The dashboard's test of a bucket. The console cannot change the installation, so it answers with the command that
//! does. IO: the bucket.

use bko_backup::{Addressing, Credentials, Place, S3Settings};
use bko_base::error::{Failure, Problem, Reason, usage};
use bko_base::network::Networks;
use bko_base::shell::quote;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Candidate, checked_url, given};
use crate::key::SECRET;

/// The longest text of any field, in bytes.
const LONGEST: usize = 512;

/// A bucket to test. Nothing of it is stored.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
#[schemars(rename = "BackupLocationTest")]
pub struct BucketForm {
    /// The location, as `s3://BUCKET/PREFIX`.
    #[schemars(length(max = LONGEST))]
    url: String,
    /// The `https://` URL of the S3 server, which must have a public address; Amazon's by default.
    #[schemars(length(max = LONGEST))]
    endpoint: Option<String>,
    /// The bucket's region; `us-east-1` by default.
    #[schemars(length(max = LONGEST))]
    region: Option<String>,
    /// The ID of a key that can list, read, write and delete there.
    #[schemars(length(max = LONGEST))]
    access_key_id: String,
    /// The secret of that key.
    #[schemars(length(max = LONGEST))]
    secret_access_key: String,
}

/// A bucket that has passed the test, and how to move to it.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "TestedBackupLocation")]
pub struct TestedBucket {
    /// The location.
    url: String,
    /// The Bash command that moves the backups there. It asks for the key's secret.
    command: String,
    /// For an installation that is applied from an export: the Bash command that only stores the key.
    key_command: String,
    /// The values to add to that export, each as `NAME=VALUE`.
    values: Vec<String>,
}

impl BucketForm {
    /// Tests the bucket for the installation with this ID. It connects to no private address, and to none in `closed`.
    ///
    /// # Errors
    /// When a field is not valid, or the test fails.
    pub async fn test(&self, installation: Option<&str>, closed: Networks) -> Result<TestedBucket, Problem> {
        let candidate = self.candidate(closed).map_err(as_problem)?;
        candidate.test(installation).await.map_err(as_problem)?;
        Ok(self.instructions(&candidate))
    }

    fn candidate(&self, closed: Networks) -> Result<Candidate, Failure> {
        let (endpoint, region) = (given(self.endpoint.as_deref()), given(self.region.as_deref()));
        let (id, secret) = (self.access_key_id.trim(), self.secret_access_key.trim());
        let fields = [
            ("url", Some(self.url.trim())),
            ("endpoint", endpoint),
            ("region", region),
            ("accessKeyId", Some(id)),
            ("secretAccessKey", Some(secret)),
        ];
        let is_word = |text: &str| (1..=LONGEST).contains(&text.len()) && text.bytes().all(|c| c.is_ascii_graphic());
        if let Some((name, _)) = fields.into_iter().find(|(_, text)| !text.is_none_or(is_word)) {
            return Err(usage(format!("{name}: expected 1 to {LONGEST} ASCII characters without spaces")));
        }
        let url = checked_url(&self.url).ok().filter(|url| url.starts_with("s3://"));
        let url = url.ok_or_else(|| usage("url: expected the form s3://BUCKET/PREFIX"))?;
        let settings = S3Settings {
            endpoint: endpoint.map(str::to_owned),
            region: region.map(str::to_owned),
            ca_bundle: Vec::new(),
            addressing: Addressing::Auto,
            credentials: Credentials::new(id, secret),
        };
        Ok(Candidate { root: Place::public_s3(&url, settings.clone(), closed)?, url, s3: Some(settings) })
    }

    fn instructions(&self, candidate: &Candidate) -> TestedBucket {
        let flags = [("endpoint", &self.endpoint), ("region", &self.region)];
        let flags = flags.map(|(name, value)| Some(format!(" --s3-{name}={}", quote(given(value.as_deref())?))));
        let flags = String::from_iter(flags.into_iter().flatten());
        // The secret is typed, so it is neither in the page nor in the shell's history.
        let with_key = |verb: &str| {
            format!(
                "(read -rsp 'Secret access key: ' secret && echo && AWS_ACCESS_KEY_ID={} \
                 AWS_SECRET_ACCESS_KEY=\"$secret\" bko-install cluster {verb})",
                quote(self.access_key_id.trim())
            )
        };
        TestedBucket {
            url: candidate.url.clone(),
            command: with_key(&format!("backup-location {}{flags}", quote(&candidate.url))),
            key_command: with_key("backup-key"),
            values: candidate.values(SECRET),
        }
    }
}

/// Whatever fails, the cause is in the form. The errors of an S3 server have their hint in their text.
fn as_problem(failure: Failure) -> Problem {
    let line = failure.into_problem().line();
    let mut parts = line.split("; hint: ");
    let problem = Problem::new(Reason::Invalid, parts.next().unwrap_or_default());
    Problem { hint: parts.next().map(str::to_owned), ..problem }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// These tests only build a client, and send nothing.
    fn form(changes: Value) -> BucketForm {
        let mut fields = json!({
            "url": "s3://acme/prod/", "endpoint": "https://s3.example/", "accessKeyId": " ID ", "secretAccessKey": "hush",
        });
        bko_base::json::merge(&mut fields, changes);
        bko_base::json::from_value(&fields).unwrap()
    }

    #[test]
    fn the_command_has_the_forms_fields_as_words_and_not_the_secret() {
        let form = form(json!({"region": "eu-1", "accessKeyId": "$(id)"}));
        let tested = form.instructions(&form.candidate(Networks::default()).unwrap());
        let (url, endpoint) = (quote("s3://acme/prod"), quote("https://s3.example/"));
        let end = format!("cluster backup-location {url} --s3-endpoint={endpoint} --s3-region=eu-1)");
        assert!(tested.command.contains("AWS_ACCESS_KEY_ID='$(id)' ") && tested.command.ends_with(&end), "{tested:?}");
        assert_eq!(tested.values[..2], ["backup.url=s3://acme/prod", "backup.endpoint=https://s3.example"]);
        assert!(!format!("{tested:?}").contains("hush"));
    }

    #[test]
    fn a_form_names_only_a_bucket_behind_tls() {
        for (changes, error) in [
            (json!({"url": "/etc"}), "url: expected the form s3://BUCKET/PREFIX"),
            (json!({"accessKeyId": "a\nb"}), "accessKeyId: expected 1 to 512 ASCII characters without spaces"),
            (json!({"endpoint": "http://s3.example"}), "the S3 endpoint does not begin with https://"),
        ] {
            let problem = as_problem(form(changes).candidate(Networks::default()).err().unwrap());
            assert_eq!((problem.reason, problem.error.as_str()), (Reason::Invalid, error));
        }
    }
}
