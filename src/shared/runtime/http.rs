//! Serves HTTP the same way on all our listeners. It limits connections and header size, times out
//! each phase, and lets open calls finish at shutdown.
//!
//! In: a listener, an application and its bounds. Out: responses. IO: sockets.
#![expect(clippy::disallowed_methods, reason = "connections are held to the clock")]

mod heads;
mod slots;

use std::io;
use std::net::{Ipv6Addr, SocketAddr};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use axum::http::{Request, StatusCode};
use futures::future::BoxFuture;
use hyper::body::{Frame, Incoming, SizeHint};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tower::ServiceExt;
use tracing::{debug, warn};

use super::accept::Trouble;
use super::source::Prefix;
use heads::{Heads, Share};
use slots::{Slot, Slots};

/// Evictions are logged at most once in this time.
const SPACING: Duration = Duration::from_secs(60);

/// The timeouts of a connection's phases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// The head of a request, from the connection's begin or its first byte.
    pub header: Duration,
    /// The body of a request, from the end of its head.
    pub read: Duration,
    /// The answer, from the end of the request's head.
    pub write: Duration,
    /// A connection between two requests.
    pub idle: Duration,
    /// Open calls after the shutdown began.
    pub shutdown: Duration,
}

impl Timeouts {
    /// The reference's timeouts, for routes that wait up to `route_wait`.
    pub fn new(route_wait: Duration) -> Self {
        const ANSWER: Duration = Duration::from_secs(30);
        Self {
            header: Duration::from_secs(5),
            read: Duration::from_secs(15),
            write: route_wait.saturating_add(ANSWER),
            idle: Duration::from_secs(60),
            shutdown: Duration::from_secs(5),
        }
    }

    fn of(&self, phase: Phase) -> Duration {
        match phase {
            Phase::Head => self.header,
            Phase::Answer => self.write,
            Phase::Idle => self.idle,
        }
    }
}

/// The limits of a listener. Clones share one count of connections.
#[derive(Clone, Debug)]
pub struct Bounds {
    name: &'static str,
    timeouts: Timeouts,
    slots: Arc<Slots>,
    heads: Heads,
}

impl Bounds {
    /// Connections of the routing API.
    pub const API: usize = 2048;
    /// Connections for metrics, probes, and what our own processes ask one another.
    const ADMIN: usize = 256;
    /// Connections of a sidecar, and of a control socket.
    const SMALL: usize = 128;

    /// The routing API's, for routes that wait up to `route_wait`.
    pub fn api(route_wait: Duration, connections: usize) -> Self {
        Self::new("api", Timeouts::new(route_wait), connections)
    }

    /// Those of a listener for metrics and probes.
    pub fn admin() -> Self {
        Self::new("metrics", Timeouts::new(Duration::ZERO), Self::ADMIN)
    }

    /// Those of a sidecar's read-only endpoints.
    pub fn sidecar(name: &'static str) -> Self {
        Self::new(name, Timeouts::new(Duration::ZERO), Self::SMALL)
    }

    /// The bounds of a control socket, whose calls may take very long.
    pub fn control() -> Self {
        const LONG: Duration = Duration::from_secs(30 * 24 * 3600);
        Self::new("control", Timeouts::new(LONG), Self::SMALL)
    }

    /// The timeouts of a connection's phases.
    pub fn timeouts(&self) -> Timeouts {
        self.timeouts
    }

    /// `name` appears in the log. `connections` is the limit; 0 means none.
    pub fn new(name: &'static str, timeouts: Timeouts, connections: usize) -> Self {
        Self { name, timeouts, slots: Arc::new(Slots::new(connections)), heads: Heads::ordinary() }
    }

    /// The same with heads of up to `longest` bytes instead of 16 KiB. What all connections need beyond that may be
    /// `together` bytes, and one that needs more is closed.
    #[must_use]
    pub fn with_long_heads(self, longest: usize, together: usize) -> Self {
        Self { heads: Heads::new(longest, together), ..self }
    }
}

/// What the connection knows of a request; an extension of the request.
#[derive(Clone, Copy, Debug)]
pub struct Arrival {
    /// The other end of the connection, or the client behind it.
    pub peer: SocketAddr,
    /// When the body must have been read.
    pub read_by: Instant,
}

