//! How PostgreSQL's programs reach a database. They read its URL themselves, but for the password, which no command
//! line may show.

mod options;

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{ChildStdout, Command};
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use percent_encoding::percent_decode_str;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::program::Program;

/// What each session begins with. It opens a transaction.
pub(crate) const SESSION: &str = include_str!("sql/session.sql");
/// A new pod is not let through network policies at once, and a server takes a moment to start.
const PATIENCE: Duration = Duration::from_secs(120);
/// What no later try to connect will change, beside a refusal by the server.
const LASTING: [&str; 4] = ["invalid URI", "invalid sslmode", "certificate verify failed", "does not match host name"];

#[derive(Clone)]
pub(crate) struct Database {
    url: String,
    /// The file with the authorities of the server's certificate, if that is verified.
    authorities: Option<PathBuf>,
    /// The settings with which a session starts, as `PGOPTIONS` has them.
    settings: String,
    password: Option<String>,
    /// The URL's own user, if a reader connects in its place.
    pub(crate) owner: Option<String>,
}

impl Database {
    /// Splits a URL as libpq does, which takes more than one host.
    pub(crate) fn new(url: &str, reader: Option<&str>) -> anyhow::Result<Self> {
        let rest = url.strip_prefix("postgresql://").or_else(|| url.strip_prefix("postgres://"));
        let rest = rest.context("the database's URL does not begin with postgresql://")?;
        let (login, rest) = rest.split_once('@').filter(|(login, _)| !login.contains('/')).unwrap_or(("", rest));
        let (user, password) = login.split_once(':').map_or((login, None), |(user, password)| (user, Some(password)));
        let (place, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (secret, plain): (Vec<_>, Vec<_>) = query.split('&').partition(|pair| pair.starts_with("password="));
        let password = secret.last().and_then(|pair| pair.strip_prefix("password=")).or(password);
        let decoded = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let url = format!("postgresql://{}@{place}?{}", reader.unwrap_or(user), plain.join("&"));
        let (password, owner) = (password.map(decoded), reader.map(|_| decoded(user)));
        Ok(Self { url, authorities: None, settings: String::new(), password, owner })
    }

    /// With the URL's options as libpq takes them. `ca` is the database's own authority, which goes into `file`.
    pub(crate) fn trusting(mut self, ca: Option<String>, file: &Path) -> anyhow::Result<Self> {
        let (place, query) = self.url.split_once('?').unwrap_or((&self.url, ""));
        let (query, verifies) = options::translate(&Vec::from_iter(query.split('&')), ca.is_some());
        self.url = format!("{place}?{query}");
        // Once libpq has such a file, it verifies in every mode.
        if verifies {
            let pem = ca.unwrap_or_else(options::public_authorities);
            std::fs::write(file, pem).context("cannot write to the Job's disk")?;
            self.authorities = Some(file.into());
        }
        Ok(self)
    }

    /// The same, with further options of libpq, as a URL has them.
    pub(crate) fn with_options(&self, options: &str) -> Self {
        let separator = if self.url.ends_with('?') { "" } else { "&" };
        Self { url: format!("{}{separator}{options}", self.url), ..self.clone() }
    }

    /// The same, with further settings for each session. Only for our own servers, since a pooler refuses them.
    pub(crate) fn with<'a>(&self, settings: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let mut database = self.clone();
        for (name, value) in settings {
            database.settings.push_str(" -c ");
            for character in format!("{name}={value}").chars() {
                database.settings.extend((character == '\\' || character.is_whitespace()).then_some('\\'));
                database.settings.push(character);
            }
        }
        database
    }

