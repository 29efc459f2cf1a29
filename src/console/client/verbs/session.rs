//! What the verbs about people share: the console, the project, and how results are printed. Shell.

use std::fmt::Display;

use bko_api::Operation;
use bko_api_core::page::{LONGEST_PAGE, Page, PageQuery};
use bko_api_core::rights::Role;
use bko_base::error::{Reason, because};
use bko_base::printable::{self, printable};
use bko_engine::cli::{Global, report};
use clap::builder::{PossibleValuesParser, TypedValueParser};
use jiff::Timestamp;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::{failed, usage};
use crate::{Client, Outcome, find};

/// How a verb was called.
pub struct Invocation<'a> {
    /// The flags of every command.
    pub global: &'a Global,
    /// Whether results are printed as JSON.
    pub json: bool,
    /// The project that a flag names.
    pub project: Option<String>,
    /// Finds the project that is meant without that flag.
    pub of_folder: fn() -> Outcome<Option<String>>,
}

impl Invocation<'_> {
    /// Who names a cluster must not change the people of another.
    pub(super) fn names_no_cluster(&self) -> Outcome {
        if self.global.kubeconfig.is_none() && self.global.context.is_none() {
            return Ok(());
        }
        Err(usage("this command talks to the console, so --kubeconfig and --context do not apply")
            .hint("choose the console with `bko-install login URL`, or with SHPYRD_URL and SHPYRD_TOKEN"))
    }

    pub(super) fn project_or_folder(&self) -> Outcome<Option<String>> {
        if self.project.is_some() { Ok(self.project.clone()) } else { (self.of_folder)() }
    }

    /// Progress, on standard error.
    pub(super) fn say(&self, text: &str) {
        report::message(self.global, text);
    }

    /// The result, on standard output.
    pub(super) fn show(&self, json: &impl Serialize, text: &str) -> Outcome {
        report::print(&if self.json { printable::json(&serde_json::to_string(json)?) } else { printable(text) })
    }
}

pub(super) fn console() -> Outcome<Client> {
    let hint = "sign in with `bko-install login URL`, or set SHPYRD_URL and SHPYRD_TOKEN";
    find()?.ok_or_else(|| because(Reason::Unauthenticated, "you are not signed in").hint(hint))
}

/// All pages of a list.
pub(super) async fn all<T: DeserializeOwned>(
    console: &Client,
    list: Operation<PageQuery, (), Page<T>>,
    parameters: &[&str],
) -> Outcome<Vec<T>> {
    let (mut items, mut query) = (Vec::new(), PageQuery { limit: Some(LONGEST_PAGE), ..PageQuery::default() });
    loop {
        let page = console.call(list.clone(), parameters).query(&query).send().await?;
        items.extend(page.items);
        match page.next {
            None => return Ok(items),
            next if next == query.after => {
                return Err(failed(format!("{} returned the same page of the list twice", console.address())));
            }
            next => query.after = next,
        }
    }
}

/// Reads one of the roles that fit, which `--help` then lists.
pub(super) fn role(fits: fn(Role) -> bool) -> impl TypedValueParser<Value = Role> {
    let names = Role::ALL.into_iter().filter(|role| fits(*role)).map(Role::as_str);
    PossibleValuesParser::new(names).try_map(|name| name.parse::<Role>())
}

pub(super) fn cell(value: Option<impl Display>) -> String {
    value.map(|value| value.to_string()).filter(|text| !text.is_empty()).unwrap_or_else(|| "-".into())
}

pub(super) fn list(names: &[String]) -> String {
    cell(Some(names.join(", ")))
}

pub(super) fn day(time: Option<Timestamp>) -> String {
    cell(time.map(|time| time.strftime("%F")))
}
