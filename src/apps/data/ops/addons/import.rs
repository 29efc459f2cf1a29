//! Loads a dump into a database, as it is read. The database gets either all of it or none of it. Shell.

mod mysql;
mod protocol;
mod script;
mod session;

use std::io::{self, BufRead as _, BufReader, Cursor, Read};
use std::time::Duration;

use bko_apps_core::bindings::AddonKind;
use bko_apps_data_core::mariadb::START;
use bytes::Bytes;
use flate2::read::MultiGzDecoder;
use futures::stream::{self, BoxStream, StreamExt as _};
use kube::api::AttachParams;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::{Notify, mpsc};
use tokio_util::sync::CancellationToken;

use self::mysql::Translator;
use self::protocol::{Answer, COMMITTED, FAILED};
use self::script::Script;
use super::server::Server;
use crate::ops::context::{Context, Failure, Outcome, failed, usage};
use crate::ops::event::Event;
use crate::processes::ops::exec::Channels;

/// The hint for an import whose end is not known.
pub(crate) const ALL_OR_NOTHING: &str =
    "the database has either all of the dump or none of it; check which, and try again if needed";
/// The script that runs another one, and prints a line at intervals while it does.
pub const HEARTBEAT: &str = include_str!("import/heartbeat.sh");
const LOAD: &str = include_str!("import/import.sh");
/// The script that loads a dump into MariaDB.
pub const LOAD_MARIADB: &str = include_str!("import/mariadb.sh");
const CHUNK: usize = 64 << 10;
/// Bytes between two reports of progress.
const STRIDE: u64 = 64 << 20;
/// How long the pod's last words may take, once the import has ended.
const GRACE: Duration = Duration::from_secs(5);
/// How long the pod may be silent. It prints a line each second, whatever the import waits for.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(40);

type Input = Box<dyn Read + Send>;
type Chunks = BoxStream<'static, Outcome<Bytes>>;

/// A dump whose format is known.
pub struct Dump {
    input: Input,
    is_archive: bool,
    /// Whether it is of MySQL or MariaDB.
    is_mysql: bool,
}

/// An import that is committed.
pub struct Imported {
    /// The bytes that were sent.
    pub bytes: u64,
    /// What may make the database answer differently from the dump's source. Each was also reported as an event.
    pub warnings: Vec<String>,
}

/// The first bytes, and all of the input again.
fn peek(mut input: Input) -> io::Result<(Vec<u8>, Input)> {
    let mut start = Vec::new();
    input.by_ref().take(512).read_to_end(&mut start)?;
    Ok((start.clone(), Box::new(Read::chain(Cursor::new(start), input))))
}

/// The first bytes and all of the input, without gzip.
fn unpack(input: Input) -> Outcome<(Vec<u8>, Input)> {
    let (start, input) = peek(input).map_err(unreadable)?;
    if start.starts_with(&[0x1f, 0x8b]) {
        return peek(Box::new(MultiGzDecoder::new(input))).map_err(unreadable);
    }
    Ok((start, input))
}

fn unreadable(error: io::Error) -> Failure {
    usage(format!("cannot read the dump: {error}"))
}

impl Dump {
    /// An archive of `pg_dump -Fc` or SQL, with or without gzip. It blocks until the first bytes are there.
    pub fn open(input: impl Read + Send + 'static) -> Outcome<Self> {
        let (start, input) = unpack(Box::new(input))?;
        let is_archive = start.starts_with(b"PGDMP");
        if !is_archive && (start.is_empty() || start.contains(&0)) {
            let failure = usage("the dump is empty, or is neither SQL nor an archive in the custom format");
            return Err(
                failure.hint("create a dump with `pg_dump --format=custom`; gzip is the only supported compression")
            );
        }
        Ok(Self { input, is_archive, is_mysql: false })
    }

    /// The SQL of `mysqldump` or `mariadb-dump`, with or without gzip. It blocks until the first bytes are there.
    pub fn open_mysql(input: impl Read + Send + 'static) -> Outcome<Self> {
        let (start, input) = unpack(Box::new(input))?;
        if start.is_empty() || start.contains(&0) {
            let hint = "create a dump with `mysqldump --single-transaction --routines --events DATABASE`; gzip is the \
                only supported compression, and UTF-16 must be converted to UTF-8";
            return Err(usage("the dump is empty, or is not SQL").hint(hint));
        }
        Ok(Self { input, is_archive: false, is_mysql: true })
    }

    pub(crate) fn is_archive(&self) -> bool {
        self.is_archive
    }

