//! The catalogue of templates.

use bko_api::need::SIGNED_IN;
use bko_api::{Call, Endpoint, Operation};

use crate::api::console::Console;
use crate::import::catalogue::{Template, TemplateList};
use crate::ops::{Outcome, settings};
use crate::repositories::api::connection::asker;

pub(crate) const LIST_TEMPLATES: Operation<(), (), TemplateList> =
    Operation::get("/api/templates", "listTemplates", SIGNED_IN).summary("Lists the templates of the catalogue.");
pub(crate) const GET_TEMPLATE: Operation<(), (), Template> =
    Operation::get("/api/templates/{name}", "getTemplate", SIGNED_IN).summary("Returns the files of a template.");

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![LIST_TEMPLATES.serve(list), GET_TEMPLATE.serve(template)]
}

async fn list(call: Call) -> Outcome<TemplateList> {
    let console = call.state::<Console>()?;
    let config = settings(console.client.clone()).await?;
    console.catalogue.list(&config, asker(&call)).await
}

async fn template(call: Call) -> Outcome<Template> {
    find(&call, call.parameter("name")).await
}

pub(crate) async fn find(call: &Call, name: &str) -> Outcome<Template> {
    let console = call.state::<Console>()?;
    let config = settings(console.client.clone()).await?;
    console.catalogue.template(name, &config, asker(call)).await
}
