//! Why a request to the API server failed, in words for a log. The library's own text dumps the
//! whole status. Pure.

use std::error::Error;

use kube::runtime::watcher;

/// The API server's message, or the innermost cause.
pub fn of_request(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) => status.message.clone(),
        error => innermost(error),
    }
}

/// The same for a watch.
pub fn of_watch(error: &watcher::Error) -> String {
    match error {
        watcher::Error::WatchError(status) => status.message.clone(),
        error => error.source().and_then(|cause| cause.downcast_ref()).map_or_else(|| innermost(error), of_request),
    }
}

fn innermost(error: &dyn Error) -> String {
    error.source().map_or_else(|| error.to_string(), innermost)
}

/// The reason that a loop of retries has told last.
#[derive(Debug, Default)]
pub struct Told(Option<String>);

impl Told {
    /// Whether this is another reason than the last, which it then becomes.
    pub fn is_news(&mut self, reason: &str) -> bool {
        self.0.replace(reason.to_owned()).as_deref() != Some(reason)
    }
}
