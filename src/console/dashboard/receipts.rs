//! What a form has done, kept for its repeats and for the page after it. IO: the server's store, and randomness.
//!
//! A receipt holds where the browser went and the warnings. It never holds the form's input or the operation's answer,
//! which may be secret.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::time::Duration;

use bko_api::{Outcome, Problem, Reason};
use bko_runtime::lock;
use futures::FutureExt as _;
use futures::future::{self, BoxFuture};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tokio::time::{sleep, timeout};

use crate::action::Form;
use crate::visit::{Visit, own_fault};

/// The parameter of a page's query that has the id of the receipt whose warnings it shows.
pub(crate) const PARAMETER: &str = "receipt";
/// How long a repeat waits for the result of the first request.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const MOST_IN_MEMORY: usize = 1000;
const MOST_WARNINGS: usize = 50;
/// In characters.
const LONGEST_WARNING: usize = 1000;

/// Stores the receipts of forms as texts. It may forget old ones.
pub trait Receipts: Send + Sync {
    /// Stores an empty text, unless the key has a text. Only the caller that has stored it gets true.
    fn claim<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Outcome<bool>>;

    /// The text of a key.
    fn read<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Outcome<Option<String>>>;

    /// Replaces the text of a claimed key. `None` removes the key.
    fn write<'a>(&'a self, key: &'a str, text: Option<&'a str>) -> BoxFuture<'a, Outcome<()>>;
}

/// The newest receipts of this process, for a server without a database.
#[derive(Default)]
pub(crate) struct InMemory(Mutex<VecDeque<(String, String)>>);

impl Receipts for InMemory {
    fn claim<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Outcome<bool>> {
        let mut all = lock(&self.0);
        let is_new = all.iter().all(|(known, _)| known != key);
        if is_new {
            all.push_front((key.into(), String::new()));
            all.truncate(MOST_IN_MEMORY);
        }
        future::ready(Ok(is_new)).boxed()
    }

    fn read<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Outcome<Option<String>>> {
        let text = lock(&self.0).iter().find(|(known, _)| known == key).map(|(_, text)| text.clone());
        future::ready(Ok(text)).boxed()
    }

    fn write<'a>(&'a self, key: &'a str, text: Option<&'a str>) -> BoxFuture<'a, Outcome<()>> {
        let mut all = lock(&self.0);
        all.retain(|(known, _)| known != key);
        if let Some(text) = text {
            all.push_front((key.into(), text.into()));
        }
        future::ready(Ok(())).boxed()
    }
}

/// The result of a form that has succeeded.
#[derive(Deserialize, Serialize)]
pub(crate) struct Receipt {
    /// Where the browser goes. `None` if the form's own page shows the answer.
    pub(crate) location: Option<String>,
    pub(crate) warnings: Vec<String>,
}

/// A random id for the forms of one rendered page.
#[expect(clippy::disallowed_methods, reason = "two pages must not share an id")]
pub(crate) fn new_form_id() -> Outcome<String> {
    let mut bytes = [0; 12];
    getrandom::fill(&mut bytes).map_err(own_fault)?;
    Ok(hex::encode(bytes))
}

/// The same for two requests only if they send the same input from the same rendered page.
pub(crate) fn id(visit: &Visit, form: &Form) -> String {
    digest(visit, &json!([visit.address.path, visit.address.query, form]))
}

/// The session's secret is hashed too. So nobody else can use an id, or test a guessed password against it.
fn digest(visit: &Visit, value: &Value) -> String {
    hex::encode(&Sha256::digest(json!(["receipt", visit.visitor.session, value]).to_string())[..16])
}

/// The receipt with this id, if it belongs to the visitor's session and its form has succeeded.
pub(crate) async fn find(visit: &Visit, id: &str) -> Outcome<Option<Receipt>> {
    let text = visit.receipts.read(&digest(visit, &json!(id))).await?;
    Ok(text.and_then(|text| bko_base::json::from_slice(text.as_bytes()).ok()))
}

/// `None` if this request must act, and then call [`settle`]. A repeat waits for the receipt of the first request.
pub(crate) async fn claim(visit: &Visit, id: &str) -> Outcome<Option<Receipt>> {
    let key = digest(visit, &json!(id));
    let wait = async {
        while !visit.receipts.claim(&key).await? {
            if let Some(receipt) = find(visit, id).await? {
                return Ok(Some(receipt));
            }
            sleep(POLL_INTERVAL).await;
        }
        Outcome::Ok(None)
    };
    timeout(WAIT_TIMEOUT, wait).await.map_err(|_| {
        Problem::new(Reason::Unavailable, "this form was already sent, and its result is not known yet")
            .hint("check whether the change was made before you fill in a new form")
    })?
}

/// Stores the receipt of a success, or lets a form that has failed be sent again. Returns whether that has worked.
pub(crate) async fn settle(visit: &Visit, id: &str, receipt: Option<&Receipt>) -> bool {
    let (key, text) = (digest(visit, &json!(id)), receipt.map(|receipt| json!(receipt).to_string()));
    let written = visit.receipts.write(&key, text.as_deref()).await;
    written.inspect_err(|error| tracing::warn!(%error, "cannot store the result of a form")).is_ok()
}

/// The warnings in an operation's answer: its `warning`, its `warnings`, and those among its `events`.
pub(crate) fn warnings(answer: &Value) -> Vec<String> {
    let list = |name: &str| answer[name].as_array().into_iter().flatten();
    let of_events = list("events").flat_map(|event| [&event["warning"], &event["cacheWarning"]]);
    let all = Vec::from_iter(list("warnings").chain([&answer["warning"]]).chain(of_events).filter_map(Value::as_str));
    let shorten = |text: &&str| String::from_iter(text.chars().take(LONGEST_WARNING));
    let mut shown = Vec::from_iter(all.iter().take(MOST_WARNINGS).map(shorten));
    if all.len() > MOST_WARNINGS {
        shown.push(format!("these are the first {MOST_WARNINGS} of {} warnings", all.len()));
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_warning_is_found_and_their_number_is_limited() {
        let events = json!([{"warning": "c"}, {"notice": "waiting"}, {"cacheWarning": "d"}]);
        assert_eq!(warnings(&json!({"warnings": ["a"], "warning": "b", "events": events})), ["a", "b", "c", "d"]);
        assert!(warnings(&json!(["a"])).is_empty() && warnings(&Value::Null).is_empty());
        let many = warnings(&json!({"warnings": vec!["é".repeat(2000); 60]}));
        assert_eq!((many.len(), many[0].chars().count()), (51, 1000));
        assert_eq!(many[50], "these are the first 50 of 60 warnings");
    }
}
