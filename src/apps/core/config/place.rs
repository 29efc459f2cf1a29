//! The installation's place for backups, as the Jobs that write and read it need it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// A prefix in an S3 bucket, or a folder of the server.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Place {
    /// `s3://BUCKET/PREFIX` or a folder's path; empty if there is no place.
    pub url: String,
    /// The server; empty for Amazon's.
    pub endpoint: String,
    /// The bucket's region.
    pub region: String,
    /// The Secret with its key, in the namespace of backups.
    pub secret: String,
    /// Authorities of the server in PEM, beside the public ones.
    pub ca_bundle: String,
    /// The operator's public keys of age.
    pub recipients: Vec<String>,
    /// Whether there are none, so that backups are encrypted to the key that the installation has made itself.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub own_key: bool,
    /// The variables that lead to it through a proxy.
    pub proxy: BTreeMap<String, String>,
    /// The Secrets with which pods of that namespace pull.
    pub pull_secrets: Vec<String>,
    /// Where the bucket's name stands in a URL: `auto`, `path` or `virtual`.
    pub addressing: String,
    /// The S3 provider as rclone names it. If it is `auto` or empty, the endpoint decides.
    pub provider: String,
    /// For how long a Job repeats a request that the server does not answer.
    pub patience_seconds: u32,
    /// The claim by which pods of that namespace mount the folder. `endpoint` and `secret` then lead to a server that
    /// only reads it.
    pub claim: String,
    /// Whether the write-ahead log of builtin databases is backed up.
    pub log: bool,
    /// Whether volumes, buckets and persistent Redis are backed up.
    pub volumes: bool,
    /// The image with restic.
    pub restic_image: String,
    /// The image with rclone.
    pub rclone_image: String,
    /// Whether the cluster's archive holds the images of live releases.
    pub images: bool,
    /// Where the outcome of that archive is noted: the operator's namespace.
    pub archive_namespace: String,
}