    /// Reads in a thread, since the runtime would wait for a read of its own. Only a whole dump ends without a fault.
    pub fn chunks(self) -> Chunks {
        let (sender, chunks) = mpsc::channel(4);
        std::thread::spawn(move || {
            let mut input = BufReader::with_capacity(CHUNK, self.input);
            let mut script = (!self.is_archive).then(Script::default);
            let mut translator = self.is_mysql.then(Translator::default);
            loop {
                let read = match &mut translator {
                    Some(translator) => translator.chunk(&mut input, CHUNK).map_err(usage),
                    None => next(&mut input, script.as_mut()),
                };
                let is_last = !matches!(read, Ok((_, false)));
                if sender.blocking_send(read).is_err() || is_last {
                    return;
                }
            }
        });
        let chunks = stream::try_unfold(Some(chunks), |chunks| async {
            let Some(mut chunks) = chunks else { return Ok(None) };
            let (chunk, is_last) = chunks.recv().await.ok_or_else(|| failed("the dump was not read completely"))??;
            Outcome::Ok(Some((chunk.into(), (!is_last).then_some(chunks))))
        });
        chunks.boxed()
    }
}

/// What to send next, and whether that is all.
fn next(input: &mut BufReader<Input>, script: Option<&mut Script>) -> Outcome<(Vec<u8>, bool)> {
    let (mut chunk, mut line) = (Vec::new(), Vec::new());
    let Some(script) = script else {
        let count = input.take(CHUNK as u64).read_to_end(&mut chunk).map_err(unreadable)?;
        return Ok((chunk, count == 0));
    };
    while chunk.len() < CHUNK {
        line.clear();
        if input.take(script::LONGEST as u64 + 1).read_until(b'\n', &mut line).map_err(unreadable)? == 0 {
            script.end().map_err(usage)?;
            // A script that is all left out is still a dump.
            chunk.push(b'\n');
            return Ok((chunk, true));
        }
        script.line(&line, &mut chunk).map_err(usage)?;
    }
    Ok((chunk, false))
}

/// SQL is followed by its commit and by `after_commit`. Whoever sends it stops at a fault, and so never gets there.
fn committed(chunks: Chunks, is_archive: bool, after_commit: &str) -> Chunks {
    chunks.chain(stream::iter((!is_archive).then(|| Ok(format!("\nCOMMIT;\n{after_commit}").into())))).boxed()
}

/// Loads what [`Dump::chunks`] gives, here or on another machine. With `replace`, the dump takes the place of all that
/// the database holds; without, the database must have no table.
pub(crate) async fn load_chunks(
    ctx: &Context,
    server: &Server,
    chunks: Chunks,
    is_archive: bool,
    replace: bool,
) -> Outcome<Imported> {
    let Exchange { sent, fault, answer, errors, has_given_up } =
        exchange(ctx, server, chunks, is_archive, replace).await?;
    let Answer { is_committed, is_analyzed, notices, mut warnings } = answer;
    let is_mariadb = server.kind == AddonKind::MariaDb;
    if !is_committed {
        let hint = if is_mariadb { mysql::hint(&errors) } else { protocol::hint(&errors) };
        return Err(match fault {
            Some(fault) => fault.hint("nothing was changed"),
            None if has_given_up => failed("the import failed, and nothing was changed").hint(hint),
            None => {
                failed(format!("pod {} has stopped, or the connection to it was lost", server.pod)).hint(ALL_OR_NOTHING)
            }
        });
    }
    if !is_analyzed && !is_mariadb {
        warnings.push("ANALYZE did not finish, so queries may be slow at first; run it in `app pg psql`".into());
    }
    notices.into_iter().for_each(|notice| ctx.emit(Event::Notice(notice)));
    warnings.iter().for_each(|warning| ctx.warn(warning.clone()));
    Ok(Imported { bytes: sent, warnings })
}

/// What went to the pod, and what came back.
struct Exchange {
    sent: u64,
    /// Why the dump could not be sent to its end.
    fault: Option<Failure>,
    answer: Answer,
    errors: String,
    /// Whether the script has ended by itself, or has said that it commits nothing. One that was killed may have committed just before.
    has_given_up: bool,
}

async fn exchange(
    ctx: &Context,
    server: &Server,
    chunks: Chunks,
    is_archive: bool,
    replace: bool,
) -> Outcome<Exchange> {
    let (arguments, begin, chunks) = if server.kind == AddonKind::MariaDb {
        let arguments = vec![LOAD_MARIADB.into(), replace.to_string(), COMMITTED.into(), FAILED.into(), START.into()];
        let end = format!("UNLOCK TABLES; SELECT '{COMMITTED}';\n");
        (arguments, String::new(), committed(chunks, false, &end))
    } else {
        let (format, after_commit) = (if is_archive { "archive" } else { "sql" }, protocol::after_commit(replace));
        let arguments = vec![LOAD.into(), format.into(), after_commit.clone(), FAILED.into()];
        (arguments, protocol::begin(replace), committed(chunks, is_archive, &after_commit))
    };
    let params = AttachParams::default().container(&server.container).stdin(true);
    let Channels { mut stdin, stdout, stderr, status, connection: _connection, .. } =
        Channels::open(ctx, &server.pod, Some(server.script(HEARTBEAT, arguments)), &params).await?;
    let (mut sent, mut fault, mut answer, mut errors) = (0, None, Answer::default(), String::new());
    let (given_up, heard) = (CancellationToken::new(), Notify::new());
    let status = {
        let feeding = async {
            let fed = given_up.run_until_cancelled(feed(ctx, &begin, chunks, &mut stdin, &mut sent));
            fault = fed.await.and_then(Result::err);
            // Dropping it would not end the input. After a fault, that end makes the pod take back what it has loaded.
            drop(stdin.shutdown().await);
            given_up.cancelled().await;
            tokio::time::sleep(GRACE).await;
        };
        let printed = |line: &str| if line == FAILED { given_up.cancel() } else { answer.read(line) };
        let said = |line: &str| {
            heard.notify_one();
            if !line.is_empty() {
                errors.extend([line, "\n"]);
                ctx.emit(Event::Detail(line.into()));
            }
        };
        tokio::select! {
            () = feeding => None,
            _ = async { tokio::join!(lines(stdout, printed), lines(stderr, said)) } => status.await.ok(),
            () = silence(&heard) => None,
        }
    };
    let has_ended = status.is_some_and(|status| status.status.as_deref() == Some("Success"));
    Ok(Exchange { sent, fault, answer, errors, has_given_up: has_ended || given_up.is_cancelled() })
}

