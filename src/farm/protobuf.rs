//! A client of the API server that lists StatefulSets, Services or claims as protobuf.
//!
//! In: a client. Out: a client that answers in JSON, with the fields that the farm reads. IO: that of
//! the client.
//!
//! The API server spends most of a list on writing JSON, and much less on protobuf. Unread fields are
//! skipped by their length. Watches stay JSON, and [`Listed::cut`] leaves the same fields of their objects.
//! The envelope is that of <https://kubernetes.io/docs/reference/using-api/api-concepts/#protobuf-encoding>.

mod objects;

use futures::TryStreamExt as _;
use http::header::{ACCEPT, CONTENT_LENGTH, CONTENT_TYPE};
use http::{HeaderValue, Request, Response};
use http_body_util::BodyExt as _;
use kube::Client;
use kube::client::Body;
use prost::Message;
use serde::Serialize;
use serde_json::json;
use tokio::io::{self, AsyncRead, AsyncReadExt as _, Take};
use tokio_util::io::StreamReader;
use tower::BoxError;

const PROTOBUF: &str = "application/vnd.kubernetes.protobuf";
const EITHER: &str = "application/vnd.kubernetes.protobuf, application/json";
const MAGIC: [u8; 4] = *b"k8s\0";

/// A kind that can be listed as protobuf.
pub trait Listed: Serialize + Send + Sized + 'static {
    /// The fields that are read, as they are sent.
    type Wire: Message + Default + Into<Self>;

    /// Removes what the farm does not read. An object is then the same whether it was listed or watched.
    fn cut(&mut self);
}

/// A client for lists and watches of `K` alone. A server that answers in JSON is understood too.
pub fn client<K: Listed>(inner: &Client) -> Client {
    let (inner, namespace) = (inner.clone(), inner.default_namespace());
    Client::new(tower::service_fn(move |request| send::<K>(inner.clone(), request)), namespace)
}

async fn send<K: Listed>(inner: Client, mut request: Request<Body>) -> Result<Response<Body>, BoxError> {
    if !request.uri().query().unwrap_or_default().split('&').any(|pair| pair == "watch=true") {
        request.headers_mut().insert(ACCEPT, HeaderValue::from_static(EITHER));
    }
    let (mut head, body) = inner.send(request).await?.into_parts();
    if head.headers.get(CONTENT_TYPE).is_none_or(|kind| kind != PROTOBUF) {
        return Ok(Response::from_parts(head, body));
    }
    let sent = StreamReader::new(body.into_data_stream().map_err(io::Error::other));
    let json = if head.status.is_success() { list::<K>(sent).await? } else { refusal(sent).await? };
    head.headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    head.headers.remove(CONTENT_LENGTH);
    Ok(Response::from_parts(head, json.into()))
}

/// Converts the objects one by one. A whole page would take a megabyte, which the allocator then keeps.
async fn list<K: Listed>(sent: impl AsyncRead + Unpin) -> Result<Vec<u8>, BoxError> {
    let (mut content, mut metadata) = (open(sent).await?, None);
    let (mut json, mut comma) = (br#"{"items":["#.to_vec(), "");
    while content.limit() > 0 {
        let (tag, length) = field(&mut content).await?;
        let value = take(&mut content, length).await?;
        match tag {
            1 => metadata = Some(ListMeta::decode(&*value)?),
            2 => {
                let mut object: K = K::Wire::decode(&*value)?.into();
                object.cut();
                json.extend(std::mem::replace(&mut comma, ",").bytes());
                serde_json::to_writer(&mut json, &object)?;
            }
            _ => {}
        }
    }
    // A connection is used again only if its answer was read to the end.
    io::copy(&mut content.into_inner(), &mut io::sink()).await?;
    // Without the token for its next page, a list would seem complete.
    let ListMeta { resource_version, continue_ } = metadata.ok_or("a protobuf list has no metadata")?;
    let metadata = json!({"resourceVersion": resource_version, "continue": given(continue_)});
    json.extend(format!(r#"],"metadata":{metadata}}}"#).bytes());
    Ok(json)
}

async fn refusal(sent: impl AsyncRead + Unpin) -> Result<Vec<u8>, BoxError> {
    let content = open(sent).await?;
    let length = content.limit();
    let Status { message, reason, code } = Status::decode(&*take(content, length).await?)?;
    Ok(json!({"status": "Failure", "message": message, "reason": reason, "code": code}).to_string().into())
}

/// Returns the content of the envelope.
async fn open<R: AsyncRead + Unpin>(mut sent: R) -> Result<Take<R>, BoxError> {
    if sent.read_u32().await?.to_be_bytes() != MAGIC {
        return Err("a protobuf answer does not begin as those of Kubernetes do".into());
    }
    loop {
        match field(&mut sent).await? {
            (2, length) => return Ok(sent.take(length)),
            (_, length) => take(&mut sent, length).await?,
        };
    }
}

/// Reads the tag and length of a field. All fields of an envelope or a list have a length.
async fn field(mut sent: impl AsyncRead + Unpin) -> Result<(u64, u64), BoxError> {
    let key = varint(&mut sent).await?;
    if key & 7 != 2 {
        return Err("a field of a protobuf list has no length".into());
    }
    Ok((key >> 3, varint(sent).await?))
}

async fn varint(mut sent: impl AsyncRead + Unpin) -> Result<u64, BoxError> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let byte = sent.read_u8().await?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(number);
        }
    }
    Err("a number in a protobuf answer does not end".into())
}

