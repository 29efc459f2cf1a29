//! Plans the copy of a database for a rehearsal: the settings of its temporary server, and the restore into it.
//!
//! In: the real database, and a pass with the rehearsal's metadata. Out: a [`TemporaryServerSpec`], or the
//! restore's progress. IO: none.

use bko_apps_core::api::{MariaDb, Postgres, Resources};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::quantity::Amounts;

use super::copy::Source;
use super::jobs::Jobs;
use super::task::{self, Task};
use crate::dump::job::{CA, Order, Report, URL};
use crate::job_failure::Failure;
use crate::jobs::state::ObservedJob;
use crate::jobs::{Outcome, Progress};
use crate::pass::{Pass, hash};
use crate::postgres::extensions;
use crate::postgres::spec::{self, Provider};
use crate::rehearsal_agent::Serve;
use crate::size::{MI, Wanted};

/// The memory that a temporary server gets beyond the real one's, for the agent and the restore.
const HEADROOM: i128 = 128 * MI;

/// The image, size and settings that make a temporary server behave like the real one.
pub(crate) struct TemporaryServerSpec {
    pub(crate) image: String,
    pub(crate) resources: Resources,
    /// How much of a node's disk the server may take.
    pub(crate) disk_gibibytes: u128,
    pub(crate) order: Serve,
}

/// The progress of the restore into a temporary server.
pub(crate) enum Load {
    Running(Progress),
    /// The backup of this name was restored.
    Done(String),
    Failed(Failure),
}

/// A database that a rehearsal copies.
pub(crate) struct DatabaseToCopy<'a> {
    pub(crate) database: &'a Postgres,
    /// For a preview, which has no dumps: the other app's database whose scrubbed dump is restored.
    pub(crate) source: Option<&'a Source>,
}

fn job_name(pass: &Pass<'_>) -> String {
    let uid = pass.metadata.uid.as_deref().unwrap_or_default();
    format!("rehearsal-{}", hash(&format!("{uid} {}", pass.name)))
}

impl DatabaseToCopy<'_> {
    fn task<'a>(&self, pass: &Pass<'a>) -> Result<Task<'a>, Failure> {
        Task::new(pass, &self.database.into(), (job_name(pass), task::RESTORE), pass.name, Order::default())
    }

    fn scrubbed<'a>(&self, pass: &Pass<'a>, task: Task<'a>) -> Result<Task<'a>, Failure> {
        match self.source {
            Some(source) => task.scrubbing(source, pass.config),
            None => Ok(task),
        }
    }

    /// Describes the temporary server. For an external database, whose size is unknown, it has the default size.
    pub(crate) fn temporary_server_spec(&self, pass: &Pass<'_>) -> Result<TemporaryServerSpec, Failure> {
        let (task, asked) = (self.task(pass)?, &self.database.spec);
        let image = task.scratch_image.to_owned();
        let disk_gibibytes = self.scrubbed(pass, task)?.disk_gibibytes;
        let status = self.database.status.clone().unwrap_or_default();
        let wanted = match (Provider::named(status.provider.as_deref()), &status.version) {
            (Some(provider), Some(version)) => spec::resolve(asked, provider, version, pass.config),
            _ => Ok(None),
        };
        let default = || Wanted::new(image.clone(), None, 128 * MI, Some(4096 * MI), pass.config);
        let wanted =
            wanted.and_then(|wanted| wanted.map_or_else(default, Ok)).map_err(|state| Failure::other(state.message))?;
        let settings = spec::parameters(&wanted).into_iter().chain(extensions::preloaded(&asked.extensions));
        let order = Serve {
            settings: settings.map(|(name, value)| (name.to_owned(), value)).collect(),
            extensions: asked.extensions.clone(),
            ..Serve::default()
        };
        let more = |amounts: Amounts| Amounts { memory: amounts.memory + HEADROOM, ..amounts };
        let resources = Resources::of(more(wanted.requests), more(wanted.limits));
        Ok(TemporaryServerSpec { image, resources, disk_gibibytes, order })
    }

    /// The Job that [`Self::load`] has created for the database of `pass`.
    pub(crate) fn job<'a>(pass: &Pass<'a>, jobs: &'a Jobs) -> Option<ObservedJob<'a>> {
        jobs.find(pass, &job_name(pass))
    }

    /// Advances the restore into the server at `url`. The Job gets no credentials for the real database.
    pub(crate) fn load(&self, pass: &mut Pass<'_>, jobs: &Jobs, url: String, announces_end: bool) -> Load {
        let outcome = self.task(pass).and_then(|task| self.scrubbed(pass, task)).and_then(|mut task| {
            task.files.extend([(URL.to_owned(), url), (CA.to_owned(), String::new())]);
            task.order.reader = Some(task::READER.into());
            task.order.announces_end = announces_end;
            jobs.run(pass, &task, true)
        });
        Load::of(outcome)
    }
}

impl Load {
    fn of(outcome: Result<Outcome<Report>, Failure>) -> Self {
        match outcome {
            Ok(Outcome::Running(progress)) => Self::Running(progress),
            Ok(Outcome::Succeeded(report)) => Self::Done(report.name),
            Err(failure) => Self::Failed(failure),
        }
    }
}

/// Advances the restore of a MariaDB's newest verified dump into the temporary server at `url`.
pub(crate) fn load_mariadb(real: &MariaDb, pass: &mut Pass<'_>, jobs: &Jobs, url: String) -> Load {
    let name = format!("{}-mariadb", job_name(pass));
    let task = Task::new(pass, &BackupSource::from(real), (name, task::RESTORE), pass.name, Order::default());
    Load::of(task.and_then(|mut task| {
        task.files.insert(URL.to_owned(), url);
        jobs.run(pass, &task, true)
    }))
}

/// How much of a node's disk the temporary server of a MariaDB may take.
pub(crate) fn mariadb_disk_gibibytes(real: &MariaDb) -> u128 {
    task::disk_gibibytes(BackupSource::from(real).database())
}
