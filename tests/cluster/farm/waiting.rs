//! What the tests of this tier wait for, on top of the testkit's one deadline.

use std::fmt::Debug;

use anyhow::anyhow;
use bko_testkit::await_condition;
use bko_testkit::{eventually, in_time};
use kube::{Api, Resource};
use serde::de::DeserializeOwned;

/// Looks until there is something. An error is a broken assertion, and ends the wait.
pub(crate) async fn until_some<T>(
    what: &str,
    mut look: impl AsyncFnMut() -> anyhow::Result<Option<T>>,
) -> anyhow::Result<T> {
    eventually(what, async || look().await.transpose().ok_or_else(|| anyhow!("it never was so"))).await?
}

/// Looks until something is true.
pub(crate) async fn until_true(what: &str, mut look: impl AsyncFnMut() -> anyhow::Result<bool>) -> anyhow::Result<()> {
    until_some(what, async || Ok(look().await?.then_some(()))).await
}

/// Watches an object until it looks as wanted, and returns it.
pub(crate) async fn until_object<K>(
    api: Api<K>,
    name: &str,
    what: &str,
    wanted: impl Fn(Option<&K>) -> bool,
) -> anyhow::Result<Option<K>>
where
    K: Resource + Clone + Debug + DeserializeOwned + Send + 'static,
{
    Ok(in_time(&format!("{name} is {what}"), await_condition(api, name, wanted)).await??)
}
