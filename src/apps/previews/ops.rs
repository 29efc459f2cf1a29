//! An app's previews as its members see them: the list, the settings, approvals and the previews' config vars. Shell.
//!
//! All of it is written in the parent's project. The controller makes and removes the previews.

pub(crate) mod data;

use std::sync::Arc;

use bko_apps_core::api::{Access, App, AppPhase, PreviewState, RequestStatus, Review};
use bko_apps_core::config::Config;
use bko_apps_core::preview::{self, Approval, Limits};
use bko_apps_core::project;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::deploy::ops::change::write;
use crate::ops::context::{Context, Outcome, Reason, because, refused, timestamp, usage};
use crate::ops::version;
use crate::settings::ops::config::{self, Changes};

/// The previews of an app.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Previews {
    /// Whether the app is connected to a repository, without which it has none.
    pub(crate) connected: bool,
    /// Whether pull requests get one.
    pub(crate) enabled: bool,
    /// How many there may be. It and the next three are absent where the installation can make none.
    pub(crate) max: Option<u32>,
    /// How long one is kept after its last new commit or approval.
    pub(crate) ttl: Option<String>,
    /// Who may open them.
    pub(crate) access: Option<Access>,
    /// After how long without requests they sleep.
    pub(crate) sleep_after: Option<String>,
    /// The app whose scrubbed data they begin with.
    pub(crate) data_from: Option<String>,
    /// Why new ones begin without it.
    pub(crate) data_problem: Option<String>,
    /// Why none is made or removed at present.
    pub(crate) problem: Option<String>,
    /// The open pull requests, the newest first.
    pub(crate) previews: Vec<Preview>,
    /// The App's, for `If-Match`.
    pub(crate) version: String,
}

/// An open pull request, and its preview. Its author has chosen its title and its branch.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Preview {
    /// The request's number.
    pub(crate) number: u32,
    /// Its title.
    pub(crate) title: String,
    /// Who has opened it.
    pub(crate) author: String,
    /// Its branch.
    pub(crate) branch: String,
    /// Its page at the forge.
    pub(crate) request_url: String,
    /// Its newest commit.
    pub(crate) commit: String,
    /// Whether that is of another repository, and so needs an approval.
    pub(crate) from_fork: bool,
    /// Who has approved that commit.
    pub(crate) approved_by: Option<String>,
    /// When that commit was first seen, or was approved.
    pub(crate) since: Option<Time>,
    /// Whether it has a preview, or why not.
    pub(crate) state: PreviewState,
    /// What is in the way.
    pub(crate) message: Option<String>,
    /// The project of its preview, while there is one.
    pub(crate) app: Option<String>,
    /// Where that is reached.
    pub(crate) url: Option<String>,
    /// How it is.
    pub(crate) phase: Option<AppPhase>,
    /// Which of its databases started empty, because previews cannot copy them.
    pub(crate) not_copied: Option<String>,
}

/// Settings of previews. Those that are absent stay as they are.
#[derive(Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct PreviewSettings {
    /// Whether pull requests get one. With `false`, all are removed with their data.
    pub(crate) enabled: Option<bool>,
    /// How many there may be.
    pub(crate) max: Option<i32>,
    /// How long one is kept after its last new commit or approval, such as `48h`.
    pub(crate) ttl: Option<String>,
    /// Who may open them. They are never more open than their parent.
    pub(crate) access: Option<Access>,
    /// After how long without requests they sleep, such as `30m`.
    pub(crate) sleep_after: Option<String>,
    /// The app whose scrubbed data new ones begin with, once an admin of it has allowed that. Empty for none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) data_from: Option<String>,
}

/// A commit that may be built and run.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PreviewApproval {
    /// The number of its pull request.
    pub(crate) number: u32,
    /// Its whole hash. It must be the request's newest commit.
    pub(crate) commit: String,
}

/// The config vars that previews get.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct PreviewVars {
    /// For `If-Match`.
    pub(crate) version: String,
    /// Their names.
    pub(crate) names: Vec<String>,
}

fn requests(app: &App) -> impl Iterator<Item = &RequestStatus> {
    let all = app.status.iter().flat_map(|status| &status.previews).flat_map(|previews| &previews.requests);
    all.filter(|request| request.state != PreviewState::Closed)
}

