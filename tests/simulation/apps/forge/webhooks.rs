//! Webhooks on their way, and the console's route for them. The check of their signature is the real one.

use bko_apps_core::api::annotation;
use bko_apps_core::project;
use bko_simulation::{Kind, announce, percent, pick, qualified, require};
use http::{HeaderMap, HeaderName};
use serde_json::json;

use crate::apps::world::{State, second};

const SECRET: &str = "the secret of the webhook";

/// What becomes of webhooks.
#[derive(Clone, Copy, Default)]
pub(crate) enum Delivery {
    #[default]
    Sound,
    Lost,
    /// They are dropped, doubled, late and badly signed.
    Erratic,
}

struct Webhook {
    due: i64,
    /// Counts the events. It is the body too.
    event: u64,
    is_genuine: bool,
}

#[derive(Default)]
pub(crate) struct Webhooks {
    pub(crate) delivery: Delivery,
    under_way: Vec<Webhook>,
    events: u64,
    /// The latest event that has arrived.
    latest: u64,
}

impl Webhooks {
    pub(super) fn send(&mut self) {
        self.events += 1;
        let (copies, is_erratic) = match self.delivery {
            Delivery::Sound => (1, false),
            Delivery::Lost => (0, false),
            Delivery::Erratic => (pick(&[0, 1, 1, 2]), true),
        };
        if copies != 1 {
            announce("forge", if copies == 0 { "a webhook is dropped" } else { "a webhook is doubled" });
        }
        for _ in 0..copies {
            let (delay, is_genuine) = if is_erratic { (pick(&[0, 3, 30, 150]), percent(75)) } else { (0, true) };
            self.under_way.push(Webhook { due: second() + delay, event: self.events, is_genuine });
        }
    }

    pub(crate) fn have_arrived(&self) -> bool {
        self.under_way.is_empty()
    }
}

impl State {
    pub(crate) fn run_webhooks(&mut self) {
        let all = std::mem::take(&mut self.forge.webhooks.under_way).into_iter();
        let (due, later): (Vec<_>, _) = all.partition(|webhook| webhook.due <= second());
        self.forge.webhooks.under_way = later;
        due.iter().for_each(|webhook| self.receive(webhook));
    }

    fn receive(&mut self, &Webhook { event, is_genuine, .. }: &Webhook) {
        let (body, key) = (event.to_string(), if is_genuine { SECRET } else { "a guess" });
        let signature = project::keyed(key.as_bytes(), &body).parse().unwrap();
        let headers: HeaderMap = HeaderMap::from_iter([(HeaderName::from_static("x-gitea-signature"), signature)]);
        let is_signed = bko_forge::is_signed(SECRET, &headers, body.as_bytes());
        require(is_signed == is_genuine, "a signature is misjudged");
        if !is_signed {
            return announce("console", "a webhook is badly signed");
        }
        let latest = &mut self.forge.webhooks.latest;
        if event < *latest {
            announce("console", "a webhook is overtaken");
        }
        *latest = event.max(*latest);
        let Some(app) = self.projects[0].objects.list(Kind::App).next().cloned() else { return };
        let patch = json!({"metadata": {"annotations": {annotation::NOTIFIED_AT: self.fresh().to_string()}}});
        self.write(|model| model.merge(Kind::App, &qualified(&app.value), &patch));
    }
}
