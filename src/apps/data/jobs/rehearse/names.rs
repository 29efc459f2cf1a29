//! The agent's step `names`: the name server by which the processes in the rehearsal of an update find each other.
//!
//! In: each pod's host names, as one line at the control port. Out: answers to DNS queries. It forwards no query, so no
//! name leads outside. IO: TCP and UDP.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, Mutex};

use anyhow::Context as _;
use bko_apps_data_core::rehearsal_agent::{CONTROL_PORT, Names, WITNESS_PORT};
use bko_runtime::lock;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpStream, UdpSocket};

use super::serve::{accept, listen};

const DNS_PORT: u16 = 53;
/// The limits of one announcement and of all of them. Both are beyond what the settings of an app allow.
const MAX_LINE_BYTES: u64 = 4096;
const MAX_NAMES: usize = 2048;
/// The sizes and numbers of RFC 1035, and the type AAAA of RFC 3596.
const HEADER_BYTES: usize = 12;
const MAX_LABEL_BYTES: usize = 63;
const TYPE_A: u16 = 1;
const TYPE_AAAA: u16 = 28;
const NAME_ERROR: u8 = 3;

type Addresses = BTreeMap<String, IpAddr>;

/// Runs the server. Returns only if it cannot listen.
pub(super) async fn serve(order: &Names) -> anyhow::Result<()> {
    let socket = match UdpSocket::bind((Ipv6Addr::UNSPECIFIED, DNS_PORT)).await {
        Err(_) => UdpSocket::bind((Ipv4Addr::UNSPECIFIED, DNS_PORT)).await,
        bound => bound,
    };
    let socket = socket.with_context(|| format!("cannot listen on the port {DNS_PORT}"))?;
    let witness = listen(None, WITNESS_PORT).await?;
    let control = listen(None, CONTROL_PORT).await?;
    let (addresses, mut query) = (Arc::new(Mutex::new(Addresses::new())), [0; 512]);
    loop {
        tokio::select! {
            _ = accept(&witness) => {}
            stream = accept(&control) => drop(tokio::spawn(register(stream, Arc::clone(&addresses)))),
            received = socket.recv_from(&mut query) => {
                let Ok((length, client)) = received else { continue };
                let reply = answer(&query[..length], &order.namespace, &lock(&addresses));
                if let Some(reply) = reply {
                    let _ = socket.send_to(&reply, client).await;
                }
            }
        }
    }
}

/// Makes these host names lead to the calling pod, and waits until they do.
pub(super) async fn announce(server: SocketAddr, names: &[String]) -> io::Result<()> {
    let mut stream = TcpStream::connect(server).await?;
    stream.write_all(format!("{}\n", names.join(" ")).as_bytes()).await?;
    stream.read_u8().await.map(drop)
}

/// Handles a connection to the control port. A probe or an isolation check sends no names.
async fn register(mut stream: TcpStream, addresses: Arc<Mutex<Addresses>>) -> io::Result<()> {
    let (address, mut line) = (stream.peer_addr()?.ip().to_canonical(), String::new());
    BufReader::new((&mut stream).take(MAX_LINE_BYTES)).read_line(&mut line).await?;
    for name in line.split_whitespace() {
        let mut addresses = lock(&addresses);
        if addresses.len() < MAX_NAMES {
            addresses.insert(name.to_owned(), address);
        }
    }
    stream.write_u8(b'\n').await
}

