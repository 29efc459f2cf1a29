//! The store's folder and its connections. A full disk and a corrupt file are dealt with here.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, Read as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Mutex, PoisonError, RwLock};

use bko_base::clock::Clock;
use bko_base::error::{Problem, Reason};
use bko_farm_history_core::answer::StoreState;
use bko_farm_history_core::bounds::Bounds;
use jiff::Timestamp;
use rusqlite::config::DbConfig;
use rusqlite::{Connection, OpenFlags, TransactionBehavior};

use super::erased;
use super::error::{Error, Result};
use super::live::Live;
use super::retention::{self, PAGE_BYTES};
use super::sql::{self, DAY};

/// `user_version` of the file.
pub(super) const FORMAT: i64 = 1;
pub(super) const FILES: [&str; 3] = ["history.db", "history.db-wal", "history.db-shm"];
/// The folder of the last corrupt file.
const CORRUPT: &str = "corrupt";
const CORRUPT_DAYS: i64 = 7;
/// Deleting needs room for its journal. This file gives it on a full disk.
const RESERVE: &str = "reserve";
const LARGEST_RESERVE: u64 = 16 << 20;
const SMALLEST_FILE: u64 = 1 << 20;
/// Free pages that stay in the file, so that it does not shrink and grow all the time.
const SPARE_PAGES: u64 = 4096;
/// Clears what is deleted or moved within the pages that are written anyway. More would not fit into the reserve.
const CLEAR_CELLS: &str = "PRAGMA secure_delete = FAST";

pub(super) struct Database {
    folder: PathBuf,
    pub(super) bounds: Bounds,
    clock: Clock,
    pub(super) live: Live,
    /// How often they were made, and the connections. They are locked for writing only to replace the file.
    connections: RwLock<(u64, Option<Connections>)>,
    /// When history was last dropped for room. A full disk could not note that.
    full: AtomicI64,
}

struct Connections {
    readers: Mutex<Vec<Connection>>,
    writer: Mutex<Connection>,
}

impl Database {
    pub(super) fn open(folder: PathBuf, bounds: Bounds, clock: Clock) -> Result<Self> {
        if bounds.file_bytes < SMALLEST_FILE {
            let size = bounds.file_bytes;
            return Err(Error::wrong(format!("{size} bytes is too small for the history"), "use 1 MiB or more"));
        }
        let (live, connections, full) = (Live::default(), RwLock::default(), AtomicI64::new(sql::UNKNOWN));
        let database = Self { folder, bounds, clock, live, connections, full };
        database.with(|_| Ok(())).map_err(|error| match error {
            Error::Failed(why) => Error::Failed(format!("cannot open {:?}: {why}", database.folder)),
            other => other,
        })?;
        Ok(database)
    }

    pub(super) fn now(&self) -> i64 {
        self.clock.now().as_millisecond()
    }

    /// In one snapshot, which begins with the first statement.
    pub(super) fn read<T>(&self, work: impl Fn(&Connection) -> Result<T>) -> Result<T> {
        self.with(|open| {
            let idle = || open.readers.lock().unwrap_or_else(PoisonError::into_inner);
            let found = idle().pop();
            let mut db = found.map_or_else(|| self.connect(OpenFlags::SQLITE_OPEN_READ_ONLY), Ok)?;
            let done = work(&*db.transaction()?);
            idle().push(db);
            done
        })
    }

    /// In one transaction. On a full disk it is tried again after room was made.
    pub(super) fn write<T>(&self, work: impl Fn(&Connection) -> Result<T>) -> Result<T> {
        self.with(|open| {
            let mut db = open.writer.lock().unwrap_or_else(PoisonError::into_inner);
            let done = match transact(&mut db, &work) {
                Err(Error::Full) => {
                    let done = self.make_room(&mut db).and_then(|()| transact(&mut db, &work));
                    self.reserve();
                    done
                }
                done => done,
            };
            // Readers that overlap can keep the journal from starting anew. Here the writer waits for them.
            if self.size(FILES[1]) > self.reserve_bytes() / 2 {
                checkpoint(&db);
            }
            done
        })
    }

    /// Deletes so that neither free pages, nor the journal, nor a file that was set aside keep what is deleted.
    pub(super) fn wipe(&self, delete: impl Fn(&Connection) -> Result<()>) -> Result<()> {
        self.write(|db| {
            db.execute_batch("PRAGMA secure_delete = ON")?;
            let deleted = delete(db);
            db.execute_batch(CLEAR_CELLS)?;
            deleted
        })?;
        while self.write(|db| self.shrink(db, 0))? {}
        if self.set_aside().is_some() {
            fs::remove_dir_all(self.folder.join(CORRUPT))?;
        }
        let is_busy = self.with(|open| {
            let db = open.writer.lock().unwrap_or_else(PoisonError::into_inner);
            sql::value::<bool>(&db, "PRAGMA wal_checkpoint(TRUNCATE)", [])
        })?;
        if is_busy == Some(true) {
            let held = Problem::new(
                Reason::Unavailable,
                "the log was erased, but remains in the history's file while another process reads that file",
            );
            return Err(Error::Invalid(
                held.hint("a backup may be running; erase the log again when the backup has finished"),
            ));
        }
        Ok(())
    }

