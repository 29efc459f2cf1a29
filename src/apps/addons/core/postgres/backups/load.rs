//! The copy of a database in a rehearsal: what its scratch server is like, and the restore that fills it.

use bko_apps_core::api::{Postgres, Resources};
use bko_apps_core::quantity::Amounts;

use super::copy::Source;
use super::jobs::{self, Jobs, Outcome};
use super::pod::{self, Task};
use crate::dump::job::Order;
use crate::pass::{Pass, hash};
use crate::postgres::extensions;
use crate::postgres::external::Access;
use crate::postgres::spec::{self, Provider};
use crate::scratch::Serve;
use crate::size::{MI, Wanted};

/// What the watcher and the load take beside the memory of the real server.
const HEADROOM: i128 = 128 * MI;

/// A scratch server that is like a real one.
pub(crate) struct Twin {
    pub(crate) image: String,
    pub(crate) resources: Resources,
    /// The most that it may take of a node's disk, in GiB.
    pub(crate) room: u128,
    pub(crate) order: Serve,
}

/// How far the restore is.
pub(crate) enum Load {
    Running(String),
    /// With the name of the backup.
    Done(String),
    Failed(String),
}

/// The copy of one database. A [`Pass`] for it has the metadata of the rehearsal, whose Job the restore is.
pub(crate) struct Copying<'a> {
    pub(crate) database: &'a Postgres,
    /// What a preview has in place of dumps of its own.
    pub(crate) source: Option<&'a Source>,
}

impl Copying<'_> {
    fn task<'a>(&self, pass: &Pass<'a>) -> Result<Task<'a>, String> {
        let uid = pass.metadata.uid.as_deref().unwrap_or_default();
        let name = format!("rehearsal-{}", hash(&format!("{uid} {}", pass.name)));
        let status = self.database.status.clone().unwrap_or_default();
        jobs::task(pass, (self.database, &status), (name, pod::RESTORE), pass.name, Order::default())
    }

    fn scrubbed<'a>(&self, pass: &Pass<'a>, task: Task<'a>) -> Result<Task<'a>, String> {
        match self.source {
            Some(source) => task.scrubbing(source, pass.config),
            None => Ok(task),
        }
    }

    /// That of an external database has the default size.
    pub(crate) fn twin(&self, pass: &Pass<'_>) -> Result<Twin, String> {
        let (task, asked) = (self.task(pass)?, &self.database.spec);
        let image = task.scratch_image.to_owned();
        let room = self.scrubbed(pass, task)?.room;
        let status = self.database.status.clone().unwrap_or_default();
        let wanted = match (Provider::named(status.provider.as_deref()), &status.version) {
            (Some(provider), Some(version)) => spec::resolve(asked, provider, version, pass.config),
            _ => Ok(None),
        };
        let default = || Wanted::new(image.clone(), None, 128 * MI, Some(4096 * MI), pass.config);
        let wanted = wanted.and_then(|wanted| wanted.map_or_else(default, Ok)).map_err(|state| state.message)?;
        let settings = spec::parameters(&wanted).into_iter().chain(extensions::preloaded(&asked.extensions));
        let order = Serve {
            settings: settings.map(|(name, value)| (name.to_owned(), value)).collect(),
            extensions: asked.extensions.clone(),
            ..Serve::default()
        };
        let more = |amounts: Amounts| Amounts { memory: amounts.memory + HEADROOM, ..amounts };
        Ok(Twin { image, resources: Resources::of(more(wanted.requests), more(wanted.limits)), room, order })
    }

    /// Takes the restore into the server at `url` a step further. Its Job gets no way into the real database.
    pub(crate) fn load(&self, pass: &mut Pass<'_>, jobs: &Jobs, url: String) -> Load {
        let mut task = match self.task(pass).and_then(|task| self.scrubbed(pass, task)) {
            Ok(task) => task,
            Err(why) => return Load::Failed(why),
        };
        (task.access, task.order.reader) = (Access { url: Some(url), ca: String::new() }, Some("bko_dump".into()));
        match jobs.run(pass, &task, true) {
            Outcome::Running(how) => Load::Running(how),
            Outcome::Good(report) => Load::Done(report.name),
            Outcome::Failed(problem) => Load::Failed(problem.line()),
        }
    }
}
