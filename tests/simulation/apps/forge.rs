//! The forge, with the one repository that the first project is connected to, and the source store.
//!
//! It stands where the controller's client of forges does. So it keeps one comment for each key, as that client does.

mod people;
mod webhooks;

use std::collections::{BTreeMap, BTreeSet};

use bko_apps_controller::Lookup;
use bko_apps_core::connection::{Check, Notice, Progress};
use bko_apps_core::preview::Request;
use bko_apps_core::reconcile::Unavailable;
use bko_simulation::{Weather, announce, percent, require, say, travel, wall};
use jiff::Timestamp;

pub(crate) use self::people::{CANARY, Origin, PREVIEWS_VALUE};
pub(crate) use self::webhooks::Delivery;
use self::webhooks::Webhooks;
use crate::apps::world::{State, World, second};

const TOKEN: &str = "canary of the repository";
/// The one check that a commit of the main branch has to pass.
const CHECK: &str = "test";

/// A pull request. Its number is one more than its place in [`Forge::pulls`].
pub(crate) struct Pull {
    /// The project with the name of its preview.
    pub(crate) at: usize,
    pub(crate) origin: Origin,
    pub(crate) is_open: bool,
    /// Whether its last push is older than a preview may become.
    pub(crate) is_stale: bool,
    /// All that were ever its head.
    pub(crate) commits: Vec<String>,
    pub(crate) head: String,
    /// By key.
    pub(crate) comments: BTreeMap<String, String>,
    updated: Timestamp,
}

#[derive(Default)]
pub(crate) struct Forge {
    /// The commits of the main branch. Empty in a story without a forge.
    pub(crate) main: Vec<String>,
    pub(crate) pulls: Vec<Pull>,
    /// The commits that a member has ever approved.
    pub(crate) approved: BTreeSet<String>,
    /// By the id of their project and their hash.
    pub(crate) archives: BTreeSet<(String, String)>,
    pub(crate) is_silent: bool,
    pub(crate) webhooks: Webhooks,
    /// By commit and name.
    statuses: BTreeMap<(String, String), Progress>,
    /// How often the controller has changed something here.
    changes: u64,
}

/// The hash of a commit's archive. It ends in the same flavour.
pub(crate) fn archive(commit: &str) -> String {
    format!("{commit:0>64}")
}

impl Forge {
    pub(crate) fn pull(&mut self, number: u32) -> &mut Pull {
        &mut self.pulls[number as usize - 1]
    }

    pub(crate) fn status(&self, commit: &str, name: &str) -> Option<Progress> {
        self.statuses.get(&(commit.into(), name.into())).copied()
    }

    pub(crate) fn has_passed(&self, commit: &str) -> bool {
        self.status(commit, CHECK) == Some(Progress::Success)
    }

    pub(crate) fn checks(&self, commit: &str) -> Vec<Check> {
        let own = self.statuses.iter().filter(|((of, _), _)| of == commit);
        own.map(|((_, name), state)| Check { name: name.clone(), state: *state }).collect()
    }

    /// Returns whether that is a change. A webhook tells of each, also of the controller's own.
    fn report(&mut self, commit: &str, name: &str, state: Progress) -> bool {
        let is_news = self.statuses.insert((commit.into(), name.into()), state) != Some(state);
        if is_news {
            say("forge", format_args!("{name} of {commit:.7} is {state:?}"));
            self.webhooks.send();
        }
        is_news
    }
}

impl State {
    pub(crate) fn open_requests(&mut self) -> Vec<Request> {
        self.note_answer();
        let open = (1..).zip(&self.forge.pulls).filter(|(_, pull)| pull.is_open);
        let listed = |(number, pull): (u32, &Pull)| Request {
            number,
            head: pull.head.clone(),
            from_fork: pull.origin == Origin::Fork,
            updated: pull.updated,
            ..Request::default()
        };
        open.map(listed).collect()
    }

    pub(crate) fn comment(&mut self, number: u32, key: &str, text: &str) {
        let pull = self.forge.pull(number);
        let is_change = pull.comments.insert(key.into(), text.into()).as_deref() != Some(text);
        if is_change {
            say("forge", format_args!("the comment on #{number} is {text:?}"));
            pull.updated = wall(0);
        }
        require(pull.comments.len() == 1, format_args!("a pull request has two comments: #{number}"));
        self.count_write(is_change);
    }

    pub(crate) fn take_notice(&mut self, notice: &Notice) {
        let is_change = self.forge.report(&notice.commit, &notice.name, notice.state);
        self.count_write(is_change);
    }

    pub(crate) fn store_commit(&mut self, commit: &str, id: &str) -> String {
        self.check_approval(commit);
        let is_change = self.forge.archives.insert((id.into(), archive(commit)));
        self.count_write(is_change);
        archive(commit)
    }

    fn count_write(&mut self, is_change: bool) {
        (self.servers.writes, self.last_write) = (self.servers.writes + 1, second());
        self.forge.changes += u64::from(is_change);
    }
}

impl World {
    /// A request of the controller. While there are faults, it may be slow, and be lost before or after its effect.
    pub(crate) fn ask_forge<'a, T: Send + 'a>(
        &'a self,
        token: &str,
        serve: impl FnOnce(&mut State) -> T + Send + 'a,
    ) -> Lookup<'a, T> {
        require(token == TOKEN, "the forge is asked without its token");
        let has_faults = self.state().servers.weather != Weather::default();
        let weather = Weather { slow: if has_faults { 3 } else { 0 }, ..Weather::default() };
        let fail = |what| {
            announce("forge", what);
            Err(Unavailable::Away("the forge does not answer".into()))
        };
        Box::pin(async move {
            travel(weather).await;
            if self.state().forge.is_silent || has_faults && percent(5) {
                return fail("a request to the forge is lost");
            }
            let before = self.state().forge.changes;
            let answer = serve(&mut self.state());
            if self.state().forge.changes != before {
                self.after_step();
            }
            travel(weather).await;
            if has_faults && percent(25) { fail("a reply of the forge is lost") } else { Ok(answer) }
        })
    }
}
