//! Scrape objects, alerts and dashboards. They serve every family and belong to none, so they are joined here.

use bko_core::bundle::embedded::Folder;
use bko_core::family::Family;
use bko_engine::cli::platform::Extension;
use include_dir::include_dir;

static FOLDERS: [Folder; 1] = [("manifests/monitors", include_dir!("$CARGO_MANIFEST_DIR/manifests/monitors"))];

/// The monitors, as a part of an executable.
pub(crate) const MONITORS: Extension = Extension::new(Family::new("monitors", "", &FOLDERS));
