//! The Secret with the [stores](crate::stores) of a project's buildpacks.

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;

use super::context::{Pass, Step, ask};
use super::{Question, Unavailable, Write, support};
use crate::api::{Build, BuildPhase, Strategy};
use crate::project::User;
use crate::stores::{self, KEY, LAST_BUILDER, SECRET};

/// Takes the stores from the images of a build. The write comes before the build's status, so none ends without it.
pub(super) fn keep(pass: &mut Pass<'_>, references: &[String]) -> Step<Result<(), Unavailable>> {
    let mut all = Vec::new();
    for reference in references {
        match of_image(pass, reference)? {
            Ok(stores) => all.extend(stores),
            Err(unavailable) => return Ok(Err(unavailable)),
        }
    }
    let before = pass.secret_text(SECRET, KEY).unwrap_or_default();
    if let Some(stores) = all.into_iter().reduce(|one, other| stores::merge(before.as_bytes(), &one, &other)) {
        write(pass, KEY, stores);
    }
    Ok(Ok(()))
}

fn of_image(pass: &Pass<'_>, reference: &str) -> Step<Result<Option<Vec<u8>>, Unavailable>> {
    let label = match pass.observed.answers.stores.get(reference) {
        Some(Ok(Some(label))) => label,
        Some(Ok(None)) => return Ok(Ok(None)),
        Some(Err(unavailable)) => return Ok(Err(unavailable.clone())),
        None => {
            let credentials = vec![support::credentials(pass, &User::Pull(pass.id.clone()))];
            return ask(Question::Stores { reference: reference.to_owned(), credentials });
        }
    };
    let opened = stores::open(&User::Push(pass.id.clone()).token(&pass.settings.key), label);
    Ok(opened.map(Some).ok_or_else(|| {
        let why = format!("its label {} cannot be decrypted with the project's key: deploy again", stores::LABEL);
        Unavailable::Missing(why)
    }))
}

/// Tells a build with another builder in whose cache the stores are, while the project has none of its own.
pub(super) fn name_last_builder(pass: &mut Pass<'_>, build: &Build) {
    let is_of_buildpacks = |earlier: &&&Build| {
        let strategy = earlier.status.as_ref().and_then(|status| status.strategy);
        earlier.phase() == BuildPhase::Succeeded && strategy == Some(Strategy::Buildpacks)
    };
    let builder = |build: &Build| build.spec.settings.builder.as_ref().unwrap_or(&pass.config.builder).clone();
    let last = pass.builds.iter().rfind(is_of_buildpacks).map(|earlier| builder(earlier));
    if let Some(last) = last.filter(|last| *last != builder(build) && pass.secret_text(SECRET, KEY).is_none()) {
        write(pass, LAST_BUILDER, last.into_bytes());
    }
}

/// The Secret has no owner. What the app has encrypted with its key outlives the App, and so must the key.
fn write(pass: &mut Pass<'_>, key: &str, value: Vec<u8>) {
    let data = Some([(key.to_owned(), ByteString(value))].into());
    match pass.secret(SECRET) {
        Some(live) if live.data == data => {}
        Some(live) => pass.write(Write::update(&Secret { data, ..live.clone() })),
        None => {
            let mut secret = Secret { metadata: pass.metadata(SECRET.into()), data, ..Secret::default() };
            secret.metadata.owner_references = None;
            pass.write(Write::create(&secret));
        }
    }
}
