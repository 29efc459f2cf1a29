//! The control-plane database. IO: PostgreSQL, the file with its URL, and randomness.
//!
//! A [`Store`] exists without its database, and [`Store::run`] keeps trying to reach and migrate it. Each other method
//! checks its input and is one transaction. While the database cannot be used, it fails with
//! [`Reason::DatabaseUnavailable`] and the cause. Secrets are made here, and only their hashes are stored,
//! except for TOTP keys, which verifying a code needs and which are encrypted.
//!
//! | | |
//! |---|---|
//! | `address`, `schema`, `transaction` | the URL, the migrations, and statements with their time limits |
//! | `people`, `teams`, `grants`, `import` | who there is, and with which roles |
//! | `credentials`, `tokens`, `sessions`, `devices`, `two_factor`, `cipher`, `attempts` | how they show who they are |
//! | `account` | a person's groups, and where the person is signed in |
//! | `lifetimes` | which project of a name a role or a token belongs to |
//! | `audit` | what they did |
//! | `receipts` | the results of the dashboard's forms |
//! | `database`, `dump`, `load`, `admitted`, `kept` | the database as a whole, and the dump that is kept before a migration |
//! | `rehearsal`, `downgrade`, `test_person` | an upgrade: trying its migrations, undoing them, and checking the sign-in |

mod account;
mod address;
mod admitted;
mod attempts;
mod audit;
mod cipher;
mod credentials;
mod database;
mod devices;
mod downgrade;
mod dump;
mod grants;
mod import;
mod kept;
mod lifetimes;
mod list;
mod load;
mod people;
mod receipts;
mod rehearsal;
mod schema;
mod sessions;
mod teams;
mod test_person;
mod tokens;
mod transaction;
mod two_factor;

use std::fmt::Display;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

pub use admitted::Admitted;
use bko_api_core::problem::{Problem, Reason};
pub use credentials::{Hash, Via};
pub use database::Database;
use deadpool_postgres::Pool;
pub use devices::Device;
pub use downgrade::Downgraded;
pub use dump::Summary;
pub use load::Loaded;
pub use rehearsal::Rehearsed;
pub use sessions::{Identity, Login, Origin, Session};
pub use test_person::TestPerson;
use tokio::sync::{Notify, Semaphore, SemaphorePermit, watch};
pub use two_factor::{SecondFactor, TotpKey};

use crate::address::Address;
use crate::cipher::Cipher;
use crate::transaction::Transaction;

/// For a connection, and for each statement.
const PATIENCE: Duration = Duration::from_secs(5);
/// Between two attempts to connect.
const PAUSE: Duration = Duration::from_secs(1);
/// Between two looks at a database that works.
const REST: Duration = Duration::from_secs(60);
/// Of the connections, for those who have shown nothing that is known.
const OF_STRANGERS: usize = address::CONNECTIONS / 2;

const LOCK_WORKSPACE: &str = "SELECT FROM workspace FOR UPDATE";

const SWEEP: [&str; 7] = [
    test_person::SWEEP,
    "DELETE FROM sessions WHERE expires_at < now()",
    "DELETE FROM device_codes WHERE expires_at < now()",
    "DELETE FROM edge_codes WHERE expires_at < now()",
    "DELETE FROM failed_sign_ins WHERE expires_at < now()",
    "DELETE FROM _bko_receipts WHERE expires_at < now()",
    // Until then its owner can see why it has stopped working.
    "DELETE FROM tokens WHERE expires_at < now() - interval '30 days'",
];

type Outcome<T> = Result<T, Problem>;

/// The database. Clones share their connections.
#[derive(Clone)]
pub struct Store {
    url_file: Option<PathBuf>,
    migrations: Vec<schema::File>,
    cipher: Arc<Cipher>,
    /// The connections to a migrated database, or why there are none.
    state: watch::Sender<Outcome<(Address, Pool)>>,
    /// Told when a call fails, so that the cause is looked for at once.
    trouble: Arc<Notify>,
    strangers: Arc<Semaphore>,
}

