//! Verifies that the cluster's network enforces the policies of a fork's pod, before unreviewed code runs there.
//!
//! In: the pod's address. Out: whether its daemon is closed to this server, as the policies say. IO: TCP connections to
//! the pod, over which nothing is sent.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bko_farm_core::provisioner::ProvisionError;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

/// How much longer than the open port the closed one may take to accept a connection.
const CLOSED_TIMEOUT: Duration = Duration::from_millis(500);
const OPEN_TIMEOUT: Duration = Duration::from_secs(3);
/// Some networks apply their policies to a new pod only after some seconds.
const ATTEMPTS: u32 = 15;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

const NOT_ENFORCED: &str = "untrusted builds are refused, because the cluster's network does not enforce \
    NetworkPolicies and they could reach the whole cluster; enable enforcement (docs/operate/security.md), or accept \
    that with `bko-install cluster init --set networkPolicy.requireEnforcement=false`";

/// The policies open `open_port` of the pod to this server, and `closed_port` only to others. Both are listening.
pub(super) async fn verify(pod: Option<IpAddr>, open_port: u16, closed_port: u16) -> Result<(), ProvisionError> {
    let unknown = || ProvisionError::Unavailable {
        message: "cannot reach the daemon's pod to verify its network policies".to_owned(),
        retry_after: RETRY_INTERVAL,
    };
    let pod = pod.ok_or_else(unknown)?;
    for _ in 0..ATTEMPTS {
        // A pod that nothing reaches would look closed.
        if !connects(SocketAddr::new(pod, open_port), OPEN_TIMEOUT).await {
            return Err(unknown());
        }
        if !connects(SocketAddr::new(pod, closed_port), CLOSED_TIMEOUT).await {
            return Ok(());
        }
        sleep(RETRY_INTERVAL).await;
    }
    Err(ProvisionError::Failed { reason: NOT_ENFORCED.to_owned() })
}

async fn connects(address: SocketAddr, limit: Duration) -> bool {
    matches!(timeout(limit, TcpStream::connect(address)).await, Ok(Ok(_)))
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use tokio::net::TcpSocket;

    use super::*;

    #[tokio::test]
    async fn a_fork_is_refused_unless_only_its_open_port_accepts_connections() {
        let pod = IpAddr::from(Ipv4Addr::LOCALHOST);
        let [listening, refusing] = [(); 2].map(|()| TcpSocket::new_v4().unwrap());
        let [open, closed] = [&listening, &refusing].map(|socket| {
            socket.bind(SocketAddr::new(pod, 0)).unwrap();
            socket.local_addr().unwrap().port()
        });
        let _listener = listening.listen(128).unwrap();
        assert!(verify(Some(pod), open, closed).await.is_ok());
        assert!(matches!(verify(Some(pod), closed, closed).await, Err(ProvisionError::Unavailable { .. })));
        assert!(matches!(verify(None, open, closed).await, Err(ProvisionError::Unavailable { .. })));
        let refused = verify(Some(pod), open, open).await;
        assert!(matches!(refused, Err(ProvisionError::Failed { reason }) if reason.contains("does not enforce")));
    }
}
