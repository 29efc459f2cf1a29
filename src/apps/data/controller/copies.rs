//! Finds the database of another app that one of a preview may be a copy of. IO: the API server.

use bko_apps_core::api::Postgres;
use bko_apps_core::preview::data;
use bko_apps_core::{project, validate};
use bko_apps_data_core::backups::dump::Source;
use bko_runtime::requests::Error;
use k8s_openapi::api::core::v1::{Namespace, Secret};

use crate::context::Context;

/// `None` if it claims to be no copy. The inner error says why it gets none.
pub(crate) async fn source(context: &Context, copy: &Postgres) -> Result<Option<Result<Source, String>>, Error> {
    let Some((app, name)) = data::claimed(copy) else { return Ok(None) };
    // Both become parts of paths.
    if let Err(fault) = validate::name(app).and_then(|()| bko_apps_data_core::names::check(name)) {
        return Ok(Some(Err(format!("recovery.from: {fault}"))));
    }
    let (requests, namespace) = (&context.requests, project::namespace(app));
    let namespaces = requests.of::<Namespace>(None);
    let own = namespaces.get_metadata(copy.metadata.namespace.as_deref().unwrap_or_default()).await?;
    let other = namespaces.get_metadata(&namespace).await?.filter(|it| it.deletion_timestamp.is_none());
    let consent = match data::consent(&own.unwrap_or_default(), (app, name), &other.unwrap_or_default()) {
        Ok(consent) => consent,
        Err(why) => return Ok(Some(Err(why))),
    };
    let found = requests.of::<Postgres>(Some(&namespace)).get::<Postgres>(name).await?;
    let secrets = requests.of::<Secret>(Some(&namespace)).list::<Secret>("").await?;
    Ok(Some(Source::new(copy, consent.scrub, (found, &secrets), &context.settings.key)))
}
