//! The catalogue of templates.

use axum::http::Method;
use bko_api::{Call, Endpoint, Need, Route};

use crate::api::console::Console;
use crate::import::catalogue::{Template, TemplateList};
use crate::ops::{Outcome, settings};
use crate::repositories::api::connection::asker;

pub(crate) fn endpoints() -> Vec<Endpoint> {
    let get = |path, id, summary| Route::new(Method::GET, path, id, Need::SignIn, summary);
    vec![
        get("/api/templates", "listTemplates", "Lists the templates of the catalogue.").gives(answers!(list)),
        get("/api/templates/{name}", "getTemplate", "Returns the files of a template.").gives(answers!(template)),
    ]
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
