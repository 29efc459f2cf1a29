//! The key for a bucket's lifecycle rules. Pure.
//!
//! Our own requests are signed by `bko_runtime::s3`. [`Signer::sign`] serves programs that were written against a release.

use std::collections::BTreeMap;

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

impl Signer<'_> {
    /// Completes the headers of `METHOD PATH?lifecycle`. Their names are in lower case and include `host`; the path
    /// needs no escaping.
    pub fn sign(&self, method: &str, path: &str, headers: &mut BTreeMap<&str, String>, body: &[u8], now: Timestamp) {
        let (time, payload) = (now.strftime("%Y%m%dT%H%M%SZ").to_string(), hex::encode(Sha256::digest(body)));
        headers.extend([("x-amz-date", time.clone()), ("x-amz-content-sha256", payload.clone())]);
        let names = headers.keys().copied().collect::<Vec<_>>().join(";");
        let lines: Vec<_> = headers.iter().map(|(name, value)| format!("{name}:{value}")).collect();
        let request = format!("{method}\n{path}\nlifecycle=\n{}\n\n{names}\n{payload}", lines.join("\n"));
        let scope = format!("{}/{}/s3/aws4_request", now.strftime("%Y%m%d"), self.region);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_example_of_the_s3_api_reference_has_its_signature() {
        let signer = Signer { key_id: "id", secret: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", region: "us-east-1" };
        let mut headers = BTreeMap::from([("host", "examplebucket.s3.amazonaws.com".to_owned())]);
        signer.sign("GET", "/", &mut headers, b"", "2013-05-24T00:00:00Z".parse().unwrap());
        let want = "Signature=fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543";
        assert!(headers["authorization"].ends_with(want), "{headers:?}");
    }
}
