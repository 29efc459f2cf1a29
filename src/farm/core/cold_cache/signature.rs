//! Signs requests in their headers with AWS Signature Version 4. Pure.
//!
//! `bko_runtime::s3` signs only URLs for the service `s3`, and STS takes neither.

use std::collections::BTreeMap;

use bko_base::percent;
use jiff::Timestamp;
use ring::hmac;
use sha2::{Digest, Sha256};

/// Signs requests. It has no `Debug`, because it holds a secret.
pub struct Signer<'a> {
    /// The id of the access key.
    pub key_id: &'a str,
    /// The secret access key.
    pub secret: &'a str,
    /// The bucket's region.
    pub region: &'a str,
}

/// What a signature covers beside the headers.
#[derive(Clone, Copy)]
pub struct Request<'a> {
    /// `s3` or `sts`.
    pub service: &'a str,
    /// Such as `GET`.
    pub method: &'a str,
    /// Percent-encoded.
    pub path: &'a str,
    /// Percent-encoded, and sorted by name.
    pub query: &'a str,
    /// The whole body.
    pub body: &'a str,
}

impl Signer<'_> {
    /// Completes the headers of a request. Their names are in lower case and include `host`.
    pub fn sign(&self, request: Request<'_>, headers: &mut BTreeMap<&str, String>, now: Timestamp) {
        let Request { service, method, path, query, body } = request;
        let (time, payload) = (now.strftime("%Y%m%dT%H%M%SZ").to_string(), hex::encode(Sha256::digest(body)));
        headers.extend([("x-amz-date", time.clone()), ("x-amz-content-sha256", payload.clone())]);
        let names = headers.keys().copied().collect::<Vec<_>>().join(";");
        let lines: Vec<_> = headers.iter().map(|(name, value)| format!("{name}:{value}")).collect();
        let request = format!("{method}\n{path}\n{query}\n{}\n\n{names}\n{payload}", lines.join("\n"));
        let scope = format!("{}/{}/{service}/aws4_request", now.strftime("%Y%m%d"), self.region);
        let text = format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{}", hex::encode(Sha256::digest(request)));
        let mac = |key: Vec<u8>, part: &str| {
            hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), part.as_bytes()).as_ref().to_vec()
        };
        let key = scope.split('/').fold(format!("AWS4{}", self.secret).into_bytes(), mac);
        let (id, signature) = (self.key_id, hex::encode(mac(key, &text)));
        let value = format!("AWS4-HMAC-SHA256 Credential={id}/{scope}, SignedHeaders={names}, Signature={signature}");
        headers.insert("authorization", value);
    }
}

/// A query or a form, encoded as a signature needs it. The fields must be sorted by name.
pub fn form(fields: &[(&str, &str)]) -> String {
    let field = |(name, value): &(&str, &str)| format!("{name}={}", percent::encode(value));
    fields.iter().map(field).collect::<Vec<_>>().join("&")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_example_of_the_s3_api_reference_has_its_signature() {
        let signer = Signer { key_id: "id", secret: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", region: "us-east-1" };
        let mut headers = BTreeMap::from([("host", "examplebucket.s3.amazonaws.com".to_owned())]);
        let request = Request { service: "s3", method: "GET", path: "/", query: "lifecycle=", body: "" };
        signer.sign(request, &mut headers, "2013-05-24T00:00:00Z".parse().unwrap());
        let want = "Signature=fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543";
        assert!(headers["authorization"].ends_with(want), "{headers:?}");
    }
}
