//! The kinds of objects that hold data. Pure.

use std::fmt::{self, Display, Formatter};

use bko_apps_core::api::Volume;
use bko_apps_core::bindings::AddonKind;
use kube::core::ApiResource;

/// A volume, or an add-on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DataKind {
    Volume,
    Postgres,
    Redis,
    ObjectBucket,
}

impl DataKind {
    /// It takes a kind's name or its verb, in any case.
    pub(crate) fn named(text: &str) -> Option<Self> {
        let is_it = |kind: &Self| [kind.name(), kind.verb()].iter().any(|word| word.eq_ignore_ascii_case(text));
        [Self::Volume, Self::Postgres, Self::Redis, Self::ObjectBucket].into_iter().find(is_it)
    }

    pub(crate) fn addon(self) -> Option<AddonKind> {
        AddonKind::ALL.into_iter().find(|kind| Self::from(*kind) == self)
    }

    pub(crate) fn name(self) -> &'static str {
        self.addon().map_or("Volume", AddonKind::name)
    }

    /// Its word below `app` on the command line.
    pub(crate) fn verb(self) -> &'static str {
        self.addon().map_or("volumes", AddonKind::verb)
    }

    pub(super) fn resource(self) -> ApiResource {
        self.addon().map_or_else(|| ApiResource::erase::<Volume>(&()), AddonKind::resource)
    }
}

impl From<AddonKind> for DataKind {
    fn from(kind: AddonKind) -> Self {
        match kind {
            AddonKind::Postgres => Self::Postgres,
            AddonKind::Redis => Self::Redis,
            AddonKind::ObjectBucket => Self::ObjectBucket,
        }
    }
}

impl Display for DataKind {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