/// Returns once nothing was heard for [`HEARTBEAT_TIMEOUT`]. It counts seconds instead of waiting for a deadline, so a
/// command that was suspended first reads what has arrived meanwhile.
async fn silence(heard: &Notify) {
    let mut seconds = 0;
    while seconds < HEARTBEAT_TIMEOUT.as_secs() {
        let is_heard = tokio::time::timeout(Duration::from_secs(1), heard.notified()).await.is_ok();
        seconds = if is_heard { 0 } else { seconds + 1 };
    }
}

async fn feed(
    ctx: &Context,
    begin: &str,
    mut chunks: Chunks,
    mut to: impl AsyncWrite + Unpin,
    sent: &mut u64,
) -> Outcome {
    if to.write_all(begin.as_bytes()).await.is_err() {
        return Ok(());
    }
    while let Some(chunk) = chunks.next().await {
        let chunk = chunk?;
        if to.write_all(&chunk).await.is_err() {
            break;
        }
        let before = std::mem::replace(sent, *sent + chunk.len() as u64);
        if before / STRIDE != *sent / STRIDE {
            ctx.emit(Event::Detail(format!("{} MiB sent", *sent >> 20)));
        }
    }
    Ok(())
}

async fn lines(from: impl AsyncRead + Unpin, mut each: impl FnMut(&str)) {
    let (mut from, mut line) = (tokio::io::BufReader::new(from), Vec::new());
    while (&mut from).take(CHUNK as u64).read_until(b'\n', &mut line).await.is_ok_and(|count| count > 0) {
        each(String::from_utf8_lossy(&line).trim_end());
        line.clear();
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use flate2::write::GzEncoder;

    use super::*;

    /// All that would be sent, and whether a fault has ended it.
    fn sent(bytes: Vec<u8>) -> (String, bool) {
        let (dump, mut all) = (Dump::open(Cursor::new(bytes)).unwrap(), Vec::new());
        let is_archive = dump.is_archive;
        for chunk in futures::executor::block_on_stream(committed(dump.chunks(), is_archive, "after")) {
            let Ok(chunk) = chunk else { return (String::from_utf8(all).unwrap(), true) };
            all.extend(chunk);
        }
        (String::from_utf8(all).unwrap(), false)
    }

    #[test]
    fn only_a_whole_file_is_committed() {
        let sql = String::from_iter((0..20_000).map(|row| format!("INSERT INTO t VALUES ({row});\n")));
        let mut gzip = GzEncoder::new(Vec::new(), flate2::Compression::fast());
        gzip.write_all(sql.as_bytes()).unwrap();
        let gzip = gzip.finish().unwrap();
        assert!(sent(gzip.clone()) == (format!("{sql}\n\nCOMMIT;\nafter"), false));
        let (part, has_failed) = sent(gzip[..gzip.len() - 4].to_vec());
        assert!(has_failed && part.starts_with("INSERT") && !part.contains("COMMIT"));
    }

    #[tokio::test(start_paused = true)]
    #[expect(clippy::disallowed_methods, reason = "reads the paused clock")]
    async fn only_a_silent_pod_ends_the_wait() {
        let (heard, start) = (Notify::new(), tokio::time::Instant::now());
        let beats = async {
            for _ in 0..100 {
                tokio::time::sleep(HEARTBEAT_TIMEOUT / 2).await;
                heard.notify_one();
            }
        };
        tokio::join!(beats, silence(&heard));
        assert_eq!(start.elapsed().as_secs() / HEARTBEAT_TIMEOUT.as_secs(), 51);
    }

    #[test]
    fn an_archive_is_sent_as_it_is_and_other_formats_are_refused() {
        assert_eq!(sent(b"PGDMP\0GRANT;".to_vec()), ("PGDMP\0GRANT;".into(), false));
        assert!([&b""[..], b"toc.dat\0\0"].iter().all(|bytes| Dump::open(Cursor::new(bytes.to_vec())).is_err()));
    }
}
