//! What the harvest asks the daemon. No stream stays open at rest, because that would delay the daemon's stop.

use std::time::Duration;

use bko_farm_core::observation::Build;
use bko_farm_history_core::harvest::{Ending, Fault, Options, Provenance};
use bko_farm_history_core::report::Image;
use bollard_buildkit_proto::google::rpc::Status as RpcStatus;
use bollard_buildkit_proto::moby::buildkit::v1::{
    BuildHistoryEventType, BuildHistoryRecord, BuildHistoryRequest, Descriptor, StatusRequest, StatusResponse,
    UpdateBuildHistoryRequest,
};
use http::uri::PathAndQuery;
use jiff::Timestamp;
use prost::Message;
use tonic::{Request, Status, Streaming};
use tonic_prost::ProstCodec;

use crate::daemon::{self, AskDaemon, Daemon};

const DEADLINE: Duration = Duration::from_secs(20);

/// How often, and after which pause, the daemon is asked whether it has carried out a deletion.
const LOOKS: u8 = 40;
const PAUSE: Duration = Duration::from_millis(25);

/// How many of the builds that ended while nobody followed are read.
const BACKLOG: u8 = 200;

/// A larger error or provenance is not read, nor that of more platforms.
const BLOB: usize = 8 << 20;
const PLATFORMS: usize = 8;

/// BuildKit serves the blobs of its history by containerd's API.
const READ_BLOB: &str = "/containerd.services.content.v1.Content/Read";

#[derive(Clone, PartialEq, Message)]
struct ReadRequest {
    #[prost(string, tag = "1")]
    digest: String,
}

#[derive(Clone, PartialEq, Message)]
struct ReadResponse {
    #[prost(bytes = "vec", tag = "2")]
    data: Vec<u8>,
}

/// A build in BuildKit's history. It holds secrets.
pub(super) struct Record {
    pub(super) has_ended: bool,
    record: BuildHistoryRecord,
}

impl Record {
    pub(super) fn begin(mut self) -> (Build, Options) {
        let build = daemon::build(self.record.clone());
        (build, self.record.frontend_attrs.drain().collect())
    }
}

#[derive(Clone)]
pub(super) struct Source(Daemon);

impl Source {
    pub(super) fn new(daemon: Daemon) -> Self {
        Self(daemon)
    }

