//! The loop that keeps previews, beside the passes of Apps, which then build and run each as any other.
//!
//! Its keys are parents. An app that has no previews and asks for none causes no request. IO: the API server.

mod memory;
mod pass;
mod project;

use std::sync::Arc;
use std::time::Duration;

use bko_apps_core::preview;
use bko_runtime::controller::Controller;
use bko_runtime::queue::Key;
use k8s_openapi::api::core::v1::Namespace;
use kube::core::ObjectMeta;

use self::memory::Memories;
use crate::caches::{Outline, is_project};
use crate::context::Context;

/// Passes at once. Each may hold an archive on the disk.
const PASSES: usize = 4;
/// Between two searches for namespaces that have lost both their App and their parent.
const SWEEP_INTERVAL: Duration = Duration::from_secs(3600);

/// Runs until it is dropped. The caches must be filled.
pub(crate) async fn run(context: &Arc<Context>) {
    context.caches.apps.subscribe(context, app_changed);
    context.caches.apps.all().iter().for_each(|app| app_changed(context, None, Some(app)));
    let memories = Arc::new(Memories::default());
    let passes = Controller::new("previews", &context.previews, PASSES)
        .counting_failures(context.metrics.failure_counter())
        .run(|key| pass::run(context.clone(), memories.clone(), key));
    futures::join!(passes, sweep(context));
}

fn app_changed(context: &Context, old: Option<&Outline>, new: Option<&Outline>) {
    for app in old.into_iter().chain(new) {
        let key = Key::of(&app.metadata);
        if app.has_previews() && is_project(&key) {
            context.previews.add(key);
        }
        queue_parent(context, &app.metadata);
    }
}

fn queue_parent(context: &Context, metadata: &ObjectMeta) {
    if let Some(parent) = preview::parent(metadata) {
        context.previews.add(Key::new(bko_apps_core::project::namespace(parent), parent));
    }
}

async fn sweep(context: &Context) {
    loop {
        match context.requests.of::<Namespace>(None).list_metadata(preview::PARENT).await {
            Ok(all) => all.iter().for_each(|namespace| queue_parent(context, namespace)),
            Err(error) => tracing::warn!(%error, "cannot look for the namespaces of previews"),
        }
        tokio::time::sleep(SWEEP_INTERVAL).await;
    }
}
