//! The first request to the API server. A pod repeats it, because some networks refuse a new pod's connections until
//! they have applied its policies. A Job's next attempt would be a new pod, and fail in the same way.

use std::io;
use std::time::Duration;

use bko_runtime::http_client::causes;

const RETRIES: u32 = 15;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

pub(super) async fn send(client: &kube::Client, is_in_pod: bool) -> kube::Result<()> {
    let retries = if is_in_pod { RETRIES } else { 0 };
    repeat(retries, RETRY_INTERVAL, || client.apiserver_version()).await.map(drop)
}

async fn repeat<T, F>(retries: u32, interval: Duration, mut request: impl FnMut() -> F) -> kube::Result<T>
where
    F: Future<Output = kube::Result<T>>,
{
    for _ in 0..retries {
        match request().await {
            Err(error) if is_unreachable(&error) => {}
            answer => return answer,
        }
        tokio::time::sleep(interval).await;
    }
    request().await
}

fn is_unreachable(error: &kube::Error) -> bool {
    use io::ErrorKind::{ConnectionRefused, HostUnreachable, NetworkUnreachable, TimedOut};

    let mut kinds = causes(error).filter_map(|cause| cause.downcast_ref::<io::Error>()).map(io::Error::kind);
    kinds.any(|kind| matches!(kind, ConnectionRefused | HostUnreachable | NetworkUnreachable | TimedOut))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a request that fails twice in this way succeeds, and how often it is sent.
    async fn outcome(retries: u32, kind: io::ErrorKind) -> (bool, u32) {
        let mut sent = 0;
        let request = || {
            sent += 1;
            let error = kube::Error::Service(Box::new(io::Error::from(kind)));
            std::future::ready(if sent > 2 { Ok(()) } else { Err(error) })
        };
        let is_ok = repeat(retries, Duration::ZERO, request).await.is_ok();
        (is_ok, sent)
    }

    #[tokio::test]
    async fn only_a_failed_connection_is_repeated_and_not_for_ever() {
        assert_eq!(outcome(RETRIES, io::ErrorKind::ConnectionRefused).await, (true, 3));
        assert_eq!(outcome(1, io::ErrorKind::ConnectionRefused).await, (false, 2));
        assert_eq!(outcome(RETRIES, io::ErrorKind::InvalidData).await, (false, 1));
    }
}