    pub(crate) fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.args(["--no-password", "--dbname", &self.url]);
        command.envs([("PGAPPNAME", "bko-dump"), ("PGCONNECT_TIMEOUT", "20")]);
        command.envs(self.password.iter().map(|password| ("PGPASSWORD", password)));
        command.envs(self.authorities.iter().map(|file| ("PGSSLROOTCERT", file)));
        command.envs(Some(("PGOPTIONS", &self.settings)).filter(|_| !self.settings.is_empty()));
        command
    }

    /// It prints nothing but values.
    pub(crate) fn psql(&self) -> Command {
        let mut command = self.command("psql");
        command.args(["--no-psqlrc", "--quiet", "--no-align", "--tuples-only"]).env("PGCLIENTENCODING", "UTF8");
        command.arg(format!("--set=owner={}", self.owner.as_deref().unwrap_or_default()));
        command
    }

    /// What a script prints, in one transaction.
    pub(crate) fn ask(&self, script: &str) -> anyhow::Result<String> {
        Program::output(&mut self.psql(), format!("{SESSION}{script}\nCOMMIT;\n").as_bytes())
    }

    /// Runs a script as the owner. It finds `input` as JSON in the setting `bko.input`, and prints JSON.
    pub(crate) fn run<T: DeserializeOwned>(&self, script: &str, input: &impl Serialize) -> anyhow::Result<T> {
        let input = hex::encode(serde_json::to_vec(input)?);
        let printed = self.ask(&format!("\\set input {input}\n{}{script}", include_str!("sql/input.sql")))?;
        serde_json::from_str(&printed).ok().context("unexpected output from psql")
    }

    /// Waits until the server lets us in, or has said that it will not.
    pub(crate) fn wait(&self, mut is_hopeless: impl FnMut() -> bool) -> anyhow::Result<()> {
        let start = Instant::now();
        loop {
            let Err(error) = Program::output(&mut self.psql(), std::io::empty()) else { return Ok(()) };
            let said = error.to_string();
            let may_pass = said.starts_with("psql: error: ") && (!said.contains("FATAL") || said.contains("system is"));
            let is_lasting = LASTING.iter().any(|words| said.contains(words));
            if !may_pass || is_lasting || is_hopeless() || start.elapsed() > PATIENCE {
                return Err(error);
            }
            std::thread::sleep((start.elapsed() / 4).max(Duration::from_millis(50)));
        }
    }
}

/// A `psql` that stays connected and answers one statement at a time.
pub(crate) struct Connection {
    psql: Program,
    printed: BufReader<ChildStdout>,
    /// What an error begins with when `psql` fails.
    failure_context: &'static str,
}

impl Connection {
    pub(crate) fn open(database: &Database, failure_context: &'static str) -> anyhow::Result<Self> {
        let mut psql = Program::start(database.psql().arg("--set=ON_ERROR_STOP=on"))?;
        let printed = BufReader::new(psql.child.stdout.take().context("no pipe")?);
        Ok(Self { psql, printed, failure_context })
    }

    /// Runs a statement that prints one line.
    pub(crate) fn ask(&mut self, statement: &str) -> anyhow::Result<String> {
        let (stdin, mut line) = (self.psql.child.stdin.as_mut().context("no pipe")?, String::new());
        if writeln!(stdin, "{statement}").is_err() || self.printed.read_line(&mut line)? == 0 {
            self.psql.finish().context(self.failure_context)?;
            bail!("psql exited without a result");
        }
        Ok(line)
    }
}

impl Drop for Connection {
    /// A client that is killed would leave a line in the server's log.
    fn drop(&mut self) {
        let _ = self.psql.finish();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_password_stays_in_the_url() {
        for (url, rest, password) in [
            ("postgres://u:p%40?s@a:1,b:2/d?sslmode=require", "u@a:1,b:2/d?sslmode=require", Some("p@?s")),
            ("postgresql://u:old@h/d?password=new&a=b", "u@h/d?a=b", Some("new")),
            ("postgresql://h/d@e", "@h/d@e?", None),
        ] {
            let database = Database::new(url, None).unwrap();
            assert_eq!((database.url, database.password.as_deref()), (format!("postgresql://{rest}"), password));
        }
        let read = Database::new("postgres://app:p@h/d", Some("reader")).unwrap();
        assert_eq!((read.url.as_str(), read.owner.as_deref()), ("postgresql://reader@h/d?", Some("app")));
        assert!(!Database::new("host=h password=hunter2", None).err().unwrap().to_string().contains("hunter2"));
    }
}
