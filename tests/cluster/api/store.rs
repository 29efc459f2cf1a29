//! The control-plane database by itself, on a real PostgreSQL. Two stores of one database play two replicas.

mod credentials;
mod dumps;
mod people;
mod server;
mod upgrades;

use std::path::PathBuf;

use anyhow::Result;
use bko_api_core::people::{NewMember, NewPerson};
use bko_api_core::problem::{Problem, Reason};
use bko_api_core::rights::{Caller, Role};
use bko_api_store::Store;
use bko_testkit::postgres::Postgres;
use bko_testkit::{ADDRESS, Cluster, ROOT, Test};
use tokio::sync::OnceCell;

use bko_testkit::api::console::KEY;

const PASSWORD: &str = "canary-store-4Kq";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    [server::tests(), people::tests(), credentials::tests(), dumps::tests(), upgrades::tests()]
        .into_iter()
        .flatten()
        .collect()
}

struct Database {
    postgres: &'static Postgres,
    name: &'static str,
    url_file: PathBuf,
}

impl Database {
    async fn empty(name: &'static str) -> Result<Self> {
        static SHARED: OnceCell<Postgres> = OnceCell::const_new();
        let postgres = SHARED.get_or_try_init(Postgres::start).await?;
        postgres.create(name, PASSWORD).await?;
        let database = Self { postgres, name, url_file: format!("{ROOT}/store-{name}.url").into() };
        std::fs::write(&database.url_file, database.url())?;
        Ok(database)
    }

    /// With a store that has migrated it.
    async fn migrated(name: &'static str) -> Result<(Self, Store)> {
        let database = Self::empty(name).await?;
        let store = database.connected().await?;
        Ok((database, store))
    }

    fn url(&self) -> String {
        format!("postgres://{0}:{PASSWORD}@{ADDRESS}:{1}/{0}?sslmode=prefer", self.name, self.postgres.port)
    }

    fn store(&self) -> Store {
        Store::new(Some(self.url_file.clone()), KEY.as_bytes()).unwrap()
    }

    async fn connected(&self) -> Result<Store> {
        let store = self.store();
        store.connect().await?;
        Ok(store)
    }

    /// As the superuser, in the console's schema.
    async fn sql(&self, statement: &str) -> Result<String> {
        self.postgres.sql(&format!("{} options=-csearch_path=bko_console", self.name), statement).await
    }

    /// A session that keeps the locks of these statements until it is dropped.
    async fn hold(&self, statements: &str) -> Result<tokio_postgres::Client> {
        let (client, connection) = tokio_postgres::connect(&self.url(), tokio_postgres::NoTls).await?;
        tokio::spawn(connection);
        client.batch_execute(&format!("BEGIN; SET search_path = bko_console; {statements}")).await?;
        Ok(client)
    }
}

fn reason<T>(outcome: Result<T, Problem>) -> Option<Reason> {
    outcome.err().map(|problem| problem.reason)
}

fn member(role: Role, who: &str) -> NewMember {
    let (email, team) = if who.contains('@') { (Some(who.into()), None) } else { (None, Some(who.into())) };
    NewMember { role, email, team }
}

/// Adds a person whose password has the hash `hash`, and returns the uuid.
async fn add(store: &Store, email: &str, role: Option<Role>) -> Result<String> {
    let person = NewPerson { email: email.into(), role, ..NewPerson::default() };
    Ok(store.add_person(&Caller::admin(), &person, Some("hash")).await?.id)
}