/// The previews of a parent, whose own Apps are among `apps`.
pub(crate) fn describe(parent: &App, apps: &[Arc<App>], config: &Config) -> Previews {
    let (name, approvals, enabled) = (parent.name_any(), preview::approvals(parent), preview::is_enabled(parent));
    let shown = |request: &RequestStatus| {
        let namespace = request.app.as_deref().map(project::namespace);
        let is_its = |app: &&Arc<App>| {
            (&app.metadata.namespace, &app.metadata.name) == (&namespace, &request.app)
                && preview::parent(&app.metadata) == Some(name.as_str())
        };
        let own = apps.iter().find(is_its);
        let status = own.and_then(|app| app.status.as_ref());
        let approval = approvals.get(&request.number).filter(|approval| approval.commit == request.head);
        Preview {
            number: request.number,
            title: request.title.clone(),
            author: request.author.clone(),
            branch: request.branch.clone(),
            request_url: request.url.clone(),
            commit: request.head.clone(),
            from_fork: request.from_fork,
            approved_by: approval.and_then(|approval| approval.by.clone()),
            since: request.since.clone(),
            state: request.state,
            message: request.message.clone(),
            app: request.app.clone(),
            url: status.and_then(|status| status.url.clone()),
            phase: status.and_then(|status| status.phase),
            not_copied: own.map(Arc::as_ref).and_then(preview::not_copied),
        }
    };
    let mut previews = Vec::from_iter(requests(parent).filter(|_| enabled).map(shown));
    previews.reverse();
    let limits = Limits::of(&parent.spec, config);
    let reported = parent.status.as_ref().and_then(|status| status.previews.as_ref()?.problem.clone());
    let ttl = parent.spec.review.as_ref().and_then(|review| review.ttl.clone());
    Previews {
        connected: parent.spec.connection.is_some(),
        enabled,
        max: limits.as_ref().ok().map(|limits| limits.max),
        ttl: limits.is_ok().then(|| ttl.unwrap_or_else(|| preview::DEFAULT_TTL.into())),
        access: limits.as_ref().ok().map(|limits| limits.access),
        sleep_after: limits.as_ref().ok().map(|limits| limits.sleep_after.clone()),
        data_from: preview::data::source(parent).map(String::from),
        data_problem: None,
        problem: limits.err().or(reported).filter(|_| enabled),
        previews,
        version: version::of(parent),
    }
}

/// Changes the settings. That makes no release of the parent.
pub(crate) async fn set(ctx: &Context, settings: &PreviewSettings) -> Outcome<App> {
    let config = ctx.config().await?;
    if let Some(source) = settings.data_from.as_deref().filter(|source| !source.is_empty()) {
        let parent = ctx.app().await?;
        // A form sends it again with each other setting.
        if preview::data::source(&parent) != Some(source)
            && let Some(why) = data::obstacle(ctx, &parent, source).await?
        {
            return Err(refused(format!("dataFrom: {why}")));
        }
    }
    write(ctx, &[], &|app: &mut App| assign(app, settings, &config)).await
}

fn assign(app: &mut App, settings: &PreviewSettings, config: &Config) -> Outcome {
    let was = app.spec.review.take().unwrap_or_default();
    let review = Review {
        enabled: settings.enabled.unwrap_or(was.enabled),
        max: settings.max.or(was.max),
        ttl: settings.ttl.clone().or_else(|| was.ttl.clone()),
        access: settings.access.or(was.access),
        sleep_after: settings.sleep_after.clone().or_else(|| was.sleep_after.clone()),
        data_from: settings.data_from.clone().or_else(|| was.data_from.clone()).filter(|source| !source.is_empty()),
        ..was
    };
    app.spec.review = Some(review).filter(|review| *review != Review::default());
    // Switching them off is the way out of any fault.
    if *settings == (PreviewSettings { enabled: Some(false), ..PreviewSettings::default() }) {
        return Ok(());
    }
    if app.spec.connection.is_none() {
        let failure =
            refused(format!("app {} is not connected to a repository, so it has no previews", app.name_any()));
        return Err(failure.hint("run `bko-install app connect URL --previews`"));
    }
    preview::check(&app.spec, config).map_err(usage)
}

/// Lets the controller build one commit of a pull request. The age of its preview counts from now.
pub(crate) async fn approve(ctx: &Context, asked: &PreviewApproval) -> Outcome<App> {
    let (by, at) = (ctx.acting_as_caller().await.actor, Some(Time(timestamp())));
    let edit = |app: &mut App| {
        let approval = Approval { commit: approvable(app, asked)?, by: by.clone(), at: at.clone() };
        preview::approve(app, asked.number, approval);
        Ok(())
    };
    write(ctx, &[], &edit).await
}

/// The commit, if it is the request's newest. The author can make another that begins alike, so no part of it will do.
fn approvable(app: &App, PreviewApproval { number, commit }: &PreviewApproval) -> Outcome<String> {
    if ![40, 64].contains(&commit.len()) || !commit.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return Err(usage("commit: expected the full hash of the commit that you reviewed")
            .hint("`git rev-parse HEAD` prints the full hash; the pull request's author could forge a short one"));
    }
    if !preview::is_enabled(app) {
        let failure = refused(format!("app {} has no previews", app.name_any()));
        return Err(failure.hint("enable previews with `bko-install app previews on`"));
    }
    let Some(request) = requests(app).find(|request| request.number == *number) else {
        return Err(because(Reason::NotFound, format!("open pull request {number} was not found"))
            .hint("list the pull requests with `bko-install app previews`; a new one may take a moment to appear"));
    };
    if !request.head.eq_ignore_ascii_case(commit) {
        let why = format!("the newest known commit of pull request {number} is {}, not {commit}", request.head);
        return Err(refused(why)
            .hint("nothing was approved; review the newest commit first, or wait until your commit is listed"));
    }
    Ok(request.head.clone())
}