async fn take(sent: impl AsyncRead + Unpin, length: u64) -> Result<Vec<u8>, BoxError> {
    // The length may be wrong, so it bounds only what is read.
    let mut value = Vec::with_capacity(usize::try_from(length.min(1 << 16))?);
    sent.take(length).read_to_end(&mut value).await?;
    if u64::try_from(value.len())? < length { Err("a protobuf answer ends early".into()) } else { Ok(value) }
}

/// Protobuf has a zero where JSON has no field.
fn given<T: Default + PartialEq>(value: T) -> Option<T> {
    (value != T::default()).then_some(value)
}

#[derive(Message)]
struct Status {
    #[prost(string, tag = "3")]
    message: String,
    #[prost(string, tag = "4")]
    reason: String,
    #[prost(int32, tag = "6")]
    code: i32,
}

#[derive(Message)]
struct ListMeta {
    #[prost(string, tag = "2")]
    resource_version: String,
    #[prost(string, tag = "3")]
    continue_: String,
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Service;
    use kube::api::ObjectList;

    use super::*;

    /// The envelope around a list of one Service, at version 7.
    const SENT: &[u8] = b"k8s\0\x12\x0c\x0a\x03\x12\x017\x12\x05\x0a\x03\x0a\x01s";

    #[tokio::test]
    async fn an_answer_that_is_cut_anywhere_is_an_error_and_not_a_short_list() {
        let whole: ObjectList<Service> = serde_json::from_slice(&list::<Service>(SENT).await.unwrap()).unwrap();
        assert_eq!(json!(whole.metadata), json!({"resourceVersion": "7"}));
        assert_eq!(json!(whole.items), json!([{"apiVersion": "v1", "kind": "Service", "metadata": {"name": "s"}}]));
        for length in 0..SENT.len() {
            assert!(list::<Service>(&SENT[..length]).await.is_err(), "{length} bytes");
        }
    }

    #[tokio::test]
    async fn an_annotation_that_is_not_utf_8_fails_no_list() {
        let sent = b"k8s\0\x12\x0e\x0a\x00\x12\x0a\x0a\x08\x62\x06\x0a\x01k\x12\x01\xff";
        let whole: ObjectList<Service> = serde_json::from_slice(&list::<Service>(&sent[..]).await.unwrap()).unwrap();
        assert_eq!(whole.items.len(), 1);
    }

    #[tokio::test]
    async fn what_is_no_list_is_an_error() {
        for (sent, error) in [
            (&b"{\"items\":[]}"[..], "does not begin"),
            (b"k8s\0\x12\x00", "no metadata"),
            (b"k8s\0\x10\x00", "no length"),
            (b"k8s\0\x0a\xff\xff\xff\xff\xff\xff\xff\xff\x7f", "ends early"),
            (b"k8s\0\x0a\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff", "does not end"),
        ] {
            let said = list::<Service>(sent).await.unwrap_err().to_string();
            assert!(said.contains(error), "{said}");
        }
    }
}