/// Where connections come from.
pub trait Listen: Send + Sync + 'static {
    /// The type of a connection.
    type Io: AsyncRead + AsyncWrite + Unpin + Send + 'static;

    /// Waits for the next connection.
    fn accept(&self) -> impl Future<Output = io::Result<(Self::Io, SocketAddr)>> + Send;

    /// Reads what a proxy sends ahead of its client's bytes. It runs on the connection's own task,
    /// so a silent peer delays nobody.
    fn preamble(&self, io: Self::Io) -> Preamble<Self::Io> {
        Box::pin(std::future::ready(Ok((io, None))))
    }
}

/// Yields the connection, and the client that a trusted proxy has named.
pub type Preamble<Io> = BoxFuture<'static, io::Result<(Io, Option<SocketAddr>)>>;

impl Listen for TcpListener {
    type Io = TcpStream;

    async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        let (stream, peer) = Self::accept(self).await?;
        // Answers are one small segment each.
        let _ = stream.set_nodelay(true);
        Ok((stream, peer))
    }
}

/// Clients of a Unix socket are local, and count as a different source from relayed TCP clients.
impl Listen for UnixListener {
    type Io = UnixStream;

    async fn accept(&self) -> io::Result<(UnixStream, SocketAddr)> {
        let (stream, _) = Self::accept(self).await?;
        Ok((stream, (Ipv6Addr::LOCALHOST, 0).into()))
    }
}

/// Serves `app` until `shutdown`, then lets open calls end and cuts what is left.
/// With `tls` every connection begins with a handshake.
pub async fn run(
    listener: impl Listen,
    app: axum::Router,
    bounds: Bounds,
    tls: Option<TlsAcceptor>,
    shutdown: CancellationToken,
) {
    let Bounds { name, timeouts, slots, heads } = bounds;
    let connections = TaskTracker::new();
    let cut = CancellationToken::new();
    let (mut trouble, mut crowded) = (Trouble::of(name), Crowded { name, told: None, since: 0 });
    while let Some(accepted) = shutdown.run_until_cancelled(listener.accept()).await {
        let (stream, peer) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                if shutdown.run_until_cancelled(trouble.met(&error)).await == Some(true) {
                    slots.make_room();
                }
                continue;
            }
        };
        let slot = slots.take(Prefix::of(peer.ip()));
        if slot.as_ref().is_none_or(|(_, full)| *full) {
            crowded.tell();
        }
        // Without a slot the connection is closed at once: all others are being answered.
        if let Some((slot, _)) = slot {
            let connection =
                Connection { app: app.clone(), peer, timeouts, slot: Arc::new(slot), heads: heads.clone() };
            let served = connection.accepted(listener.preamble(stream), tls.clone(), shutdown.clone());
            connections.spawn(cut.clone().run_until_cancelled_owned(served));
        }
    }
    drop(listener);
    connections.close();
    if timeout(timeouts.shutdown, connections.wait()).await.is_err() {
        cut.cancel();
        connections.wait().await;
    }
}

/// Counts connections for which another was ended, or that were refused.
struct Crowded {
    name: &'static str,
    told: Option<Instant>,
    since: u64,
}

impl Crowded {
    fn tell(&mut self) {
        self.since += 1;
        if self.told.is_none_or(|when| when.elapsed() > SPACING) {
            self.told = Some(Instant::now());
            let connections = std::mem::take(&mut self.since);
            warn!(listener = self.name, connections, "all connections are taken: closing idle and slow ones");
        }
    }
}

struct Connection {
    app: axum::Router,
    peer: SocketAddr,
    timeouts: Timeouts,
    slot: Arc<Slot>,
    heads: Heads,
}

impl Connection {
    async fn accepted(
        mut self,
        preamble: Preamble<impl AsyncRead + AsyncWrite + Unpin + Send + 'static>,
        tls: Option<TlsAcceptor>,
        shutdown: CancellationToken,
    ) {
        let read = tokio::select! {
            biased;
            read = timeout(self.timeouts.header, preamble) => read.ok().and_then(Result::ok),
            () = self.slot.evicted() => None,
        };
        let Some((stream, client)) = read else { return };
        if let Some(client) = client {
            self.peer = client;
            self.slot.comes_from(Prefix::of(client.ip()));
        }
        let Some(tls) = tls else { return self.serve(stream, shutdown).await };
        let handshake = timeout(self.timeouts.header, tls.accept(stream));
        tokio::select! {
            shaken = handshake => match shaken {
                Ok(Ok(stream)) => Box::pin(self.serve(stream, shutdown)).await,
                Ok(Err(error)) => debug!(peer.addr = %self.peer, %error, "handshake failed"),
                Err(_) => debug!(peer.addr = %self.peer, "handshake timed out"),
            },
            () = self.slot.evicted() => debug!(peer.addr = %self.peer, "made way for another connection"),
        }
    }