/// The names of the config vars that previews get.
pub(crate) async fn vars(ctx: &Context) -> Outcome<PreviewVars> {
    let (version, names) = config::names(ctx, &preview::config_secret(&ctx.name)).await?;
    Ok(PreviewVars { version, names })
}

/// Changes them, if they still have the version `if_match`.
pub(crate) async fn change_vars(ctx: &Context, changes: &Changes, if_match: Option<&str>) -> Outcome<PreviewVars> {
    config::check(changes)?;
    let app = ctx.app().await?;
    config::store(ctx, &app, &preview::config_secret(&ctx.name), changes, if_match, &[]).await?;
    vars(ctx).await
}

/// Whether a pull request of one of these apps would give its preview this name.
pub(crate) fn is_reserved(name: &str, apps: &[Arc<App>]) -> bool {
    let Some(number) = name.rsplit_once("-pr-").and_then(|(_, number)| number.parse().ok()) else { return false };
    apps.iter().any(|app| preview::is_enabled(app) && preview::name(&app.name_any(), number) == name)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const HEAD: &str = "0123456789abcdef0123456789abcdef01234567";

    fn shop(review: &Value) -> App {
        let requests = json!([
            {"number": 6, "state": "Closed", "head": HEAD},
            {"number": 7, "state": "WaitingForApproval", "head": HEAD, "fromFork": true},
            {"number": 8, "state": "Active", "head": HEAD, "app": "shop-pr-8"},
        ]);
        let app = json!({
            "metadata": {"namespace": "app-shop", "name": "shop"},
            "spec": {"connection": {"forge": bko_apps_core::api::ForgeKind::Gitea, "url": "https://git.test/a/shop"}, "review": review},
            "status": {"previews": {"repository": "https://git.test/a/shop", "requests": requests}},
        });
        bko_base::json::from_value(&app).unwrap()
    }

    #[test]
    fn only_the_whole_hash_of_an_open_requests_newest_commit_is_approved() {
        let app = shop(&json!({"enabled": true}));
        let approved = |app: &App, number, commit: &str| {
            approvable(app, &PreviewApproval { number, commit: commit.into() }).map_err(|it| it.into_problem().reason)
        };
        assert_eq!(approved(&app, 7, &HEAD.to_uppercase()), Ok(HEAD.into()));
        assert_eq!(approved(&app, 7, &HEAD[..12]), Err(Reason::Invalid));
        assert_eq!(approved(&app, 7, &HEAD.replace('7', "8")), Err(Reason::Refused));
        assert_eq!([6, 9].map(|number| approved(&app, number, HEAD)), [Err(Reason::NotFound), Err(Reason::NotFound)]);
        assert_eq!(approved(&shop(&Value::Null), 7, HEAD), Err(Reason::Refused));
    }

    #[test]
    fn the_list_has_open_requests_and_shows_nothing_of_an_app_that_only_has_a_previews_name() {
        let listed = |labels: Value| {
            let metadata = json!({"namespace": "app-shop-pr-8", "name": "shop-pr-8", "labels": labels});
            let app = json!({"metadata": metadata, "spec": {}, "status": {"url": "https://shop-pr-8.test"}});
            let apps = [Arc::new(bko_base::json::from_value(&app).unwrap())];
            let all = describe(&shop(&json!({"enabled": true})), &apps, &Config::default()).previews;
            Vec::from_iter(all.into_iter().map(|one| (one.number, one.url)))
        };
        assert_eq!(listed(json!({preview::PARENT: "shop"})), [(8, Some("https://shop-pr-8.test".into())), (7, None)]);
        assert_eq!(listed(json!({})), [(8, None), (7, None)]);
    }

    #[test]
    fn previews_can_always_be_switched_off_and_keep_their_settings() {
        let mut app = shop(&json!({"enabled": true, "ttl": "soon"}));
        let switch = |enabled| PreviewSettings { enabled: Some(enabled), ..PreviewSettings::default() };
        assign(&mut app, &switch(false), &Config::default()).unwrap();
        assert_eq!(json!(app.spec.review), json!({"ttl": "soon"}));
        assert!(assign(&mut app, &switch(true), &Config::default()).is_err());
    }

    #[test]
    fn only_an_app_with_previews_reserves_their_names() {
        let [on, off] = [json!({"enabled": true}), Value::Null].map(|review| [Arc::new(shop(&review))]);
        let names = ["shop-pr-12", "shop-pr-012", "shop-pr-x", "blog-pr-12"];
        assert_eq!(names.map(|name| is_reserved(name, &on)), [true, false, false, false]);
        assert!(!is_reserved("shop-pr-12", &off));
    }
}
