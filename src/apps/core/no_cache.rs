//! A request to build once without the cache, on its way from the App to the Build and to the build's Job. Pure.

use kube_core::ResourceExt as _;

use crate::api::{App, Build, BuildPhase, annotation};
use crate::rehearsal_request::is_rehearsal_build;

/// On an App, it identifies the deploy or rebuild that must not use the cache. That request's Build has it too.
const ANNOTATION: &str = "shpyrd.io/no-cache";

/// A text that changes with each deploy and each rebuild.
fn latest_request(app: &App) -> String {
    let stamp = |name: &str| app.annotations().get(name).cloned().unwrap_or_default();
    format!("{}/{}", stamp(annotation::DEPLOYED_AT), stamp(annotation::REBUILD_AT))
}

/// Turns the cache off for the deploy or rebuild that has just been written into the App.
pub fn request(app: &mut App) {
    let request = latest_request(app);
    app.annotations_mut().insert(ANNOTATION.into(), request);
}

/// Marks a new Build if it answers such a request. A superseded build has built nothing, so its successor is marked too.
pub fn mark(app: &App, earlier: &[&Build], mut build: Build) -> Build {
    let request = latest_request(app);
    let has_answered =
        |old: &&Build| old.annotations().get(ANNOTATION) == Some(&request) && old.phase() != BuildPhase::Superseded;
    let is_open = app.annotations().get(ANNOTATION) == Some(&request) && !earlier.iter().any(has_answered);
    if is_open && !build.spec.automatic && !is_rehearsal_build(&build) {
        build.annotations_mut().insert(ANNOTATION.into(), request);
    }
    build
}

/// Whether a Build must not use the cache.
pub fn is_marked(build: &Build) -> bool {
    build.annotations().contains_key(ANNOTATION)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_build_that_answers_the_request_skips_the_cache() {
        let skips = |app: &App, earlier: &[&Build]| is_marked(&mark(app, earlier, Build::default()));
        let mut app = App::default();
        assert!(!skips(&app, &[]));
        request(&mut app);
        let mut first = mark(&app, &[], Build::default());
        assert!(is_marked(&first) && !skips(&app, &[&first]));
        first.status.get_or_insert_default().phase = Some(BuildPhase::Superseded);
        assert!(skips(&app, &[&first]));

        let mut of_new_commit = Build::default();
        of_new_commit.spec.automatic = true;
        assert!(!is_marked(&mark(&app, &[], of_new_commit)));
        app.annotations_mut().insert(annotation::REBUILD_AT.into(), "later".into());
        assert!(!skips(&app, &[]));
    }
}
