//! Signed requests to an S3 server. IO: none; the caller sends them, with its own limits and repetitions.

use std::time::SystemTime;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use hyper::body::Bytes;
use jiff::Timestamp;
use reqwest::RequestBuilder;
pub use reqwest::Url;
pub use rusty_s3::{Credentials, Method};

use crate::http_client;

/// How long a signature lasts. A controller dates all requests of a pass by its beginning.
const VALID_SECONDS: u64 = 3600;

/// One key in one region.
pub struct Client {
    http: reqwest::Client,
    credentials: Credentials,
    region: String,
}

/// What is asked of a bucket or an object.
pub struct Request<'a> {
    /// Its method.
    pub method: Method,
    /// An `http` or `https` URL, whose path is encoded.
    pub url: Url,
    /// Sorted by name.
    pub query: &'a [(&'a str, &'a str)],
    /// With names in lower case. They are signed.
    pub headers: &'a [(&'a str, &'a str)],
    /// Sent with `PUT` and `POST` only.
    pub body: Bytes,
}

impl Client {
    /// `http` decides on trust, proxies and timeouts.
    pub fn new(http: reqwest::Client, key: &Credentials, region: &str) -> Self {
        // A Secret that was made from a file ends with a line break.
        let credentials =
            Credentials::new_with_token(key.key().trim(), key.secret().trim(), key.token().unwrap_or("").trim());
        Self { http, credentials, region: region.to_owned() }
    }

    /// The signature is in the URL's query, so tell of a failure by [`cause`] only.
    pub fn sign(&self, Request { method, url, query, headers, body }: Request<'_>, now: Timestamp) -> RequestBuilder {
        // Lifecycle rules, and a bucket with Object Lock, take nothing without it.
        let md5 = (method == Method::Put).then(|| BASE64_STANDARD.encode(md5::compute(&body).0));
        let mut headers = Vec::from_iter(headers.iter().copied().chain(md5.as_deref().map(|md5| ("content-md5", md5))));
        headers.sort_unstable();
        let url = rusty_s3::signing::sign(
            // The signer has another version of `jiff`.
            &SystemTime::from(now).try_into().unwrap_or_default(),
            method,
            url,
            self.credentials.key(),
            self.credentials.secret(),
            self.credentials.token(),
            &self.region,
            VALID_SECONDS,
            query.iter().copied(),
            headers.iter().copied(),
        );
        let mut builder = self.http.request(method.to_str().parse().unwrap_or_default(), url);
        if matches!(method, Method::Put | Method::Post) {
            builder = builder.header(http::header::CONTENT_LENGTH, body.len()).body(body);
        }
        headers.into_iter().fold(builder, |builder, (name, value)| builder.header(name, value))
    }
}

/// Why a request has failed, without its URL, whose query opens the bucket.
pub fn cause(error: reqwest::Error) -> String {
    http_client::causes(&error.without_url()).last().map(ToString::to_string).unwrap_or_default()
}
