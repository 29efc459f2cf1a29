//! The calls about a project that several verbs share. Shell.

use bko_apps_core::api::Release;

use crate::api::{Backend, Wait};
use crate::ops::Outcome;
use crate::projects::api::bodies::{NewProject, ReleaseDetail};
use crate::projects::api::kept::GET_KEPT_PROJECT;
use crate::projects::api::projects::{CREATE_PROJECT, GET_PROJECT, GET_RELEASE};
use crate::projects::ops::inspect::{Info, Types};
use crate::projects::ops::kept::KeptProject;
use crate::projects::ops::lifecycle::Created;

impl Backend {
    /// Creates the app, or repairs an existing one. With `wait`, it returns once the controller has seen the app.
    ///
    /// With `inherit`, the console also hands over the data that somebody else's app has left. A kubeconfig always does.
    pub async fn create(&self, wait: bool, inherit: bool) -> Outcome<Created> {
        let body = NewProject { name: self.name().into(), inherit, only_new: false };
        Ok(self.reported(self.call(CREATE_PROJECT, &[]).query(&Wait { wait }).json(&body)).await?.created)
    }

    /// Returns the app's status and its live release.
    pub async fn info(&self) -> Outcome<Info> {
        Ok(self.call(GET_PROJECT, &[]).send().await?.value)
    }

    /// Returns a release, and the process types that came and went with it.
    pub async fn release(&self, number: u32) -> Outcome<(Release, Types)> {
        let ReleaseDetail { release, types } = self.call(GET_RELEASE, &[&number.to_string()]).send().await?;
        Ok((release, types))
    }

    /// The project with its `remains`. It fails unless its app is destroyed and its data is kept.
    pub(crate) async fn kept(&self) -> Outcome<KeptProject> {
        self.call(GET_KEPT_PROJECT, &[]).send().await
    }
}
