//! The last lines of instances that have some words, and those to come. Each says where to go on after it. Shell.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};

use bko_apps_drains::store::wire::Around;
use bko_base::dns;
use bko_base::mask::Masker;
use bko_runtime::lock;
use k8s_openapi::jiff::Timestamp;
use sha2::{Digest as _, Sha256};

use super::excerpt::Excerpt;
use super::listing::Listing;
use super::merged::{Entry, LogsQuery, of_instances, resume};
use crate::logs::colour;
use crate::ops::context::{Context, Outcome, usage};

/// The most lines to begin with.
const SHOWN: u32 = 500;
/// So many of each instance are searched for them, as far as all fit into the room, which is in bytes.
const SEARCHED: u32 = 10_000;
const ROOM: usize = 4 << 20;
/// The most pods that a position names. It has to fit into an address.
const PODS: usize = 64;

/// The words of a search, and its phrases in double quotes. Quotes inside a word, as in `"level":"error"`, are text.
pub(crate) fn terms(search: &str) -> Vec<&str> {
    let (mut all, mut rest) = (Vec::new(), search.trim());
    while !rest.is_empty() {
        let quoted = rest.strip_prefix('"').and_then(|inner| inner.split_once('"'));
        let phrase =
            quoted.filter(|(text, after)| !text.is_empty() && after.chars().next().is_none_or(char::is_whitespace));
        let (term, after) = phrase.or_else(|| rest.split_once(char::is_whitespace)).unwrap_or((rest, ""));
        all.push(term);
        rest = after.trim_start();
    }
    all
}

/// Whether a line has all words, in lower case, outside what is masked. Otherwise a search could spell out a secret.
pub(crate) fn has_words(line: &str, words: &[String], masker: Option<&Masker>) -> bool {
    let has_all = |text: String| words.iter().all(|word| text.contains(word));
    let text = colour::plain(line);
    has_all(text.to_lowercase()) && masker.is_none_or(|masker| has_all(masker.text(&text).to_lowercase()))
}

/// Which lines are wanted.
pub(crate) struct Search {
    process: Option<String>,
    pod: Option<String>,
    /// In lower case.
    words: Vec<String>,
    around: Around,
    follow: bool,
    after: Option<Position>,
    masker: Option<Arc<Masker>>,
}

impl Search {
    /// `of` is a process type, perhaps with `/` and a pod. `after` is the id of a line.
    pub(crate) fn new(
        of: Option<&str>,
        words: Option<&str>,
        around: Around,
        follow: bool,
        after: Option<&str>,
    ) -> Outcome<Self> {
        around.validate().map_err(usage)?;
        let mut names = of.into_iter().filter(|of| !of.is_empty()).flat_map(|of| of.splitn(2, '/')).map(str::to_owned);
        let (process, pod) = (names.next(), names.next());
        if process.as_ref().is_some_and(|name| !dns::is_label(name)) {
            return Err(usage(
                "of: expected the name of a process type, such as web, optionally followed by / and a pod",
            ));
        }
        let wrong = || usage("after: expected the id of a line, and follow=true");
        let after = after.map(|id| Position::read(id).filter(|_| follow).ok_or_else(wrong)).transpose()?;
        let words = terms(words.unwrap_or_default()).into_iter().map(str::to_lowercase).collect();
        Ok(Self { process, pod, words, around, follow, after, masker: None })
    }

    /// The same for a reader from whom this hides secrets.
    pub(crate) fn masked_by(self, masker: Option<Arc<Masker>>) -> Self {
        Self { masker, ..self }
    }

    fn finds(&self, entry: &Entry) -> bool {
        self.pod.as_ref().is_none_or(|pod| *pod == entry.pod)
            && (self.words.is_empty() || has_words(&entry.message, &self.words, self.masker.as_deref()))
    }

    /// `emit` gets each line with whether it is only context, and its id if it has one.
    pub(crate) async fn run<F: Future<Output = Outcome>>(
        &self,
        ctx: &Context,
        listing: Arc<Listing>,
        emit: impl Fn((Entry, bool), Option<String>) -> F,
    ) -> Outcome {
        let tail = Some(if self.words.is_empty() { SHOWN } else { SEARCHED });
        let query = LogsQuery { process: self.process.clone(), tail, ..LogsQuery::default() };
        let excerpt = Mutex::new(Excerpt::new(self.around));
        let start = match &self.after {
            Some(position) => position.clone(),
            None => {
                let (position, mut lines) = self.so_far(ctx, &query, &listing, &excerpt).await?;
                while let Some(line) = lines.pop_front() {
                    emit(line, lines.is_empty().then(|| position.id())).await?;
                }
                position
            }
        };
        if !self.follow {
            return Ok(());
        }
        let position = Mutex::new(start.clone());
        let take = |entry: Entry| {
            lock(&position).pass(&entry.pod, entry.time);
            let is_match = self.finds(&entry);
            let lines = lock(&excerpt).take(entry, is_match);
            // The position is behind all of them, so only the last has it.
            let count = lines.len();
            let send = |(line, number)| emit(line, (number == count).then(|| lock(&position).id()));
            let sends = Vec::from_iter(lines.into_iter().zip(1..).map(send));
            async move {
                for sent in sends {
                    sent.await?;
                }
                Outcome::Ok(())
            }
        };
        resume(ctx, &query, &listing, |pod| start.of(pod), take).await
    }

