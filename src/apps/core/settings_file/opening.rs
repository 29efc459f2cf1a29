//! Detects that a change has removed a protection, for the deployer's output and the audit trail. Pure.

use kube_core::ResourceExt as _;
use serde::{Deserialize, Serialize};

use crate::api::{Access, App, Exposure, annotation};

/// On an App: the last opening by a file in its source, as `NAME=VALUE` words after [`VERSION`]. The console copies
/// it into the audit trail, since the deploy's own entry is written before the file is read.
const OPENED: &str = "shpyrd.io/opened";
const VERSION: &str = "v1 ";

/// The protections of an App whose end is announced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Guards {
    access: Access,
    internal: bool,
    rehearsed: bool,
}

impl Guards {
    /// The protections that an App's spec asks for.
    pub fn of(app: &App) -> Self {
        Self {
            access: app.spec.access.unwrap_or_default(),
            internal: app.spec.exposure == Some(Exposure::Internal),
            rehearsed: app.spec.rehearsal.enabled,
        }
    }

    /// Whether the exposure is `internal`.
    pub const fn is_internal(self) -> bool {
        self.internal
    }

    /// Says which of these protections the App no longer has.
    pub fn warning(self, app: &App) -> Option<String> {
        let (now, name) = (Self::of(app), app.name_any());
        let mut lost = Vec::new();
        if self.internal && !now.internal {
            lost.push(format!("{name} is no longer internal, and its access is {}", now.access.as_str()));
        } else if now.access.is_more_open_than(self.access) {
            lost.push(format!("access to {name} changes from {} to {}", self.access.as_str(), now.access.as_str()));
        }
        if self.rehearsed && !now.rehearsed {
            lost.push(format!("releases of {name} are no longer rehearsed"));
        }
        (!lost.is_empty()).then(|| lost.join("; "))
    }

    /// Notes on the App that the file of a build has opened it or these sites, if it has.
    pub(crate) fn record_opening(self, app: &mut App, build: u32, sites: &[(String, Access)]) {
        let now = Self::of(app);
        let mut words = Vec::from_iter(sites.iter().map(|(name, access)| format!("site.{name}={}", access.as_str())));
        if self.internal && !now.internal {
            words.push("exposure=external".to_owned());
        }
        if now.access.is_more_open_than(self.access) {
            words.push(format!("access={}", now.access.as_str()));
        }
        if words.is_empty() {
            return;
        }
        // The deploy's stamp tells this build from that of an earlier app of the same name.
        let deploy = app.annotations().get(annotation::DEPLOYED_AT).map_or("", String::as_str);
        let text = format!("{VERSION}{} build={build} deploy={deploy}", words.join(" "));
        app.annotations_mut().insert(OPENED.into(), text);
    }
}

/// The last opening of an App by a file in its source, such as `exposure=external build=3 deploy=ID`.
pub fn recorded(app: &App) -> Option<String> {
    app.annotations().get(OPENED)?.strip_prefix(VERSION).map(str::to_owned)
}
