//! A client of the API server whose answers lack the bulky fields that nobody reads.
//!
//! In: a client, and names of fields. Out: a client. IO: that of the client.
//!
//! `managedFields` are half of an object's JSON, and parse into a tree of maps that is larger than the
//! object. The API server cannot leave fields out. So they are cut from the bytes as those arrive,
//! before a page of a list is buffered or parsed.

use http_body_util::BodyExt as _;
use hyper::body::Bytes;
use kube::Client;

/// Who has set which field. A write of an object without them leaves them as they are.
pub const MANAGED_FIELDS: &str = "managedFields";

/// A client in whose answers every field with one of these names is `null`, if it was an object or an
/// array. The depth of a field does not matter. Labels and annotations are strings, and so stay.
pub fn client(inner: &Client, dropped: &'static [&'static str]) -> Client {
    let (inner, namespace) = (inner.clone(), inner.default_namespace());
    let send = move |request| {
        let (inner, mut filter) = (inner.clone(), Filter::new(dropped));
        async move {
            let answer = inner.send(request).await?;
            let pass = move |frame: hyper::body::Frame<Bytes>| frame.map_data(|data| Bytes::from(filter.pass(&data)));
            Ok::<_, kube::Error>(answer.map(|body| body.map_frame(pass)))
        }
    };
    Client::new(tower::service_fn(send), namespace)
}

/// Reads JSON documents in chunks that may end anywhere.
struct Filter {
    dropped: &'static [&'static str],
    place: Place,
    /// The last string since a comma or a bracket. If a bracket opens now, it is the name of that field.
    name: Vec<u8>,
    /// Open brackets of the value that is being dropped.
    depth: usize,
}

#[derive(Clone, Copy)]
enum Place {
    BetweenStrings,
    InString,
    AfterBackslash,
}

impl Filter {
    fn new(dropped: &'static [&'static str]) -> Self {
        Self { dropped, place: Place::BetweenStrings, name: Vec::new(), depth: 0 }
    }

    /// What is left of the next chunk.
    fn pass(&mut self, chunk: &[u8]) -> Vec<u8> {
        let (mut left, mut kept_from, mut at) = (Vec::new(), 0, 0);
        while let Some(&byte) = chunk.get(at) {
            match (self.place, byte) {
                (Place::InString, _) => at += self.string(&chunk[at..]),
                (Place::AfterBackslash, _) => self.place = Place::InString,
                (_, b'"') => {
                    self.place = Place::InString;
                    self.name.clear();
                }
                (_, b'{' | b'[') if self.depth > 0 => self.depth += 1,
                (_, b'}' | b']') if self.depth > 0 => (self.depth, kept_from) = (self.depth - 1, at + 1),
                (_, b'{' | b'[') if self.dropped.iter().any(|name| name.as_bytes() == self.name) => {
                    left.extend_from_slice(&chunk[kept_from..at]);
                    left.extend_from_slice(b"null");
                    self.name.clear();
                    self.depth = 1;
                }
                (_, b'{' | b'[' | b'}' | b']' | b',') => self.name.clear(),
                _ => {}
            }
            at += 1;
        }
        if self.depth == 0 {
            left.extend_from_slice(&chunk[kept_from..]);
        }
        left
    }

    /// Reads on in a string. Returns where its next quote or backslash is, or where the chunk ends.
    fn string(&mut self, rest: &[u8]) -> usize {
        let end = rest.iter().position(|byte| matches!(byte, b'"' | b'\\')).unwrap_or(rest.len());
        self.place = match rest.get(end) {
            Some(b'"') => Place::BetweenStrings,
            Some(_) => Place::AfterBackslash,
            None => Place::InString,
        };
        if self.depth == 0 {
            // With its backslash, a name that has an escape equals no dropped one.
            self.name.extend_from_slice(&rest[..end + usize::from(matches!(self.place, Place::AfterBackslash))]);
        }
        end
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Pod;
    use kube::Api;
    use kube::client::Body;
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::*;

    fn document() -> impl Strategy<Value = Value> {
        let text = || prop_oneof![Just("ab".to_owned()), r#"[ab"\\{}\[\],:é\n]{0,4}"#];
        prop_oneof![text().prop_map(Value::from), Just(json!(1))].prop_recursive(4, 32, 4, move |inner| {
            let fields = prop::collection::vec((text(), inner.clone()), 0..4).prop_map(Value::from_iter);
            prop_oneof![fields, prop::collection::vec(inner, 0..4).prop_map(Value::from)]
        })
    }

    fn without(value: &Value, dropped: &str) -> Value {
        let field = |(name, value): (&String, &Value)| {
            let goes = name == dropped && (value.is_object() || value.is_array());
            (name.clone(), if goes { Value::Null } else { without(value, dropped) })
        };
        match value {
            Value::Object(fields) => fields.iter().map(field).collect(),
            Value::Array(items) => items.iter().map(|item| without(item, dropped)).collect(),
            other => other.clone(),
        }
    }

    proptest! {
        #[test]
        fn only_the_named_fields_go_however_a_stream_is_cut(
            objects in prop::collection::vec(document(), 1..4),
            chunk in 1..40_usize,
            pretty: bool,
        ) {
            let line = |value: Value| if pretty { format!("{value:#}\n") } else { format!("{value}\n") };
            let events = || objects.iter().map(|object| json!({"object": object}));
            let (sent, mut filter) = (events().map(line).collect::<String>(), Filter::new(&["ab"]));
            let left: Vec<u8> = sent.as_bytes().chunks(chunk).flat_map(|chunk| filter.pass(chunk)).collect();
            let want: String = events().map(|event| line(without(&event, "ab"))).collect();
            prop_assert_eq!(String::from_utf8(left).unwrap(), want);
        }
    }

    #[tokio::test]
    async fn an_object_lacks_only_its_managed_fields_and_a_refusal_stays_one() {
        let pod =
            json!({"metadata": {"name": "p", "annotations": {MANAGED_FIELDS: "[]"}}, "status": {"phase": "Running"}});
        let mut sent = pod.clone();
        sent["metadata"][MANAGED_FIELDS] = json!([{"manager": "m", "fieldsV1": {"f:spec": {}}}]);
        let server = tower::service_fn(move |request: http::Request<Body>| {
            let missing = json!({"status": "Failure", "reason": "NotFound", "code": 404});
            let (status, body) = if request.uri().path().ends_with("/p") { (200, &sent) } else { (404, &missing) };
            std::future::ready(http::Response::builder().status(status).body(Body::from(body.to_string().into_bytes())))
        });
        let pods = Api::<Pod>::default_namespaced(client(&Client::new(server, "builds"), &[MANAGED_FIELDS]));
        assert_eq!(pods.get("p").await.unwrap(), serde_json::from_value(pod).unwrap());
        assert_eq!(pods.get_opt("q").await.unwrap(), None);
    }
}
