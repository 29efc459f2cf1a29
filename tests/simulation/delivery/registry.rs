//! The resolver of the simulation: a registry that is slow or down, and whose tags move.

use std::sync::Arc;

use bko_delivery::resolver::{Class, Failure, Request, Resolve, Resolved, reason};
use bko_delivery_core::manifest::DataSetRef;
use bko_delivery_core::package::{Image, Package};
use bko_simulation::{announce, travel};

use crate::delivery::user::Quality;
use crate::delivery::world::World;

#[derive(Default)]
pub(crate) struct Registry {
    pub(crate) is_down: bool,
    moves: usize,
}

/// Whether the tag of this wish has ever named the digest.
pub(crate) fn is_of(digest: &str, serial: usize) -> bool {
    digest.starts_with(&format!("sha256:{serial:03}"))
}

impl World {
    /// Every tag gets another digest.
    pub(crate) fn move_tags(&self) {
        announce("registry", "tags move");
        self.state().registry.moves += 1;
    }
}

#[async_trait::async_trait]
impl Resolve for World {
    async fn resolve(&self, request: &Request) -> Result<Resolved, Failure> {
        let serial: usize = request.tag.strip_suffix(".0.0").unwrap().parse().unwrap();
        let tagged = format!("sha256:{serial:03}{:03}{:058}", self.state().registry.moves, 0);
        let weather = self.state().weather;
        travel(weather).await;
        let wish = self.state().facts.wishes[serial];
        if self.state().registry.is_down {
            announce("registry", "a resolution fails");
            return Err(Failure::new(Class::Passing, reason::PULL_FAILED, "503"));
        }
        if wish.quality == Quality::Refused {
            return Err(Failure::new(Class::Permanent, reason::INVALID_PACKAGE, "no package"));
        }
        let digest = request.digest.clone().unwrap_or(tagged.clone());
        let mut package = Package {
            image: Some(Image { reference: "registry.example/image".into(), digest: digest.clone() }),
            semantic: [("model".to_owned(), digest.clone().into_bytes())].into(),
            digest,
            ..Package::default()
        };
        package.transform.spec.mode = serde_json::from_value(wish.mode().into()).unwrap();
        package.transform.spec.inputs = vec![DataSetRef { dataset: Some("rows".into()), ..DataSetRef::default() }];
        let tag_moved = Some(tagged).filter(|tagged| *tagged != package.digest);
        Ok(Resolved { package: Arc::new(package), tag_moved, ..Resolved::default() })
    }
}
