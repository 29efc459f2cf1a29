//! One loop's snapshot of the rules, and of where server names lead. It is dropped when either changes.
//!
//! In: a server name. Out: its route, shared by all its connections. IO: none; a known name takes no lock.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use bko_farm_core::domains::Target;
use bko_farm_core::names::DaemonName;
use tokio::sync::watch;

use super::directory::{Directory, Life};
use super::rules::Rules;

/// Most names that are remembered: a client can spell one in countless ways.
const MOST: usize = 1024;

/// Where a connection leads.
#[derive(Debug)]
pub(super) struct Route {
    /// The name as it was sent; none where the client dialled an address.
    pub(super) sni: Option<Arc<str>>,
    /// None if it leads nowhere.
    pub(super) target: Option<Target>,
    /// The first ready address of its daemon.
    pub(super) ready: Option<(SocketAddr, Life)>,
}

impl Route {
    pub(super) fn new(sni: Option<Arc<str>>, target: Option<Target>, directory: &Directory) -> Self {
        let mut route = Self { sni, target, ready: None };
        route.ready = route.daemon().and_then(|daemon| {
            let address = *directory.get(daemon.as_str())?.ready.first()?;
            Some((address, directory.life(daemon.as_str(), address)))
        });
        route
    }

    pub(super) fn daemon(&self) -> Option<&DaemonName> {
        match &self.target {
            Some(Target::Daemon(daemon)) => Some(daemon),
            Some(Target::Api) | None => None,
        }
    }
}

pub(super) struct Routes {
    rules: Rules,
    known: HashMap<Arc<str>, Rc<Route>>,
    new_rules: watch::Receiver<Rules>,
    news: watch::Receiver<u64>,
}

impl Routes {
    pub(super) fn new(mut new_rules: watch::Receiver<Rules>, directory: &Directory) -> Self {
        let rules = new_rules.borrow_and_update().clone();
        Self { rules, known: HashMap::new(), new_rules, news: directory.subscribe() }
    }

    /// The rules as they are now.
    pub(super) fn rules(&mut self) -> &Rules {
        if self.new_rules.has_changed().unwrap_or(false) {
            self.rules = self.new_rules.borrow_and_update().clone();
            self.known.clear();
        }
        &self.rules
    }

    pub(super) fn find(&mut self, sni: &str, directory: &Directory) -> Rc<Route> {
        self.rules();
        if self.news.has_changed().unwrap_or(false) || self.known.len() > MOST {
            self.news.mark_unchanged();
            self.known.clear();
        }
        if let Some(route) = self.known.get(sni) {
            return route.clone();
        }
        let sni: Arc<str> = sni.into();
        let route = Rc::new(Route::new(Some(sni.clone()), self.rules.domains.target(&sni), directory));
        if route.ready.is_some() {
            self.known.insert(sni, route.clone());
        }
        route
    }
}