    async fn so_far(
        &self,
        ctx: &Context,
        query: &LogsQuery,
        listing: &Listing,
        excerpt: &Mutex<Excerpt>,
    ) -> Outcome<(Position, VecDeque<(Entry, bool)>)> {
        let found = Mutex::new((Position::default(), VecDeque::new()));
        let take = |entry: Entry| {
            let (position, lines) = &mut *lock(&found);
            position.pass(&entry.pod, entry.time);
            let is_match = self.finds(&entry);
            lines.extend(lock(excerpt).take(entry, is_match));
            lines.drain(..lines.len().saturating_sub(SHOWN as usize));
            std::future::ready(Ok(()))
        };
        of_instances(ctx, query, ROOM, listing, take).await?;
        Ok(std::mem::take(&mut *lock(&found)))
    }
}

/// How far the log of each pod has been read. Pods do not keep pace with each other, so one time would not do.
#[derive(Clone, Debug, Default, PartialEq)]
struct Position {
    /// By the key of a pod's name.
    latest: BTreeMap<String, Timestamp>,
}

impl Position {
    /// Stands for all pods that are not named, once some have been dropped.
    const OTHERS: &str = "";

    fn key(pod: &str) -> String {
        hex::encode(&Sha256::digest(pod)[..4])
    }

    fn of(&self, pod: &str) -> Option<Timestamp> {
        self.latest.get(&Self::key(pod)).or(self.latest.get(Self::OTHERS)).copied()
    }

    /// Of too many pods, the one that has been silent for longest is dropped.
    fn pass(&mut self, pod: &str, time: Timestamp) {
        self.raise(Self::key(pod), time);
        if self.latest.len() > PODS
            && let Some((key, time)) =
                self.latest.iter().filter(|(key, _)| *key != Self::OTHERS).min_by_key(|(_, time)| **time)
        {
            let (key, time) = (key.clone(), *time);
            self.latest.remove(&key);
            self.raise(Self::OTHERS.into(), time);
        }
    }

    fn raise(&mut self, key: String, time: Timestamp) {
        let latest = self.latest.entry(key).or_insert(time);
        *latest = time.max(*latest);
    }

    fn id(&self) -> String {
        Vec::from_iter(self.latest.iter().map(|(key, time)| format!("{key}.{}", time.as_nanosecond()))).join("_")
    }

    fn read(id: &str) -> Option<Self> {
        let one = |part: &str| {
            let (key, nanos) = part.split_once('.')?;
            Some((key.to_owned(), Timestamp::from_nanosecond(nanos.parse::<u64>().ok()?.into()).ok()?))
        };
        let latest: BTreeMap<_, _> = id.split('_').map(one).collect::<Option<_>>()?;
        (latest.len() <= PODS + 1).then_some(Self { latest })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::new(second, 1).unwrap()
    }

    #[test]
    fn each_pod_goes_on_after_its_own_last_line_and_a_new_one_from_its_start() {
        let mut position = Position::default();
        [("a", 2), ("b", 7), ("b", 6)].into_iter().for_each(|(pod, second)| position.pass(pod, at(second)));
        let read = Position::read(&position.id()).unwrap();
        assert_eq!(["a", "b", "c"].map(|pod| read.of(pod)), [Some(at(2)), Some(at(7)), None]);
        assert_eq!(["", "a", "a.-1", "a.1_"].map(Position::read), [None, None, None, None]);
    }

    #[test]
    fn a_position_stays_short_and_repeats_no_line_of_a_pod_that_it_drops() {
        let mut position = Position::default();
        (1..=1000).for_each(|second| position.pass(&format!("pod-{second}"), at(second)));
        let read = Position::read(&position.id()).unwrap();
        assert!(position.id().len() < 2000);
        assert!((1..=1000).all(|second| read.of(&format!("pod-{second}")) >= Some(at(second))));
        assert_eq!(read.of("pod-990"), Some(at(990)));
    }

    #[test]
    fn a_search_does_not_see_what_is_masked() {
        let message = "signing in with correct-horse-battery".into();
        let entry = Entry { time: at(1), instance: "web.1".into(), pod: "shop-a".into(), message };
        let search = |words| Search::new(None, Some(words), Around::default(), false, None).unwrap();
        let masker = Arc::new(Masker::new(["correct-horse-battery"]));
        let finds = |words| search(words).masked_by(Some(Arc::clone(&masker))).finds(&entry);
        assert!(search("signing corr").finds(&entry) && finds("signing") && !finds("signing corr"));
    }

    #[test]
    fn a_line_is_found_by_all_words_in_any_case_and_through_its_colours() {
        let message = "\x1b[31mTime\x1b[0mout of GET /cart".into();
        let entry = Entry { time: at(1), instance: "web.1".into(), pod: "shop-a".into(), message };
        let finds = |of, words| Search::new(of, words, Around::default(), false, None).unwrap().finds(&entry);
        assert!(finds(None, None) && finds(Some("web/shop-a"), Some("get TIMEOUT")));
        assert!(!finds(None, Some("get post")) && !finds(None, Some("31m")) && !finds(Some("web/shop-b"), None));
        assert!(finds(None, Some(r#""timeout of get" cart"#)) && !finds(None, Some(r#""of timeout""#)));
        assert_eq!(terms(r#" a "b c"  "level":"error" "open "#), ["a", "b c", r#""level":"error""#, r#""open"#]);
        assert!(Search::new(Some("a,b=c"), None, Around::default(), false, None).is_err());
    }
}
