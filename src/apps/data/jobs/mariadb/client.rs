//! How MariaDB's programs reach a database. No command line shows the password.

use std::io::{self, Read};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use bko_apps_data_core::postgres::OWNER;
use percent_encoding::percent_decode_str;
use reqwest::Url;

use crate::counts::Counts;
use crate::program::Program;

/// A new pod is not let through network policies at once, and a server takes a moment to start.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(120);
/// The errors of a client that has not reached a server. Any other is the server's own answer.
const UNREACHED: [&str; 4] = ["ERROR 2002 ", "ERROR 2003 ", "ERROR 2005 ", "ERROR 2013 "];
/// A name in hexadecimal needs no escapes.
const TABLES: &str = "SELECT HEX(table_name), table_type FROM information_schema.tables \
    WHERE table_schema = DATABASE() AND table_type IN ('BASE TABLE', 'SYSTEM VERSIONED')";

/// The way into the database `app`, as the user `app`.
pub(super) struct Client {
    address: Vec<String>,
    password: Option<String>,
}

impl Client {
    /// From the URL in the add-on's Secret. A host that is an encoded path names a socket.
    pub(super) fn from_url(url: &str) -> anyhow::Result<Self> {
        let url = Url::parse(url).ok().filter(|url| url.scheme() == "mysql");
        let url = url.context("the database's URL does not begin with mysql://")?;
        let decoded = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let host = decoded(url.host_str().unwrap_or_default());
        let address = match url.port() {
            _ if host.starts_with('/') => Self::at_socket(Path::new(&host)).address,
            // The server makes its own certificate, which no authority has signed.
            port => vec![
                format!("--host={host}"),
                format!("--port={}", port.unwrap_or(3306)),
                "--skip-ssl-verify-server-cert".into(),
            ],
        };
        Ok(Self { address, password: url.password().map(decoded) })
    }

    /// For a server in the same container, which asks for no password.
    pub(super) fn at_socket(socket: &Path) -> Self {
        Self { address: vec![format!("--socket={}", socket.display()), "--skip-ssl".into()], password: None }
    }

    pub(super) fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.arg("--no-defaults").args(&self.address).arg(format!("--user={OWNER}"));
        command.envs(self.password.iter().map(|password| ("MYSQL_PWD", password)));
        command
    }

    /// A session that prints only values. The binary mode switches off the client's own commands.
    fn session(&self) -> Command {
        let mut command = self.command("mariadb");
        command.args(["--batch", "--skip-column-names", "--binary-mode", "--comments", "--local-infile=0"]);
        command.args(["--default-character-set=utf8mb4", "--max-allowed-packet=1G", "--connect-timeout=20"]);
        command.arg("--loose-skip-print-query-on-error");
        command
    }

    /// What these statements print.
    pub(super) fn ask(&self, statements: &str) -> anyhow::Result<String> {
        Ok(Program::output(self.session().arg(OWNER), statements.as_bytes())?.trim_end().to_owned())
    }

    /// Waits until the server lets us in, or has said that it will not.
    pub(super) fn wait(&self, mut is_hopeless: impl FnMut() -> bool) -> anyhow::Result<()> {
        let start = Instant::now();
        loop {
            let Err(error) = Program::output(&mut self.session(), io::empty()) else { return Ok(()) };
            let may_pass = UNREACHED.iter().any(|code| error.to_string().starts_with(code));
            if !may_pass || is_hopeless() || start.elapsed() > CONNECT_TIMEOUT {
                return Err(error);
            }
            std::thread::sleep((start.elapsed() / 4).max(Duration::from_millis(50)));
        }
    }

    pub(super) fn load(&self, sql: impl Read + Send, skips_errors: bool) -> anyhow::Result<()> {
        Program::output(self.session().args(skips_errors.then_some("--force")).arg(OWNER), sql).map(drop)
    }

    /// The server's release series, such as 1108 for 11.8.
    pub(super) fn version(&self) -> anyhow::Result<u32> {
        let text = self.ask("SELECT VERSION()")?;
        let mut numbers = text.split('.').map_while(|number| number.parse::<u32>().ok());
        let (major, minor) = numbers.next().zip(numbers.next()).context("the server reports no version")?;
        Ok(major * 100 + minor)
    }

    /// The rows of each table. A dump has the history of a system-versioned table, so that counts too.
    pub(super) fn count(&self) -> anyhow::Result<Counts> {
        let unexpected = "unexpected output from mariadb: expected row counts";
        let (mut names, mut statements) = (Vec::new(), String::new());
        for line in self.ask(TABLES)?.lines() {
            let (name, kind) = line.split_once('\t').context(unexpected)?;
            let name = String::from_utf8(hex::decode(name)?)?;
            let history = if kind == "BASE TABLE" { "" } else { " FOR SYSTEM_TIME ALL" };
            statements.push_str(&format!("SELECT COUNT(*) FROM `{}`{history};\n", name.replace('`', "``")));
            names.push(name);
        }
        let rows = self.ask(&statements)?.lines().map(str::parse).collect::<Result<Vec<u64>, _>>();
        let rows = rows.ok().filter(|rows| rows.len() == names.len()).context(unexpected)?;
        Ok(Counts::of_tables(OWNER, names.into_iter().zip(rows).collect()))
    }

    /// Whether a scheduled event may have changed rows.
    pub(super) fn has_run_events(&self) -> anyhow::Result<bool> {
        let statement = "SELECT COUNT(last_executed) FROM information_schema.events WHERE event_schema = DATABASE()";
        Ok(self.ask(statement)? != "0")
    }

    pub(super) fn comment(&self) -> anyhow::Result<String> {
        self.ask("SELECT schema_comment FROM information_schema.schemata WHERE schema_name = DATABASE()")
    }

    pub(super) fn set_comment(&self, text: &str) -> anyhow::Result<()> {
        let literal = text.replace('\\', "\\\\").replace('\'', "''");
        self.ask(&format!("ALTER DATABASE COMMENT '{literal}'")).map(drop)
    }

    /// Drops all that the database holds, and its comment. Unlike `DROP DATABASE`, this statement obeys foreign keys.
    pub(super) fn empty(&self) -> anyhow::Result<()> {
        self.ask(&format!("SET foreign_key_checks = 0; CREATE OR REPLACE DATABASE {OWNER}")).map(drop)
    }

    /// Lets the server derive its default collation from the database's, as it does when it starts.
    pub(super) fn follow_collation(&self) -> anyhow::Result<()> {
        self.ask("CALL mysql.bko_follow_collation()").map(drop)
    }
}
