//! Gives commits their statuses in the background, so that no forge holds a deploy up. IO: the forges.
//!
//! All of it may be lost: each App's next pass says again what is wanted, and setting a status twice changes nothing.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_apps_core::connection::{Notice, Repository};
use bko_apps_core::reconcile::Unavailable;
use bko_runtime::lock;
use bko_runtime::queue::{Key, Next, Queue};
use futures::FutureExt as _;

use crate::context::Context;

/// Apps at once. Some may wait for a slow forge.
const SENDERS: usize = 16;

#[derive(Default)]
pub(crate) struct Notices {
    queue: Queue,
    outboxes: Mutex<BTreeMap<Key, Outbox>>,
}

#[derive(Clone)]
struct Outbox {
    repository: Repository,
    /// The newest first.
    wanted: Vec<Notice>,
    sent: Vec<Notice>,
    trouble: Option<String>,
}

impl Notices {
    /// Notes what an App's commits are to say. None forgets the App.
    pub(crate) fn want(&self, key: &Key, wanted: Option<(Repository, Vec<Notice>)>) {
        let mut all = lock(&self.outboxes);
        let old = all.remove(key);
        let Some((repository, wanted)) = wanted else { return };
        if old.as_ref().is_none_or(|old| old.repository != repository || old.wanted != wanted) {
            self.queue.add(key.clone());
        }
        let (sent, trouble) = old.map(|old| (old.sent, old.trouble)).unwrap_or_default();
        all.insert(key.clone(), Outbox { repository, wanted, sent, trouble });
    }

    /// Why the App's newest commit lacks its status.
    pub(crate) fn trouble(&self, key: &Key) -> Option<String> {
        lock(&self.outboxes).get(key)?.trouble.clone()
    }
}

/// Sends, until it is dropped.
pub(crate) async fn run(context: &Arc<Context>) {
    let work = |key| send(context.clone(), key).boxed();
    context.notices.queue.run(SENDERS, &work).await;
}

async fn send(context: Arc<Context>, key: Key) -> Next {
    let outbox = lock(&context.notices.outboxes).get(&key).cloned();
    let Some(Outbox { repository, wanted, mut sent, .. }) = outbox else { return Next::Done };
    sent.retain(|notice| wanted.contains(notice));
    let (mut next, mut trouble) = (Next::Done, None);
    for (newer, notice) in wanted.iter().enumerate() {
        if sent.contains(notice) {
            continue;
        }
        match context.environment.set_status(&repository, notice).await {
            Ok(()) => sent.push(notice.clone()),
            // A force push may have taken an older commit away.
            Err(Unavailable::Missing(_)) if newer > 0 => sent.push(notice.clone()),
            Err(Unavailable::Missing(why)) => {
                let poll = Duration::from_secs(context.environment.settings().config.git_poll_seconds);
                (next, trouble) = (Next::After(poll), Some(why));
                break;
            }
            Err(Unavailable::Away(why) | Unavailable::RateLimited(why)) => {
                (next, trouble) = (Next::Retry, Some(why));
                break;
            }
        }
    }
    if let Some(outbox) = lock(&context.notices.outboxes).get_mut(&key) {
        if outbox.trouble != trouble {
            context.queue.add(key.clone());
        }
        (outbox.sent, outbox.trouble) = (sent, trouble);
    }
    next
}
