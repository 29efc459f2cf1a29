//! The store of build history: one SQLite file with one writer, and readers that do not wait for it.
//!
//! | | |
//! |---|---|
//! | `file`, `schema.sql`, `sql` | the file, its tables, and what becomes of a full or corrupt one |
//! | `entry`, `chunk` | an untrusted report and its lines, bounded and packed |
//! | `projects`, `routes`, `builds`, `logs`, `erased`, `sums` | the tables |
//! | `live` | what running builds have told since the last write |
//! | `copy` | copies of the file, for backups |
//! | `retention` | the bounds |
//! | `overview`, `past`, `list`, `found`, `window`, `usage` | the answers |

mod builds;
mod chunk;
mod copy;
mod entry;
mod erased;
mod error;
mod file;
mod found;
mod list;
mod live;
mod logs;
mod overview;
mod past;
mod projects;
mod retention;
mod routes;
mod sql;
mod sums;
#[cfg(test)]
mod tests;
mod usage;
mod window;
mod writer;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bko_base::clock::Clock;
use bko_farm_history_core::bounds::Bounds;
use bko_farm_history_core::id;
use bko_farm_history_core::mirror::{Project, Route};
use bko_farm_history_core::question::Question;
use bko_farm_history_core::report::Line;
use serde_json::to_vec;
use tokio::sync::{Mutex, Semaphore};

pub use copy::{check, copy};
use entry::Entry;
pub use entry::Told;
pub use error::Error;
use error::Result;
use file::Database;
pub use writer::Held;
use writer::Writer;

/// The questions that are answered at once.
const READERS: usize = 4;

/// The store. Its work runs on blocking threads, and ends even if its future is dropped.
///
/// Every method fails if the file cannot be read or written.
#[derive(Clone)]
pub struct Store {
    database: Arc<Database>,
    writer: Arc<Mutex<Writer>>,
    readers: Arc<Semaphore>,
}

impl Store {
    /// Opens or makes the store in a folder. A corrupt file is set aside, and one of a newer format is refused.
    pub async fn open(folder: &Path, bounds: Bounds, clock: Clock) -> Result<Self> {
        let folder = folder.to_owned();
        let database = Arc::new(blocking(move || Database::open(folder, bounds, clock)).await?);
        let writer = Arc::new(Mutex::new(Writer::new(database.clone())));
        Ok(Self { database, writer, readers: Arc::new(Semaphore::new(READERS)) })
    }

    /// The JSON of the answer. [`Error::Invalid`] is the fault of the caller.
    pub async fn ask(&self, question: Question) -> Result<Vec<u8>> {
        if let Question::Erase(id) = question {
            return Ok(to_vec(&self.write(move |it| it.erase(&id)).await?)?);
        }
        let (database, turn) = (self.database.clone(), self.readers.clone().acquire_owned().await);
        blocking(move || {
            let _turn = turn;
            answer(&database, &question)
        })
        .await
    }

    /// Takes all projects that there are. The builds of a project that has gone are kept.
    pub async fn mirror(&self, all: Vec<Project>) -> Result<()> {
        self.write(move |it| it.database.write(|db| projects::mirror(db, &all, it.database.now()))).await
    }

    /// Adds or changes routes.
    pub(crate) async fn note_routes(&self, some: Vec<Route>) -> Result<()> {
        self.write(move |it| it.database.write(|db| routes::note(db, &some))).await
    }

    /// The last 1,000 routes of a project, the newest first.
    pub async fn routes(&self, key: &str) -> Result<Vec<Route>> {
        let key = key.to_owned();
        self.write(move |it| it.database.read(|db| routes::of_project(db, &key))).await
    }

    /// The routes that are not released.
    pub(crate) async fn open_routes(&self) -> Result<Vec<Route>> {
        self.write(|it| it.database.read(routes::open)).await
    }

    /// What the store has of each of these builds.
    pub async fn held(&self, key: &str, references: Vec<String>) -> Result<Vec<Held>> {
        let key = key.to_owned();
        self.write(move |it| references.iter().map(|reference| it.held(&id::of_build(&key, reference))).collect()).await
    }

    /// Takes reports. A build's first one that does not say `running` is final, so its lines must come before it.
    pub async fn record(&self, builds: Vec<Told>) -> Result<()> {
        let now = self.database.now();
        let entries = blocking(move || builds.into_iter().map(|told| Entry::new(told, now)).collect()).await?;
        self.write(move |it| it.record(entries)).await
    }

    /// Takes those lines that continue a log without a gap, and gives the number of the next one.
    pub async fn append(&self, key: &str, reference: &str, lines: Vec<Line>) -> Result<u32> {
        let id = id::of_build(key, reference);
        self.write(move |it| it.append(&id, lines)).await
    }

    /// The key and the reference of each build that runs.
    pub async fn running(&self) -> Result<Vec<(String, String)>> {
        self.write(|it| it.database.read(builds::running)).await
    }

    /// The references of a project's builds whose logs were erased.
    pub(crate) async fn erased(&self, key: &str) -> Result<Vec<String>> {
        let key = key.to_owned();
        self.write(move |it| it.database.read(|db| erased::of_project(db, &key))).await
    }

    /// Marks a running build as lost. A later report takes that back.
    pub async fn lose(&self, key: &str, reference: &str) -> Result<()> {
        let id = id::of_build(key, reference);
        self.write(move |it| it.lose(&id)).await
    }

    /// Writes what is in memory, and drops what is beyond the bounds. It is due once a minute.
    pub(crate) async fn maintain(&self) -> Result<()> {
        self.write(Writer::maintain).await
    }

    /// Takes a copy that lies in the store's folder in place of all that it has, if that copy is sound. Erased logs stay so.
    pub async fn replace(&self, copy: PathBuf) -> Result<()> {
        self.write(move |it| {
            check(&copy)?;
            // Before the swap, since the present file alone knows of them.
            copy::erase(&copy, &it.database.read(erased::all)?, it.database.now())?;
            it.database.replace(&copy)?;
            *it = Writer::new(it.database.clone());
            Ok(())
        })
        .await
    }

    /// The collector's reads take this turn too, so that no viewer delays them.
    async fn write<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Writer) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let mut writer = self.writer.clone().lock_owned().await;
        blocking(move || work(&mut writer)).await
    }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(|error| Error::Failed(error.to_string()))?
}

fn answer(database: &Database, question: &Question) -> Result<Vec<u8>> {
    let (live, now) = (&database.live, database.now());
    database.read(|db| {
        Ok(match question {
            Question::Overview => to_vec(&overview::overview(db, live, now)?),
            Question::Projects(asked) => to_vec(&projects::list(db, asked)?),
            Question::Project(key) => to_vec(&past::history(db, live, key, &database.bounds, now)?),
            Question::Builds(asked) => to_vec(&list::builds(db, live, asked)?),
            Question::Build(id) => to_vec(&found::find(db, live, id)?),
            Question::Log(asked) => to_vec(&window::window(db, live, asked)?),
            Question::State => to_vec(&database.state(db)?),
            Question::Usage(asked) => to_vec(&usage::usage(db, asked, &database.bounds, now)?),
            Question::Erase(_) => return Err(Error::invalid("only the writer erases")),
        }?)
    })
}
