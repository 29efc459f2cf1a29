//! The wait before an app's code, until its network policies apply and its add-ons accept a connection. IO: DNS and TCP.

use std::process::ExitCode;
use std::time::Duration;

use bko_base::error::{Problem, Reason, failed};
use bko_engine::cli::exit::finish;
use bko_engine::cli::platform::Run;
use bko_engine::cli::{Global, block_on, report};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{sleep, timeout};

/// For a network that drops what it does not allow.
const ATTEMPT: Duration = Duration::from_secs(3);
/// A server of the cluster that is silent for so long counts as closed. Its kernel would answer even under load.
const SILENCE_TIMEOUT: Duration = Duration::from_millis(500);
const PAUSE: Duration = Duration::from_millis(100);

/// Wait until each address accepts a connection, or the time is over
#[derive(Debug, clap::Args)]
pub struct AwaitArgs {
    /// Maximum time to wait for all addresses
    #[arg(long, value_name = "N")]
    seconds: u64,
    /// First wait until the network policies close this address
    #[arg(long, value_name = "HOST:PORT")]
    closed: Option<String>,
    /// Maximum time to wait for the network policies
    #[arg(long, value_name = "N", default_value_t = 30)]
    closed_seconds: u64,
    /// Fail if that address stays open, as a restore drill must
    #[arg(long, requires = "closed")]
    require_closed: bool,
    /// Addresses to connect to; one without a port is skipped
    #[arg(value_name = "HOST:PORT")]
    addresses: Vec<String>,
}

/// It succeeds either way: the run may not need the add-on, and otherwise says itself what is wrong. And a cluster
/// that enforces no policies must still run apps. Only `--require-closed` lets it fail.
impl Run for AwaitArgs {
    fn run(self, global: &Global) -> ExitCode {
        finish(block_on(async {
            if let Some(address) = &self.closed
                && timeout(Duration::from_secs(self.closed_seconds), closed(address)).await.is_err()
            {
                let text = format!(
                    "{address} is still open or cannot be resolved after {} s, so the network policies may not apply",
                    self.closed_seconds
                );
                if self.require_closed {
                    return Err(failed(format!("{text}; a restore drill starts no app that could reach production"))
                        .hint("run the drill on a cluster that enforces network policies"));
                }
                let hint = "if the cluster does not enforce network policies, set apps.policyWaitSeconds=0";
                report::message(global, &Problem::new(Reason::Unavailable, text).hint(hint).line());
            }
            if timeout(Duration::from_secs(self.seconds), accepted(&self.addresses)).await.is_err() {
                let text = format!(
                    "an add-on is still not accepting connections after {} s; starting the command anyway",
                    self.seconds
                );
                report::message(global, &text);
            }
            Ok(())
        }))
    }
}

/// Returns when the name resolves and its server is out of reach. The resolver's answer shows that the network works,
/// since some networks refuse everything until they know the pod.
async fn closed(address: &str) {
    loop {
        if let Ok(Ok(mut found)) = timeout(ATTEMPT, lookup_host(address)).await
            && let Some(server) = found.next()
            && !matches!(timeout(SILENCE_TIMEOUT, TcpStream::connect(server)).await, Ok(Ok(_)))
        {
            return;
        }
        sleep(PAUSE).await;
    }
}

async fn accepted(addresses: &[String]) {
    for (host, port) in addresses.iter().filter_map(|address| address.rsplit_once(':')) {
        let (host, Ok(port)) = (host.trim_matches(['[', ']']), port.parse::<u16>()) else { continue };
        while !matches!(timeout(ATTEMPT, TcpStream::connect((host, port))).await, Ok(Ok(_))) {
            sleep(PAUSE).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    #[tokio::test]
    async fn it_waits_while_a_closed_address_accepts_connections() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let mut wait = std::pin::pin!(closed(&address));
        for _ in 0..3 {
            tokio::select! {
                () = &mut wait => panic!("the wait ended while the address was open"),
                connection = listener.accept() => drop(connection.unwrap()),
            }
        }
        drop(listener);
        timeout(Duration::from_secs(30), wait).await.unwrap();
    }

    #[tokio::test]
    async fn a_failed_lookup_is_no_sign_of_a_policy() {
        // Without a port, the lookup fails before it asks a resolver.
        assert!(timeout(PAUSE * 3, closed("127.0.0.1")).await.is_err());
    }

    #[tokio::test]
    async fn it_waits_while_a_connection_is_refused() {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let addresses = ["$(NO_HOST):$(NO_PORT)".to_owned(), socket.local_addr().unwrap().to_string()];
        let mut wait = std::pin::pin!(accepted(&addresses));
        assert!(timeout(PAUSE * 3, &mut wait).await.is_err());
        let _listener = socket.listen(1).unwrap();
        timeout(Duration::from_secs(30), wait).await.unwrap();
    }
}
