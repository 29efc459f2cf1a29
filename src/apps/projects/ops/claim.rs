//! How somebody who is no platform-admin gets the name of a new project. Shell.
//!
//! A namespace names its creator, so a project counts for as long as it holds anything, whoever has its roles.

use std::num::NonZeroUsize;

use bko_apps_core::api::label;
use bko_apps_core::project;
use bko_base::json;
use bko_base::object::Live;
use k8s_openapi::api::core::v1::Namespace;
use kube::api::{DeleteParams, ListParams, PostParams, VersionMatch};
use kube::{Api, ResourceExt as _};

use super::{kept, lifecycle};
use crate::ops::context::{Context, Failure, Outcome, ask, failed, refused, unless};

/// On a namespace: the uuid of the person who has claimed it.
const CREATOR: &str = "shpyrd.io/creator";

/// Makes the project's namespace for a person. Of all who ask for a name at once, one gets it.
pub(crate) async fn claim(ctx: &Context, person: &str, most: Option<NonZeroUsize>) -> Outcome {
    lifecycle::outlast_deletion(ctx).await?;
    let found = lifecycle::namespace(ctx).await?;
    // A creation that was interrupted can be repeated.
    let is_unfinished =
        |found: &Namespace| found.labels().get(CREATOR).is_some_and(|it| it == person) && !kept::has_had_app(found);
    if found.as_ref().is_some_and(|found| !is_unfinished(found)) {
        return Err(taken(&ctx.name));
    }
    let of_person = ListParams::default().labels(&format!("{CREATOR}={person}"));
    require_room(ctx, &of_person, most).await?;
    if found.is_some() {
        return Ok(());
    }
    let version = make_namespace(ctx, person).await?.resource_version().unwrap_or_default();
    // Requests at once have all found room. The list as of this very write has just those that came before it.
    let room = require_room(ctx, &of_person.at(&version).matching(VersionMatch::Exact), most).await;
    if room.is_err() {
        let (all, name) = (Api::<Namespace>::all(ctx.client.clone()), &ctx.namespace);
        ask(format!("delete namespace {name}"), unless(404, all.delete(name, &DeleteParams::background()))).await?;
    }
    room
}

pub(crate) fn taken(name: &str) -> Failure {
    refused(format!("the name \"{name}\" is taken")).hint("choose another name, or ask a platform-admin")
}

async fn make_namespace(ctx: &Context, person: &str) -> Outcome<Namespace> {
    let objects = project::objects(&ctx.name, &ctx.config().await?);
    let object = objects.iter().find(|it| Live(it).kind() == Some("Namespace"));
    let mut namespace: Namespace = json::from_value(object.ok_or_else(|| failed("a project has no namespace"))?)?;
    namespace.labels_mut().insert(CREATOR.into(), person.into());
    let (all, params) = (Api::<Namespace>::all(ctx.client.clone()), PostParams::default());
    let made = ask(format!("create namespace {}", ctx.namespace), unless(409, all.create(&params, &namespace))).await?;
    made.ok_or_else(|| taken(&ctx.name))
}

/// Refuses if these namespaces leave no room for the project.
async fn require_room(ctx: &Context, of_person: &ListParams, most: Option<NonZeroUsize>) -> Outcome {
    let Some(most) = most else { return Ok(()) };
    let all = Api::<Namespace>::all(ctx.client.clone());
    let all = ask("list namespaces", all.list(of_person)).await?;
    let lasting = all.iter().filter(|namespace| namespace.metadata.deletion_timestamp.is_none());
    let names = lasting.filter_map(|namespace| namespace.labels().get(label::APP));
    let others = Vec::from_iter(names.filter(|name| **name != ctx.name).map(String::as_str));
    if others.len() < most.get() {
        return Ok(());
    }
    let error = format!("you have reached the limit of {most} for projects per person: {}", others.join(", "));
    Err(refused(error).hint("destroy one of your projects with its data, or ask a platform-admin to create this one"))
}
