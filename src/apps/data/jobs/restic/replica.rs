//! Asks a server of Valkey or Redis for all its keys, as a replica that wants only the file does.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpStream, ToSocketAddrs as _};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use bko_base::printable;

/// A network policy may take a moment to know a new pod.
const PATIENCE: Duration = Duration::from_secs(30);
/// A server that prepares the file sends an empty line each second.
const SILENCE: Duration = Duration::from_secs(300);
const CUT: &str = "the server stopped the copy early; check its log";

pub(super) struct Replica(BufReader<TcpStream>);

impl Replica {
    pub(super) fn open(address: &str, password: &str) -> Result<Self> {
        let begun = Instant::now();
        let stream = loop {
            match connect(address) {
                Ok(stream) => break stream,
                Err(error) if begun.elapsed() > PATIENCE => bail!("cannot connect to {address}: {error}"),
                Err(_) => std::thread::sleep(Duration::from_secs(1)),
            }
        };
        stream.set_read_timeout(Some(SILENCE))?;
        let mut replica = Self(BufReader::new(stream));
        replica.ask(&["AUTH", password])?;
        // Otherwise the server would write the file to its own disk first.
        replica.ask(&["REPLCONF", "capa", "eof", "rdb-only", "1"])?;
        Ok(replica)
    }

    /// Lets Valkey write its newest format. Unasked, it writes that of version 7.2.
    pub(super) fn of_any_version(mut self) -> Result<Self> {
        self.ask(&["REPLCONF", "version", "255.255.255"]).map(|_| self)
    }

    /// The server tells the length, or a mark that follows the file. Then it closes the connection.
    pub(super) fn copy_to(mut self, path: &Path) -> Result<()> {
        let head = self.ask(&["SYNC"])?;
        let options = File::options().read(true).write(true).create(true).truncate(true).open(path);
        let mut file = options.context("cannot write to the Job's disk")?;
        let Some(mark) = head.strip_prefix("$EOF:") else {
            let length = head.strip_prefix('$').and_then(|it| it.parse().ok()).context("the server sent no file")?;
            ensure!(io::copy(&mut self.0.take(length), &mut file)? == length, CUT);
            return Ok(());
        };
        let length = io::copy(&mut self.0, &mut file)?.checked_sub(mark.len() as u64).context(CUT)?;
        let mut end = vec![0; mark.len()];
        file.read_exact_at(&mut end, length)?;
        ensure!(end == mark.as_bytes(), CUT);
        Ok(file.set_len(length)?)
    }

    /// The first line of the answer.
    fn ask(&mut self, words: &[&str]) -> Result<String> {
        let parts = String::from_iter(words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())));
        self.0.get_mut().write_all(format!("*{}\r\n{parts}", words.len()).as_bytes())?;
        let mut line = String::new();
        while line.trim_end().is_empty() {
            line.clear();
            ensure!((&mut self.0).take(1024).read_line(&mut line)? > 0, CUT);
        }
        match line.trim_end().strip_prefix('-') {
            Some(why) => bail!("{} failed: {}", words[0], printable::line(why, 300)),
            None => Ok(line.trim_end().to_owned()),
        }
    }
}

fn connect(address: &str) -> io::Result<TcpStream> {
    let first = address.to_socket_addrs()?.next().ok_or(io::ErrorKind::NotFound)?;
    TcpStream::connect_timeout(&first, Duration::from_secs(2))
}

#[cfg(test)]
mod tests {
    use std::net::{Shutdown, TcpListener};

    use super::*;

    fn copy(answer: &str) -> Result<String> {
        let (listener, file) = (TcpListener::bind("127.0.0.1:0")?, tempfile::NamedTempFile::new()?);
        let replica = Replica(BufReader::new(TcpStream::connect(listener.local_addr()?)?));
        let (mut server, _) = listener.accept()?;
        server.write_all(answer.as_bytes())?;
        server.shutdown(Shutdown::Write)?;
        replica.copy_to(file.path())?;
        Ok(io::read_to_string(file)?)
    }

    #[test]
    fn only_a_whole_file_counts() {
        for whole in ["\n\n$EOF:mark\r\nkeys\r\nmark", "\n$6\r\nkeys\r\nmore"] {
            assert_eq!(copy(whole).unwrap(), "keys\r\n");
        }
        for cut in ["\n", "$EOF:mark\r\nkeys\r\nmar", "$EOF:mark\r\nke", "$6\r\nkeys"] {
            assert_eq!(copy(cut).unwrap_err().to_string(), CUT);
        }
        assert_eq!(copy("-LOADING it loads\r\n").unwrap_err().to_string(), "SYNC failed: LOADING it loads");
    }
}
