//! A client for four calls of the Container Runtime Interface, `runtime.v1`. IO: the runtime's socket.
//!
//! The messages have only the fields that the agent reads.

use std::path::Path;

use anyhow::{Context as _, Result};
use axum::http::uri::PathAndQuery;
use hyper_util::rt::TokioIo;
use prost::Message;
use tokio::net::UnixStream;
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint, Uri};
use tonic_prost::ProstCodec;

/// The kubelet has the same limit.
const MAX_MESSAGE: usize = 16 << 20;

#[derive(Clone, PartialEq, Message)]
pub(super) struct Image {
    #[prost(string, tag = "1")]
    pub(super) id: String,
    #[prost(string, repeated, tag = "2")]
    pub(super) repo_tags: Vec<String>,
    #[prost(string, repeated, tag = "3")]
    pub(super) repo_digests: Vec<String>,
    #[prost(bool, tag = "8")]
    pub(super) pinned: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Container {
    /// The image's id or one of its digests, depending on the runtime.
    #[prost(string, tag = "5")]
    pub(super) image_ref: String,
    /// Older runtimes leave this empty.
    #[prost(string, tag = "10")]
    pub(super) image_id: String,
}

#[derive(Message)]
struct ListImagesResponse {
    #[prost(message, repeated, tag = "1")]
    images: Vec<Image>,
}

#[derive(Message)]
struct ListContainersResponse {
    #[prost(message, repeated, tag = "1")]
    containers: Vec<Container>,
}

#[derive(Message)]
struct RemoveImageRequest {
    #[prost(message, optional, tag = "1")]
    image: Option<ImageSpec>,
}

#[derive(Message)]
struct ImageSpec {
    #[prost(string, tag = "1")]
    image: String,
}

#[derive(Message)]
struct ImageFsInfoResponse {
    #[prost(message, repeated, tag = "1")]
    image_filesystems: Vec<FilesystemUsage>,
}

#[derive(Message)]
struct FilesystemUsage {
    #[prost(message, optional, tag = "3")]
    used_bytes: Option<UInt64Value>,
}

#[derive(Message)]
struct UInt64Value {
    #[prost(uint64, tag = "1")]
    value: u64,
}

/// A connection to the container runtime. The caller limits the time of its calls.
pub(super) struct Runtime(Channel);

impl Runtime {
    /// Connects at the first call.
    pub(super) fn new(socket: &Path) -> Self {
        let path = socket.to_owned();
        let connector = tower::service_fn(move |_: Uri| {
            let path = path.clone();
            async move { UnixStream::connect(path).await.map(TokioIo::new) }
        });
        // The connector ignores this address.
        Self(Endpoint::from_static("http://runtime").connect_with_connector_lazy(connector))
    }

    pub(super) async fn images(&self) -> Result<Vec<Image>> {
        let response: ListImagesResponse = self.call("/runtime.v1.ImageService/ListImages", ()).await?;
        Ok(response.images)
    }

    /// All containers, including those that have exited.
    pub(super) async fn containers(&self) -> Result<Vec<Container>> {
        let response: ListContainersResponse = self.call("/runtime.v1.RuntimeService/ListContainers", ()).await?;
        Ok(response.containers)
    }

    /// Removes an image with all its names. containerd answers once it has freed the space.
    pub(super) async fn remove_image(&self, id: &str) -> Result<()> {
        let request = RemoveImageRequest { image: Some(ImageSpec { image: id.into() }) };
        self.call("/runtime.v1.ImageService/RemoveImage", request).await
    }

    pub(super) async fn image_bytes(&self) -> Result<Option<u64>> {
        let response: ImageFsInfoResponse = self.call("/runtime.v1.ImageService/ImageFsInfo", ()).await?;
        Ok(response.image_filesystems.into_iter().find_map(|usage| usage.used_bytes).map(|bytes| bytes.value))
    }

    async fn call<Q, A>(&self, method: &'static str, request: Q) -> Result<A>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        let mut client = Grpc::new(self.0.clone()).max_decoding_message_size(MAX_MESSAGE);
        client.ready().await.context(method)?;
        let (path, codec) = (PathAndQuery::from_static(method), ProstCodec::<Q, A>::default());
        let response = client.unary(tonic::Request::new(request), path, codec).await.context(method)?;
        Ok(response.into_inner())
    }
}
