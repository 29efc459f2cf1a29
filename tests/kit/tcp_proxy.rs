//! A TCP proxy that stops one request at a chosen moment. The test then cuts the connection, or lets it go on.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;

use crate::ADDRESS;
use crate::task::Task;

/// Where a request stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    BeforeSend,
    /// The server has the bytes before the trap's text.
    Midway,
    AfterSend,
    /// The server has begun to answer.
    BeforeReply,
}

/// A stopped request. Dropping it cuts the connection.
pub struct Held(pub(crate) oneshot::Sender<()>);

impl Held {
    pub fn resume(self) {
        let _ = self.0.send(());
    }
}

struct Trap {
    text: String,
    skip: usize,
    moment: Moment,
    sprung: oneshot::Sender<Held>,
}

#[derive(Default)]
struct Shared {
    trap: Mutex<Option<Trap>>,
    connections: AtomicUsize,
}

/// Listens on [`ADDRESS`].
pub struct TcpProxy {
    pub port: u16,
    shared: Arc<Shared>,
    _task: Task,
}

impl TcpProxy {
    /// Passes connections to these ports of [`ADDRESS`] in turn.
    pub async fn start(ports: &[u16]) -> anyhow::Result<Self> {
        let (listener, shared) = (TcpListener::bind((ADDRESS, 0)).await?, Arc::<Shared>::default());
        let (port, ports, state) = (listener.local_addr()?.port(), ports.to_vec(), shared.clone());
        let task = Task::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let port = ports[state.connections.fetch_add(1, Ordering::Relaxed) % ports.len()];
                tokio::spawn(relay(client, port, state.clone()));
            }
        });
        Ok(Self { port, shared, _task: task })
    }

    /// Stops the request that holds `text`, after `skip` such requests have passed.
    pub fn trap(&self, text: &str, skip: usize, moment: Moment) -> oneshot::Receiver<Held> {
        let (sprung, held) = oneshot::channel();
        *self.shared.trap.lock().unwrap() = Some(Trap { text: text.to_owned(), skip, moment, sprung });
        held
    }

    /// How many it has accepted.
    pub fn connections(&self) -> usize {
        self.shared.connections.load(Ordering::Relaxed)
    }
}

impl Shared {
    /// The trap that these bytes spring, and how many of them pass first.
    fn spring(&self, bytes: &[u8]) -> Option<(Trap, usize)> {
        let mut slot = self.trap.lock().unwrap();
        let trap = slot.as_mut()?;
        let at = bytes.windows(trap.text.len()).position(|window| window == trap.text.as_bytes())?;
        if trap.skip > 0 {
            trap.skip -= 1;
            return None;
        }
        let passing = match trap.moment {
            Moment::BeforeSend => 0,
            Moment::Midway => at,
            Moment::AfterSend | Moment::BeforeReply => bytes.len(),
        };
        Some((slot.take()?, passing))
    }
}

async fn relay(mut client: TcpStream, port: u16, shared: Arc<Shared>) -> anyhow::Result<()> {
    let mut server = TcpStream::connect((ADDRESS, port)).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (mut up, mut down) = (vec![0; 1 << 16], vec![0; 1 << 16]);
    loop {
        let mut request = tokio::select! {
            count = client.read(&mut up) => &up[..count?],
            count = server.read(&mut down) => match count? {
                0 => return Ok(()),
                count => {
                    client.write_all(&down[..count]).await?;
                    continue;
                }
            },
        };
        if request.is_empty() {
            return Ok(());
        }
        if let Some((trap, passing)) = shared.spring(request) {
            server.write_all(&request[..passing]).await?;
            request = &request[passing..];
            if trap.moment == Moment::BeforeReply {
                server.peek(&mut down).await?;
            }
            let (resume, resumed) = oneshot::channel();
            let _ = trap.sprung.send(Held(resume));
            resumed.await?;
        }
        server.write_all(request).await?;
    }
}