    /// The begin and the reference of the newest builds that have ended, the oldest first.
    pub(super) async fn ended(&self) -> Result<Vec<(Timestamp, String)>, AskDaemon> {
        let (request, mut all) = (BuildHistoryRequest { limit: BACKLOG.into(), ..Default::default() }, Vec::new());
        self.history(request, |Record { has_ended, record }| {
            let started = record.created_at.and_then(daemon::timestamp).filter(|_| has_ended);
            all.extend(started.map(|started| (started, record.r#ref)));
        })
        .await?;
        all.sort();
        Ok(all.split_off(all.len().saturating_sub(BACKLOG.into())))
    }

    /// None if the daemon knows no such build. Once a request has named a build in `ref`, a plain deletion only hides
    /// its record. So this is a filter, which older daemons ignore.
    pub(super) async fn record(&self, reference: &str) -> Result<Option<Record>, AskDaemon> {
        let is_plain = reference.bytes().all(|byte| byte.is_ascii_alphanumeric());
        let (filter, mut last) = (Vec::from_iter(is_plain.then(|| format!("ref=={reference}"))), None);
        self.history(BuildHistoryRequest { filter, ..Default::default() }, |told| {
            if told.record.r#ref == reference {
                last = Some(told);
            }
        })
        .await?;
        Ok(last)
    }

    /// Deletes a build's record with its log, and says whether that is gone.
    pub(super) async fn forget(&self, reference: &str) -> Result<bool, AskDaemon> {
        if self.record(reference).await?.is_some() {
            self.delete(reference).await?;
        }
        for _ in 0..LOOKS {
            if self.is_gone(reference).await? {
                // A deletion that was put off leaves its blobs on the disk.
                return self.0.collect_garbage(DEADLINE).await.map(|()| true);
            }
            tokio::time::sleep(PAUSE).await;
        }
        Ok(false)
    }

    /// BuildKit puts off the deletion of a record that a request has ever named in `ref`, as buildx does for a metadata
    /// file, until the last such request ends. It refuses new ones from then on, so one has to be open beforehand.
    async fn delete(&self, reference: &str) -> Result<(), AskDaemon> {
        let deleted = async {
            let named = BuildHistoryRequest { r#ref: reference.to_owned(), ..Default::default() };
            let mut listener = self.0.control().listen_build_history(named).await?.into_inner();
            // The first event proves that the request counts.
            listener.message().await?;
            let request = UpdateBuildHistoryRequest { r#ref: reference.to_owned(), delete: true, ..Default::default() };
            self.0.control().update_build_history(request).await?;
            drop(listener);
            Ok(())
        };
        self.0.call("UpdateBuildHistory", DEADLINE, deleted).await
    }

    /// A record whose deletion is put off is in no list, but its log is still served. Only its name gives it away.
    async fn is_gone(&self, reference: &str) -> Result<bool, AskDaemon> {
        let (named, mut is_listed) = (BuildHistoryRequest { r#ref: reference.to_owned(), ..Default::default() }, false);
        let listed = self.history(named, |_| is_listed = true).await;
        match listed {
            Ok(()) => Ok(!is_listed),
            Err(AskDaemon::Refused(.., message)) if message.contains("is deleted") => Ok(false),
            Err(error) => Err(error),
        }
    }

    async fn history(&self, request: BuildHistoryRequest, mut told: impl FnMut(Record)) -> Result<(), AskDaemon> {
        let listed = async {
            let request = BuildHistoryRequest { early_exit: true, ..request };
            let mut events = self.0.control().listen_build_history(request).await?.into_inner();
            while let Some(event) = events.message().await? {
                match (event.r#type(), event.record) {
                    (BuildHistoryEventType::Deleted, _) | (_, None) => {}
                    (kind, Some(record)) => told(Record { has_ended: kind == BuildHistoryEventType::Complete, record }),
                }
            }
            Ok(())
        };
        self.0.call("ListenBuildHistory", DEADLINE, listed).await
    }

    /// The stream of a build from its start, also of one that has ended.
    pub(super) async fn status(&self, reference: &str) -> Result<Streaming<StatusResponse>, Status> {
        Ok(self.0.control().status(StatusRequest { r#ref: reference.to_owned() }).await?.into_inner())
    }

    /// How a build has ended. What cannot be read of it is left out.
    pub(super) async fn ending(&self, Record { record, .. }: Record) -> Ending {
        let mut provenance = Provenance::default();
        let attestations = record.result.iter().chain(record.results.values()).flat_map(|result| &result.attestations);
        let attestations: Vec<_> = attestations.filter(|blob| is_provenance(blob)).take(PLATFORMS).collect();
        for blob in attestations {
            provenance.add(&self.blob(blob).await.unwrap_or_default());
        }
        // Newer daemons keep the details of an error out of its record.
        let whole = match &record.external_error {
            Some(blob) => self.blob(blob).await.and_then(|blob| RpcStatus::decode(blob.as_slice()).ok()),
            None => None,
        };
        let at = record.completed_at.or(record.created_at).and_then(daemon::timestamp).unwrap_or_default();
        Ending { at, images: images(&record), fault: whole.or(record.error).map(fault), provenance }
    }

    async fn blob(&self, blob: &Descriptor) -> Option<Vec<u8>> {
        let read = async {
            let mut client = tonic::client::Grpc::new(self.0.channel());
            client.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
            let request = Request::new(ReadRequest { digest: blob.digest.clone() });
            let codec = ProstCodec::<ReadRequest, ReadResponse>::default();
            let mut parts =
                client.server_streaming(request, PathAndQuery::from_static(READ_BLOB), codec).await?.into_inner();
            let mut content = Vec::new();
            while let Some(part) = parts.message().await? {
                content.extend(part.data);
                if content.len() > BLOB {
                    return Err(Status::out_of_range("the blob is too large"));
                }
            }
            Ok(content)
        };
        let content = self.0.call("Read", DEADLINE, read).await;
        content.inspect_err(|error| tracing::debug!(%error, "a blob of the history is left out")).ok()
    }
}

fn is_provenance(blob: &Descriptor) -> bool {
    blob.annotations.get("in-toto.io/predicate-type").is_some_and(|kind| kind.contains("slsa.dev/provenance"))
}

fn fault(status: RpcStatus) -> Fault {
    let details = status.details.into_iter().map(|detail| (detail.type_url, detail.value)).collect();
    Fault { code: status.code, message: status.message, details }
}

/// Results have the place of their exporter. Older daemons know only one.
fn images(record: &BuildHistoryRecord) -> Vec<Image> {
    let mut images = Vec::new();
    for (place, exporter) in (0..).zip(&record.exporters) {
        let blob = record.result.as_ref().and_then(|result| {
            result.results.get(&place).or(result.result_deprecated.as_ref().filter(|_| result.results.is_empty()))
        });
        let Some(blob) = blob else { continue };
        let names = exporter.attrs.get("name").map_or("", String::as_str).split(',');
        let named = |name: &str| Some(name.to_owned()).filter(|name| !name.is_empty());
        images.extend(names.map(|name| Image { name: named(name), digest: blob.digest.clone() }));
    }
    images
}