/// The reply to a DNS query, or `None` for anything but a query with one question.
fn answer(query: &[u8], namespace: &str, addresses: &Addresses) -> Option<Vec<u8>> {
    let header = query.get(..HEADER_BYTES).filter(|header| header[2] < 0x08 && header[4..6] == [0, 1])?;
    let (mut labels, mut end) = (Vec::new(), HEADER_BYTES);
    loop {
        let length = Some(usize::from(*query.get(end)?)).filter(|length| *length <= MAX_LABEL_BYTES)?;
        let label = query.get(end + 1..end + 1 + length)?;
        end += 1 + length;
        if label.is_empty() {
            break;
        }
        labels.push(String::from_utf8_lossy(label).to_ascii_lowercase());
    }
    let question = query.get(HEADER_BYTES..end + 4)?;
    let wanted = u16::from_be_bytes([query[end], query[end + 1]]);
    let is_in_project = labels.get(1).is_none_or(|domain| domain == namespace);
    let found = labels.first().filter(|_| is_in_project).and_then(|host| addresses.get(host));
    let data = match (found, wanted) {
        (Some(IpAddr::V4(address)), TYPE_A) => address.octets().to_vec(),
        (Some(IpAddr::V6(address)), TYPE_AAAA) => address.octets().to_vec(),
        _ => Vec::new(),
    };
    // An authoritative reply that repeats the ID, the wish for recursion and the question.
    let (code, count) = (if found.is_some() { 0 } else { NAME_ERROR }, u8::from(!data.is_empty()));
    let mut reply = vec![header[0], header[1], 0x84 | (header[2] & 1), 0x80 | code, 0, 1, 0, count, 0, 0, 0, 0];
    reply.extend(question);
    if !data.is_empty() {
        // The question's name, type and class, and one second to live, since another attempt has another address.
        reply.extend([0xc0, 0x0c]);
        reply.extend(&query[end..end + 4]);
        reply.extend([0, 0, 0, 1, 0, u8::try_from(data.len()).ok()?]);
        reply.extend(data);
    }
    Some(reply)
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    fn query(name: &str, type_: u8) -> Vec<u8> {
        let mut query = vec![0xab, 0xcd, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
        for label in name.split('.') {
            query.push(u8::try_from(label.len()).unwrap());
            query.extend(label.bytes());
        }
        query.extend([0, 0, type_, 0, 1]);
        query
    }

    fn reply(query: &[u8]) -> Option<Vec<u8>> {
        answer(query, "app-shop", &Addresses::from([("db".to_owned(), IpAddr::from([10, 0, 0, 7]))]))
    }

    #[test]
    fn only_announced_names_of_the_project_have_an_address() {
        let asked = query("db", 1);
        let header = [0xab, 0xcd, 0x85, 0x80, 0, 1, 0, 1, 0, 0, 0, 0];
        let record = [0xc0, 0x0c, 0, 1, 0, 1, 0, 0, 0, 1, 0, 4, 10, 0, 0, 7];
        assert_eq!(reply(&asked).unwrap(), [&header[..], &asked[HEADER_BYTES..], &record[..]].concat());
        for (name, type_, code, count) in [
            ("DB.app-shop.svc.cluster.local", 1, 0, 1),
            ("db", 28, 0, 0),
            ("db.app-other", 1, NAME_ERROR, 0),
            ("mail", 1, NAME_ERROR, 0),
        ] {
            let reply = reply(&query(name, type_)).unwrap();
            assert_eq!((reply[3] & 0x0f, reply[7]), (code, count), "{name}");
        }
    }

    #[test]
    fn a_truncated_query_and_a_reply_get_no_answer() {
        let asked = query("db.app-shop", 1);
        assert!((0..asked.len()).all(|length| reply(&asked[..length]).is_none()));
        assert_eq!(reply(&reply(&asked).unwrap()), None);
    }

    #[tokio::test]
    async fn announced_names_lead_to_the_caller() {
        let (listener, addresses) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), Arc::default());
        let names = ["db".to_owned(), "mysql".to_owned()];
        let server = async { register(accept(&listener).await, Arc::clone(&addresses)).await };
        tokio::try_join!(announce(listener.local_addr().unwrap(), &names), server).unwrap();
        assert_eq!(*lock(&addresses), Addresses::from(names.map(|name| (name, IpAddr::from(Ipv4Addr::LOCALHOST)))));
    }
}