impl Store {
    /// One that is not connected yet. Without a file it never will be. The console's key encrypts TOTP keys.
    pub fn new(url_file: Option<PathBuf>, console_key: &[u8]) -> Outcome<Self> {
        let cipher = Arc::new(Cipher::derive(console_key)?);
        let problem = match url_file {
            Some(_) => unavailable("is not connected yet"),
            None => unavailable("is not configured").hint(
                "set console.database.enabled, or set console.database.secret to the Secret of a managed database",
            ),
        };
        let strangers = Arc::new(Semaphore::new(OF_STRANGERS));
        let (migrations, state) = (schema::FILES.to_vec(), watch::Sender::new(Err(problem)));
        Ok(Self { url_file, migrations, cipher, state, trouble: Arc::default(), strangers })
    }

    /// The store of a later release, which has one more migration.
    #[must_use]
    pub fn with_migration(mut self, name: &'static str, sql: &'static str) -> Self {
        self.migrations.push((name, sql));
        self
    }

    /// Whether the database could be used at the latest look.
    pub fn state(&self) -> Outcome<()> {
        self.pool().map(drop)
    }

    /// Connects, and again after every failure. It also sweeps. It never ends.
    pub async fn run(&self) {
        while self.url_file.is_some() {
            let works = self.connect().await.is_ok() && self.sweep().await.is_ok();
            tokio::time::sleep(PAUSE).await;
            if works {
                let _ = tokio::time::timeout(REST, self.trouble.notified()).await;
            }
        }
        std::future::pending().await
    }

    /// Reads the URL, logs in and migrates, once. Its error is that of every call until it succeeds.
    pub async fn connect(&self) -> Outcome<()> {
        let Some(file) = &self.url_file else { return self.state() };
        let connected = async {
            let address = Address::read(file).await?;
            let settings = address.settings()?;
            let known = self.state.borrow().clone().ok().filter(|(known, _)| *known == address);
            let pool = known.map_or_else(|| address.settings()?.pool(), |(_, pool)| Ok(pool))?;
            kept::migrate(&settings, &self.migrations, self.encrypt_totp_keys(&pool)).await?;
            Ok((address, pool))
        };
        let state: Outcome<_> = connected.await;
        match (self.state(), &state) {
            (Err(_), Ok(_)) => tracing::info!("the control-plane database is ready"),
            (before, Err(problem)) if before.as_ref().err() != Some(problem) => {
                tracing::warn!(hint = problem.hint.as_deref(), "{problem}");
            }
            _ => {}
        }
        drop(self.state.send_replace(state));
        self.encrypt_totp_keys(&self.pool()?).await
    }

    /// Deletes what has expired. Nothing depends on it: no call takes an expired row.
    pub async fn sweep(&self) -> Outcome<()> {
        for statement in SWEEP {
            let db = self.begin().await?;
            db.run(statement, &[]).await?;
            db.commit(()).await?;
        }
        Ok(())
    }

    /// Held during a call that anybody can cause, so that a flood of them leaves connections for all others.
    pub async fn strangers_turn(&self) -> Outcome<SemaphorePermit<'_>> {
        let turn = tokio::time::timeout(PATIENCE, self.strangers.acquire()).await.ok().and_then(Result::ok);
        turn.ok_or_else(|| unavailable(format!("has not answered within {} s", PATIENCE.as_secs())))
    }

    fn pool(&self) -> Outcome<Pool> {
        self.state.borrow().as_ref().map(|(_, pool)| pool.clone()).map_err(Clone::clone)
    }

    async fn begin(&self) -> Outcome<Transaction> {
        Transaction::begin(&self.pool()?, self.trouble.clone()).await
    }

    /// A transaction that is the only one to change people, teams and grants, or to let somebody in. So what it has
    /// read of them holds until it ends, on every replica.
    async fn begin_alone(&self) -> Outcome<Transaction> {
        let db = self.begin().await?;
        db.run(LOCK_WORKSPACE, &[]).await?;
        Ok(db)
    }
}

fn unavailable(why: impl Display) -> Problem {
    Problem::new(Reason::DatabaseUnavailable, format!("the control-plane database {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn strangers_wait_for_each_other_and_nobody_else_waits_for_them() {
        let (store, mut turns) = (Store::new(None, b"key").unwrap(), Vec::new());
        for _ in 0..OF_STRANGERS {
            turns.push(store.strangers_turn().await.unwrap());
        }
        assert!(store.poll_device("code").await.unwrap_err().error.contains("has not answered"));
        assert!(store.workspace().await.unwrap_err().error.contains("is not configured"));
        turns.pop();
        assert!(store.poll_device("code").await.unwrap_err().error.contains("is not configured"));
    }
}
