//! Kept projects, by either way.

use super::{Backend, Connection};
use crate::ops::Outcome;
use crate::ops::kept::{self, KeptProject, Remains};

impl Connection {
    /// The kept projects that the caller may view or delete.
    pub async fn kept_projects(&self) -> Outcome<Vec<KeptProject>> {
        match self {
            Self::Cluster(client) => kept::list(client.clone()).await,
            Self::Api(client) => client.get(&["kept-projects"]).send().await,
        }
    }
}

impl Backend {
    /// The project with its `remains`. It fails unless its app is destroyed and its data is kept.
    pub async fn kept(&self) -> Outcome<KeptProject> {
        match self {
            Self::Cluster(ctx) => {
                let project = kept::find(ctx, None).await?.ok_or_else(|| kept::not_kept(&ctx.name))?;
                Ok(KeptProject { remains: kept::remains(ctx, None).await.ok(), ..project })
            }
            Self::Api(api) => api.client.get(&["kept-projects", &api.name]).send().await,
        }
    }

    /// See [`kept::remains`].
    pub async fn remains(&self) -> Outcome<Remains> {
        match self {
            Self::Cluster(ctx) => kept::remains(ctx, None).await,
            Self::Api(api) => api.read(&["remains"]).send().await,
        }
    }
}
