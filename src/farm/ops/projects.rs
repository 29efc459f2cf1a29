//! What runs where: from the routing API, from a farm on this host, or from the projects in a cluster.
#![expect(clippy::disallowed_methods, reason = "shell: ages are told")]

use std::time::Duration;

use bko_base::error::failed;
use bko_engine::cli::exit::{Code, Failure};
use bko_engine::cluster::client::plain;
use bko_farm_core::api::{self, BuildProject};
use bko_farm_core::clones::order;
use bko_farm_core::project::{self, Known};
use bko_farm_core::provisioner::project::{Detail, Page, Summary};
use bko_farm_core::settings::Settings;
use bko_runtime::http_client::HttpError;
use futures::{Stream, stream};
use jiff::Timestamp;
use kube::Api;
use kube::api::ListParams;
use tokio::time::{MissedTickBehavior, interval};

use super::{hints, host};
use crate::client::{Api as RoutingApi, ApiError};
use crate::host::layout::Layout;

/// How long one answer of the routing API may take.
const LIST_TIMEOUT: Duration = Duration::from_secs(10);

/// Page size for listing projects.
const CHUNK: u32 = 500;

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Whom to ask.
pub enum Source {
    /// A routing API.
    Remote(Box<RoutingApi>),
    /// A farm on this host.
    Host(Layout),
    /// A cluster, and the namespace of its daemons. It does not know which builds run.
    Cluster(kube::Client, String),
}

impl Source {
    /// All projects, in the order of their keys.
    pub async fn list(&self) -> Result<Vec<Summary>, Failure> {
        match self {
            Self::Remote(api) => pages(api).await,
            Self::Host(layout) => host::projects(layout).await.map_err(host::refused),
            Self::Cluster(client, namespace) => objects(client, namespace).await,
        }
    }

    /// The list now and at intervals, without an end. It goes on after a failure.
    pub fn follow(self) -> impl Stream<Item = Result<Vec<Summary>, Failure>> {
        let mut ticks = interval(POLL_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        stream::unfold((self, ticks), |(source, mut ticks)| async move {
            ticks.tick().await;
            Some((source.list().await, (source, ticks)))
        })
    }
}

/// One project of a cluster, with the builds that its object remembers. The key becomes part of a URL.
pub async fn one(client: &kube::Client, namespace: &str, key: &str) -> Result<Option<Detail>, Failure> {
    let found = Api::<BuildProject>::namespaced(client.clone(), namespace).get_opt(key).await;
    let found = found.map_err(|error| plain(&error).context(format!("cannot read the project {key:?}")))?;
    Ok(found.map(|project| detail(&project, &settings(namespace))))
}

/// One answer, or why there is none, with how to mend it.
async fn ask(api: &RoutingApi, path: &str) -> Result<Page, Failure> {
    let answer = tokio::time::timeout(LIST_TIMEOUT, api.get(path)).await;
    let error = match answer {
        Ok(Ok(page)) => return Ok(page),
        Ok(Err(error)) => error,
        Err(late) => {
            let what = format!("no response from {} within {LIST_TIMEOUT:?}", api.base);
            return Err(Failure::new(Code::NotReady, anyhow::Error::new(late).context(what)));
        }
    };
    let hint = hints::hint(&error, api.token.shown());
    let code = match &error {
        ApiError::Http(HttpError::Resolve { .. } | HttpError::Connect { .. }) => Code::NotReady,
        ApiError::Refused { status, .. } if matches!(status.as_u16(), 429 | 502..=504) => Code::NotReady,
        ApiError::Refused { status, .. } if status.as_u16() == 401 => Code::Unauthenticated,
        ApiError::Refused { status, .. } if status.as_u16() == 403 => Code::Forbidden,
        _ => Code::Failed,
    };
    let failure = Failure::new(code, anyhow::Error::new(error).context(format!("cannot query {}", api.base)));
    Err(Failure { hint, ..failure })
}

async fn pages(api: &RoutingApi) -> Result<Vec<Summary>, Failure> {
    let mut projects: Vec<Summary> = Vec::new();
    let mut path = "/projects?limit=500".to_owned();
    loop {
        let page = ask(api, &path).await?;
        let begins = page.projects.first().map(|project| project.key.clone());
        // Keys must increase from page to page, or paging might never end.
        let goes_on = match (&begins, projects.last()) {
            (Some(first), Some(last)) => order(first) > order(&last.key),
            (first, _) => first.is_some() || page.next.is_none(),
        };
        if !goes_on {
            return Err(failed(format!("{} keeps returning the same page of projects", api.base))
                .hint("check that this is the direct address of the routing API"));
        }
        projects.extend(page.projects);
        match page.next {
            Some(next) => path = format!("/projects?limit=500&continue={next}"),
            None => return Ok(projects),
        }
    }
}

async fn objects(client: &kube::Client, namespace: &str) -> Result<Vec<Summary>, Failure> {
    Ok(summaries(list_objects(client, namespace).await?.iter(), &settings(namespace)))
}

pub(crate) async fn list_objects(client: &kube::Client, namespace: &str) -> Result<Vec<BuildProject>, Failure> {
    let api: Api<BuildProject> = Api::namespaced(client.clone(), namespace);
    let (mut objects, mut params) = (Vec::new(), ListParams::default().limit(CHUNK));
    loop {
        let list = api.list(&params).await.map_err(refused)?;
        objects.extend(list.items);
        match list.metadata.continue_.filter(|token| !token.is_empty()) {
            Some(token) => params.continue_token = Some(token),
            None => break,
        }
    }
    Ok(objects)
}

/// The projects as their objects tell them, in the order of their keys.
pub(crate) fn summaries<'a>(objects: impl Iterator<Item = &'a BuildProject>, settings: &Settings) -> Vec<Summary> {
    let (mut objects, now) = (Vec::from_iter(objects), Timestamp::now());
    objects.sort_by(|a, b| order(&a.spec.key).cmp(&order(&b.spec.key)));
    objects
        .into_iter()
        .map(|one| project::summary(known(one), one.status_or_default().endpoint, settings, now))
        .collect()
}

pub(crate) fn detail(object: &BuildProject, settings: &Settings) -> Detail {
    project::detail(known(object), object.status_or_default().endpoint, settings, Timestamp::now())
}

fn settings(namespace: &str) -> Settings {
    Settings { namespace: namespace.to_owned(), ..Settings::default() }
}

fn known(project: &BuildProject) -> Known<'_> {
    let ready = project.status.as_ref().is_some_and(|status| status.phase == Some(api::Phase::Warm));
    Known { project, ready, told: None }
}

fn refused(error: kube::Error) -> Failure {
    let unknown = matches!(&error, kube::Error::Api(status) if status.code == 404);
    let forbidden = matches!(&error, kube::Error::Api(status) if status.code == 403);
    let failure = Failure::new(Code::Failed, plain(&error).context("cannot list the projects"));
    match (unknown, forbidden) {
        (true, _) => failure.hint("the cluster has no farm yet: install it with `bko-install cluster init`"),
        (_, true) => {
            failure.hint("use credentials that may list BuildProjects, or query the routing API with --buildd-url")
        }
        _ => failure,
    }
}