    /// Gives free pages and an old corrupt file back to the disk.
    pub(super) fn tidy(&self) -> Result<()> {
        if self.set_aside().is_some_and(|at| at.as_millisecond() < self.now() - CORRUPT_DAYS * DAY) {
            fs::remove_dir_all(self.folder.join(CORRUPT))?;
        }
        while self.write(|db| self.shrink(db, SPARE_PAGES))? {}
        self.reserve();
        Ok(())
    }

    /// The next use opens the new file.
    pub(super) fn replace(&self, copy: &Path) -> Result<()> {
        let mut open = self.connections.write().unwrap_or_else(PoisonError::into_inner);
        *open = (open.0 + 1, None);
        // The journal goes first, since it must never meet a new file.
        for journal in FILES[1..].iter().map(|name| self.folder.join(name)).filter(|path| path.exists()) {
            fs::remove_file(journal)?;
        }
        fs::rename(copy, self.folder.join(FILES[0]))?;
        self.live.clear();
        Ok(File::open(&self.folder)?.sync_all()?)
    }

    pub(super) fn note_full(&self) {
        let now = self.now();
        if self.full.swap(now, Ordering::Relaxed) < now - DAY {
            tracing::warn!(folder = ?self.folder, "the history is full, so its oldest parts are dropped early");
        }
    }

    pub(super) fn state(&self, db: &Connection) -> Result<StoreState> {
        let (totals, full) = (retention::totals(db)?, self.full.load(Ordering::Relaxed));
        Ok(StoreState {
            bounds: self.bounds,
            bytes: retention::used(db)?,
            log_bytes: totals.logs,
            step_bytes: totals.steps,
            builds: totals.builds,
            oldest: sql::value(db, "SELECT started FROM builds ORDER BY started LIMIT 1", [])?.map(sql::time),
            full: (full >= self.now() - DAY).then(|| sql::time(full)),
            set_aside: self.set_aside(),
        })
    }

    /// Where the work finds the file corrupt, it is done again in an empty one.
    fn with<T>(&self, work: impl Fn(&Connections) -> Result<T>) -> Result<T> {
        let attempt = || {
            let open = self.connections.read().unwrap_or_else(PoisonError::into_inner);
            (open.0, open.1.as_ref().map(&work))
        };
        match attempt() {
            (generation, None) => self.reopen(generation, None)?,
            (generation, Some(Err(Error::Corrupt(why)))) => self.reopen(generation, Some(&why))?,
            (_, Some(done)) => return done,
        }
        attempt().1.unwrap_or_else(|| Err(Error::Failed("the database file is not open".into())))
    }

    fn reopen(&self, generation: u64, damage: Option<&str>) -> Result<()> {
        let mut open = self.connections.write().unwrap_or_else(PoisonError::into_inner);
        if open.0 != generation {
            return Ok(());
        }
        *open = (generation + 1, None);
        damage.map_or(Ok(()), |why| self.put_aside(why))?;
        let writer = match self.prepare() {
            Err(Error::Corrupt(why)) => self.put_aside(&why).and_then(|()| self.prepare()),
            Err(Error::Full) => {
                self.release();
                self.prepare()
            }
            writer => writer,
        }?;
        open.1 = Some(Connections { readers: Mutex::default(), writer: Mutex::new(writer) });
        self.reserve();
        Ok(())
    }

