//! A stream that goes on when its console is replaced, and repeats no event. Shell.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::{Duration, Instant};

use bko_api::{Lines, Reason};
use bko_api_client::{Request, failure, is_temporary, reason};
use futures::StreamExt as _;
use futures::stream::BoxStream;

use super::Backend;
use crate::api::feed::KEEP_ALIVE;
use crate::api::stream::Item;
use crate::ops::{Event, Outcome, POLL_INTERVAL, because, failed, instant};

/// How long a stream that was cut is asked for again.
const PATIENCE: Duration = Duration::from_secs(300);

/// The lines of a stream, across as many answers as it takes. Each answer begins with [`Item::Began`].
pub(crate) struct Follower<'a> {
    api: &'a Backend,
    lines: Option<BoxStream<'static, Outcome<Item>>>,
    /// Whether a console has been heard, so that one that is away is waited for.
    is_known: bool,
    lost: Option<Instant>,
    told: Told,
}

impl<'a> Follower<'a> {
    pub(crate) fn new(api: &'a Backend, is_known: bool) -> Self {
        Self { api, lines: None, is_known, lost: None, told: Told::default() }
    }

    /// The next line that is no event, or none at the end. `request` asks for what is still missing.
    pub(crate) async fn next(&mut self, request: impl Fn() -> Request<(), (), Lines<Item>>) -> Outcome<Option<Item>> {
        loop {
            match self.line(&request).await {
                Ok(Item::Alive {}) => {}
                Ok(Item::End {}) => return Ok(None),
                Ok(Item::Problem(problem)) => return Err(failure(problem)),
                Ok(Item::Event(event)) if self.told.is_new(&event) => self.api.emit(event),
                Ok(Item::Event(_)) => {}
                Ok(item) => {
                    if matches!(item, Item::Began(_)) {
                        (self.is_known, self.lost) = (true, None);
                        self.told.begin_again();
                    }
                    return Ok(Some(item));
                }
                // Nothing cuts a stream of this process.
                Err(failure) if matches!(self.api, Backend::Cluster(_)) => return Err(failure),
                Err(failure) => {
                    // The console may still count the stream that was cut.
                    let may_pass =
                        is_temporary(&failure) || (self.lost.is_some() && reason(&failure) == Some(Reason::TooMany));
                    if !may_pass || !self.is_known || self.lost.is_some_and(|since| since.elapsed() > PATIENCE) {
                        return Err(failure);
                    }
                    if self.lost.is_none() {
                        self.lost = Some(instant());
                        let warning = failure.error.map(|why| Event::Warning(format!("{why}; reconnecting")));
                        warning.into_iter().for_each(|warning| self.api.emit(warning));
                    }
                    tokio::time::sleep(2 * POLL_INTERVAL).await;
                }
            }
        }
    }

    async fn line(&mut self, request: &impl Fn() -> Request<(), (), Lines<Item>>) -> Outcome<Item> {
        let mut lines = match self.lines.take() {
            Some(lines) => lines,
            None => request().lines().await?,
        };
        let line = match self.api {
            Backend::Cluster(_) => {
                lines.next().await.ok_or_else(|| failed("the stream closed before it was complete"))?
            }
            Backend::Api(api) => {
                let cut = || {
                    because(Reason::Unavailable, format!("the response from {} was interrupted", api.client.address()))
                };
                // A console whose node has died closes nothing.
                tokio::time::timeout(3 * KEEP_ALIVE, lines.next()).await.ok().flatten().ok_or_else(cut)?
            }
        }?;
        self.lines = Some(lines);
        Ok(line)
    }
}

/// The events that were passed on. A new answer repeats many of them, such as the log of a build.
#[derive(Default)]
struct Told {
    /// By an event's hash: how often it was passed on, and how often it has come in this answer.
    counts: BTreeMap<u64, (u32, u32)>,
}

impl Told {
    fn begin_again(&mut self) {
        self.counts.values_mut().for_each(|(_, come)| *come = 0);
    }

    fn is_new(&mut self, event: &Event) -> bool {
        let mut hasher = DefaultHasher::new();
        event.to_string().hash(&mut hasher);
        let (told, come) = self.counts.entry(hasher.finish()).or_default();
        *come += 1;
        let is_new = come > told;
        *told += u32::from(is_new);
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_answer_repeats_nothing_and_a_build_may_repeat_itself() {
        let mut told = Told::default();
        let mut answer = |lines: &str| {
            told.begin_again();
            String::from_iter(lines.chars().filter(|line| told.is_new(&Event::Detail(line.to_string()))))
        };
        assert_eq!(["aab", "aabac", "d"].map(&mut answer), ["aab", "ac", "d"]);
    }
}
