//! The values and functions that every template has. IO: the clock.
#![expect(clippy::disallowed_methods, reason = "a page shows how long ago things were")]

use std::sync::Arc;

use axum::http::header;
use bko_api::Caller;
use jiff::Timestamp;
use minijinja::value::{Kwargs, Rest, Serde};
use minijinja::{Error, ErrorKind, Value, context};
use sha2::{Digest as _, Sha256};

use super::{Values, Visit};
use crate::action::DISMISSED_COOKIE;
use crate::address::{Address, Query, segment, with_query};
use crate::api::Api;
use crate::page::placeholder;

pub(super) fn may(api: &dyn Api, caller: &Caller, operation: &str, project: Option<&str>) -> bool {
    api.route(operation).is_some_and(|route| api.authorise(route, caller, project).is_ok())
}

impl Visit {
    /// Every form carries it, and no other site can know it.
    pub(crate) fn form_token(&self) -> String {
        hex::encode(&Sha256::new_with_prefix("form").chain_update(&self.visitor.session).finalize()[..16])
    }

    pub(crate) fn values(&self) -> Values {
        let Self { api, address, visitor, catalogue, .. } = self;
        let path = self.page().map(|(_, parameters)| parameters).unwrap_or_default();
        let (caller, project, rights) = (visitor.caller.clone(), path.get("project").cloned(), Arc::clone(api));
        let allowed =
            move |operation: &str, other: Option<&str>| may(&*rights, &caller, operation, other.or(project.as_deref()));
        let labelled = Arc::clone(api);
        let all = [
            ("path", Serde(path).into()),
            ("query", Serde(&address.query).into()),
            ("me", Serde(&visitor.caller).into()),
            ("now", Timestamp::now().as_millisecond().into()),
            ("theme", self.theme().into()),
            ("dismissed", Serde(self.dismissed()).into()),
            ("nav", self.nav().into()),
            ("form_token", format!("{}.{}", self.form_token(), self.form_id).into()),
            ("back", with_query(&address.path, &address.query).into()),
            ("assets", address.to(&format!("/assets/{}", catalogue.hash), &Query::new()).into()),
            ("platform_version", bko_base::VERSION.into()),
            ("may", Value::from_function(allowed)),
            ("labels", Value::from_function(move || Value::from(Serde(labelled.labels())))),
            ("url", url(address.clone())),
            ("here", here(address.clone())),
            ("download", download(address.clone(), Arc::clone(api))),
        ];
        all.into_iter().map(|(name, value)| (name.into(), value)).collect()
    }

    /// Each as `NAME=VALUE`.
    fn cookies(&self) -> impl Iterator<Item = &str> {
        let lines = self.head.headers.get_all(header::COOKIE).into_iter().filter_map(|line| line.to_str().ok());
        lines.flat_map(|line| line.split(';')).map(str::trim)
    }

    fn dismissed(&self) -> Vec<&str> {
        self.cookies().filter_map(|cookie| cookie.strip_prefix(DISMISSED_COOKIE)?.strip_suffix("=1")).collect()
    }

    fn theme(&self) -> &'static str {
        let chosen = self.cookies().find_map(|cookie| cookie.strip_prefix("theme="));
        ["light", "dark"].into_iter().find(|theme| Some(*theme) == chosen).unwrap_or("auto")
    }

    fn nav(&self) -> Vec<Value> {
        let (entries, shown) = (self.entries(), format!("{}/", self.address.path));
        let above = entries.iter().map(|page| &page.path).filter(|path| shown.starts_with(&format!("{path}/")));
        let current = above.max_by_key(|path| path.len());
        let entry = |page: &&crate::page::Page| {
            let (nav, url) = (page.nav.as_ref()?, self.address.to(&page.path, &Query::new()));
            let (group, label, icon) = (nav.group.as_str(), nav.label.as_str(), nav.icon.as_str());
            Some(context! { group, label, icon, url, current => Some(&page.path) == current })
        };
        entries.iter().filter_map(entry).collect()
    }
}

/// Changes a query by keyword arguments. None takes a name out.
fn changed(mut query: Query, changes: &Kwargs) -> Result<Query, Error> {
    for name in changes.args() {
        let value: Option<Value> = changes.get(name)?;
        query.insert(name.into(), value.map(|value| value.to_string()).unwrap_or_default());
    }
    Ok(query)
}

/// `url("/teams", name, "edit", page=2)`. Only the first part is taken as it is.
fn url(address: Address) -> Value {
    Value::from_function(move |path: &str, segments: Rest<Value>, query: Kwargs| {
        let path = segments.iter().fold(path.to_owned(), |path, part| format!("{path}/{}", segment(&part.to_string())));
        Ok::<_, Error>(address.to(&path, &changed(Query::new(), &query)?))
    })
}

/// `here(sort="name", page=none)`.
fn here(address: Address) -> Value {
    Value::from_function(move |changes: Kwargs| {
        Ok::<_, Error>(address.to(&address.path, &changed(address.query.clone(), &changes)?))
    })
}

/// `download("getLog", id=path.id, format="raw")`: an operation of the API, with its parameters and its query.
fn download(address: Address, api: Arc<dyn Api>) -> Value {
    Value::from_function(move |operation: &str, given: Kwargs| {
        let unknown = || Error::new(ErrorKind::InvalidOperation, format!("there is no operation {operation}"));
        let (route, mut query) = (api.route(operation).ok_or_else(unknown)?, changed(Query::new(), &given)?);
        let mut fill = |part: &str| match placeholder(part) {
            Some(name) => segment(&query.remove(name).unwrap_or_default()),
            None => part.to_owned(),
        };
        let path = Vec::from_iter(route.path.split('/').map(&mut fill)).join("/");
        Ok::<_, Error>(address.to(&format!("/..{path}"), &query))
    })
}