    /// The writer's connection, to a file that has the tables.
    fn prepare(&self) -> Result<Connection> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.folder)?;
        let path = self.folder.join(FILES[0]);
        // SQLite gives its other files the mode of this one.
        if !path.exists() {
            private(&path)?;
        }
        let mut db = self.connect(OpenFlags::SQLITE_OPEN_READ_WRITE)?;
        // Closing would otherwise write the journal into a file that is refused.
        db.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)?;
        let found = sql::value(&db, "PRAGMA user_version", [])?.unwrap_or(0);
        if found > FORMAT {
            return Err(Error::Newer { path, found });
        }
        if found < FORMAT && sql::value::<i64>(&db, "SELECT 1 FROM sqlite_schema", [])?.is_some() {
            return Err(Error::Corrupt("the file is not a build history database".into()));
        }
        db.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, false)?;
        for name in FILES {
            // A volume's group gets rights at each mount. A file of another owner stays as it is.
            let _ = fs::set_permissions(self.folder.join(name), Permissions::from_mode(0o600));
        }
        if found < FORMAT {
            db.execute_batch(&format!("PRAGMA page_size = {PAGE_BYTES}; PRAGMA auto_vacuum = INCREMENTAL"))?;
        }
        db.execute_batch("PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; PRAGMA cache_size = -8192")?;
        // On a full disk the reserve must take all that the journal holds, and then a deletion.
        db.execute_batch(&format!("PRAGMA wal_autocheckpoint = {}", self.reserve_bytes() / 4 / PAGE_BYTES))?;
        if found < FORMAT {
            let schema = format!("{}PRAGMA user_version = {FORMAT}", include_str!("schema.sql"));
            transact(&mut db, |db| Ok(db.execute_batch(&schema)?))?;
        }
        db.execute_batch(CLEAR_CELLS)?;
        db.execute_batch(erased::TABLE)?;
        self.limit(&db)?;
        Ok(db)
    }

    fn connect(&self, flags: OpenFlags) -> Result<Connection> {
        let db = Connection::open_with_flags(self.folder.join(FILES[0]), flags | OpenFlags::SQLITE_OPEN_NO_MUTEX)?;
        db.set_prepared_statement_cache_capacity(64);
        // A container may have no other folder to write to.
        db.execute_batch("PRAGMA temp_store = MEMORY")?;
        Ok(db)
    }

    fn most_pages(&self) -> u64 {
        (self.bounds.file_bytes / PAGE_BYTES).min(i32::MAX.unsigned_abs().into())
    }

    /// SQLite takes the file's present size if that is larger.
    fn limit(&self, db: &Connection) -> Result<()> {
        Ok(db.execute_batch(&format!("PRAGMA max_page_count = {}", self.most_pages()))?)
    }

    /// Takes some free pages out of the file. Says whether it did.
    fn shrink(&self, db: &Connection, spare: u64) -> Result<bool> {
        self.limit(db)?;
        let (pages, free) = retention::pages(db)?;
        if free <= spare && pages <= self.most_pages() {
            return Ok(false);
        }
        sql::all(db, "PRAGMA incremental_vacuum(128)", [], |_| Ok(()))?;
        Ok(retention::pages(db)?.0 < pages)
    }

    /// Frees a tenth of the file, and enough for the reserve, as far as logs and steps give that.
    fn make_room(&self, db: &mut Connection) -> Result<()> {
        self.note_full();
        self.release();
        checkpoint(db);
        let used = retention::used(db)?;
        let goal = used.saturating_sub((used / 10).max(2 * self.reserve_bytes()));
        while transact(db, |db| retention::shed(db, goal))? || transact(db, |db| self.shrink(db, 0))? {
            checkpoint(db);
        }
        Ok(())
    }

    fn put_aside(&self, why: &str) -> Result<()> {
        let aside = self.folder.join(CORRUPT);
        tracing::error!(folder = ?aside, why, "the history is corrupt, so it was moved aside and starts empty");
        self.release();
        DirBuilder::new().mode(0o700).create(&aside)?;
        // The journal goes first, since it must never meet a new file.
        for name in FILES.iter().rev().filter(|name| self.folder.join(name).exists()) {
            fs::rename(self.folder.join(name), aside.join(name))?;
        }
        self.live.clear();
        Ok(File::open(aside)?.set_modified(self.clock.now().into())?)
    }

    fn set_aside(&self) -> Option<Timestamp> {
        fs::metadata(self.folder.join(CORRUPT)).and_then(|folder| folder.modified()).ok()?.try_into().ok()
    }

    fn reserve_bytes(&self) -> u64 {
        (self.bounds.file_bytes / 8).min(LARGEST_RESERVE)
    }

    /// A reserve that does not fit would take the last room, so it goes again.
    fn reserve(&self) {
        let (path, wanted) = (self.folder.join(RESERVE), self.reserve_bytes());
        if self.size(RESERVE) != wanted
            && private(&path).and_then(|mut file| io::copy(&mut io::repeat(0).take(wanted), &mut file)).is_err()
        {
            let _ = fs::remove_file(path);
        }
    }

    /// Deletes what lies beside the database, if it is there.
    fn release(&self) {
        let _ = fs::remove_file(self.folder.join(RESERVE));
        let _ = fs::remove_dir_all(self.folder.join(CORRUPT));
    }

    fn size(&self, name: &str) -> u64 {
        fs::metadata(self.folder.join(name)).map_or(0, |file| file.len())
    }
}

fn private(path: &Path) -> io::Result<File> {
    File::options().write(true).create(true).truncate(true).mode(0o600).open(path)
}

fn transact<T>(db: &mut Connection, work: impl Fn(&Connection) -> Result<T>) -> Result<T> {
    let transaction = db.transaction_with_behavior(TransactionBehavior::Immediate)?;
    let done = work(&transaction)?;
    transaction.commit()?;
    Ok(done)
}

/// Empties the journal. If that fails, nothing is lost, and the next write tries again.
fn checkpoint(db: &Connection) {
    if let Err(error) = db.execute_batch("PRAGMA wal_checkpoint(TRUNCATE)") {
        tracing::debug!(%error, "cannot empty the history's journal");
    }
}