    async fn serve(&self, stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static, shutdown: CancellationToken) {
        let phase = Pace { phase: watch::Sender::new((Phase::Head, Instant::now())), slot: Arc::clone(&self.slot) };
        let io = TokioIo::new(Watched { stream, pace: phase.clone(), head: 0, share: self.heads.share() });
        let service = service_fn(|request: Request<Incoming>| {
            phase.enter(Phase::Answer);
            let answer = self.answer(request);
            let phase = phase.clone();
            async move {
                let answer = answer.await;
                // What follows an upgrade is no request, and has the limits of its handler.
                if answer.as_ref().is_ok_and(|answer| answer.status() != StatusCode::SWITCHING_PROTOCOLS) {
                    phase.enter(Phase::Idle);
                }
                answer
            }
        });
        let mut http = http1::Builder::new();
        http.header_read_timeout(None).max_buf_size(self.heads.longest);
        let mut connection = pin!(http.serve_connection(io, service).with_upgrades());
        let mut stopping = false;
        loop {
            tokio::select! {
                ended = connection.as_mut() => {
                    if let Err(error) = ended {
                        debug!(peer.addr = %self.peer, %error, "connection ended early");
                    }
                    return;
                }
                late = expired(phase.phase.subscribe(), self.timeouts) => {
                    debug!(peer.addr = %self.peer, phase = ?late, "connection timed out");
                    return;
                }
                () = self.slot.evicted() => {
                    debug!(peer.addr = %self.peer, "made way for another connection");
                    return;
                }
                () = shutdown.cancelled(), if !stopping => {
                    stopping = true;
                    connection.as_mut().graceful_shutdown();
                }
            }
        }
    }

    fn answer(
        &self,
        request: Request<Incoming>,
    ) -> impl Future<Output = Result<axum::response::Response, std::convert::Infallible>> + use<> {
        let slot = Arc::clone(&self.slot);
        let mut request = request.map(|body| {
            if body.is_end_stream() {
                slot.asked();
                return Body::empty();
            }
            Body::new(Asking { body, slot })
        });
        request.extensions_mut().insert(Arrival { peer: self.peer, read_by: Instant::now() + self.timeouts.read });
        self.app.clone().oneshot(request)
    }
}

/// A request body. The request counts as incomplete until the body ends.
struct Asking {
    body: Incoming,
    slot: Arc<Slot>,
}

impl HttpBody for Asking {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<hyper::Result<Frame<Bytes>>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
        if frame.is_none() || self.body.is_end_stream() {
            self.slot.asked();
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        HttpBody::size_hint(&self.body)
    }
}

/// The phase of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// Reads the head of a request.
    Head,
    /// Works on an answer.
    Answer,
    /// Nothing: all that was asked is answered.
    Idle,
}

/// Where a connection is, and since when.
#[derive(Clone)]
struct Pace {
    phase: watch::Sender<(Phase, Instant)>,
    slot: Arc<Slot>,
}

impl Pace {
    fn enter(&self, next: Phase) {
        self.phase.send_replace((next, Instant::now()));
        match next {
            Phase::Head => self.slot.asks(),
            Phase::Answer => {}
            Phase::Idle => self.slot.rests(),
        }
    }
}

/// Returns the phase that took too long.
async fn expired(mut phase: watch::Receiver<(Phase, Instant)>, timeouts: Timeouts) -> Phase {
    loop {
        let (now, since) = *phase.borrow_and_update();
        tokio::select! {
            _ = phase.changed() => {}
            () = sleep_until(since + timeouts.of(now)) => return now,
        }
    }
}

/// A stream that tells when an idle connection begins a new request, and counts the bytes of its head.
struct Watched<S> {
    stream: S,
    pace: Pace,
    /// Read since the last request began.
    head: usize,
    share: Share,
}

impl<S: AsyncRead + Unpin> AsyncRead for Watched<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        // A read may bring a body along. Its bytes are known to be a head only when more is asked for in that phase.
        if self.pace.phase.borrow().0 == Phase::Head {
            let head = self.head;
            self.share.cover(head)?;
        }
        let before = buf.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(cx, buf))?;
        if buf.filled().len() > before && self.pace.phase.borrow().0 == Phase::Idle {
            self.pace.enter(Phase::Head);
            self.head = 0;
        }
        self.head = self.head.saturating_add(buf.filled().len() - before);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Watched<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, bufs)
    }
}
