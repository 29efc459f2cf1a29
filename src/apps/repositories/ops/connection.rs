//! Connects an app to a repository at a forge, and ends that. Shell.

use bko_apps_core::api::{App, Connection, ConnectionStatus, ForgeKind, Git, HeadState, Source, annotation};
use bko_apps_core::config::Config;
use bko_apps_core::connection::{self, Repository};
use bko_apps_core::credentials::{CredentialKind, origin};
use bko_apps_core::settings_file::source::app_folder;
use bko_apps_core::{preview, validate};
use bko_base::printable;
use bko_forge::address::Address;
use bko_forge::{Kind, Trouble};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::credentials::{self, Asker, Typed};
use super::webhook;
use crate::deploy::ops::change::{self, Change};
use crate::deploy::ops::deploy::Deploy;
use crate::deploy::ops::follow::{Goal, Request};
use crate::ops::context::{Context, Outcome, Reason, because, refused, usage};
use crate::ops::version;

const LONGEST_URL: usize = 1024;

/// A repository to connect. It replaces an earlier connection with all of its settings.
#[derive(Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct NewConnection {
    /// Such as `https://github.com/acme/shop`.
    pub(crate) url: String,
    /// Whose API the server has. It is needed for a server of your own, the first time.
    pub(crate) forge: Option<ForgeKind>,
    /// It becomes the project's Git credential for that host. Default: the one that is stored.
    pub(crate) token: Option<String>,
    /// The branch whose pushes deploy. Default: the repository's default branch.
    pub(crate) branch: Option<String>,
    /// The app's folder in the repository. Default: its top, or at a first connection the folder that is deployed.
    pub(crate) path: Option<String>,
    /// Patterns of the paths whose change is built. `!` leaves paths out. Default: the folder that is built.
    #[serde(default)]
    pub(crate) watch: Vec<String>,
    /// Whether a pushed commit is built only once its checks have passed.
    #[serde(default)]
    pub(crate) wait_for_checks: bool,
    /// Waits for these checks, and for no others.
    #[serde(default)]
    pub(crate) checks: Vec<String>,
    /// Whether pull requests get previews. A change needs the right to manage the project. Default: as it is.
    pub(crate) previews: Option<bool>,
    /// Whether the branch is deployed, now and at each push. Default: it is.
    pub(crate) deploy: Option<bool>,
    /// A note for the release.
    pub(crate) note: Option<String>,
}

/// How an app is connected.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ConnectionView {
    /// Its repository, if it has one.
    pub(crate) connection: Option<Connection>,
    /// Whether its source is the connected branch.
    pub(crate) follows: bool,
    /// Whether pull requests get previews.
    pub(crate) previews: bool,
    /// What has become of the newest commit.
    pub(crate) status: Option<ConnectionStatus>,
    /// The address that the forge calls, if it has taken the webhook.
    pub(crate) webhook: Option<String>,
    /// When it has called last.
    pub(crate) notified_at: Option<Time>,
}

pub(crate) async fn view(ctx: &Context) -> Outcome<ConnectionView> {
    let app = ctx.app().await?;
    let is_connected = app.spec.connection.is_some();
    let webhook = if is_connected { webhook::stored(ctx).await?.url } else { String::new() };
    Ok(ConnectionView {
        follows: connection::follows(&app),
        status: status(&app),
        previews: preview::is_enabled(&app),
        webhook: Some(webhook).filter(|url| !url.is_empty()),
        notified_at: app.annotations().get(annotation::NOTIFIED_AT).and_then(|time| time.parse().ok()).map(Time),
        connection: app.spec.connection,
    })
}

/// A pause is told at once, before the controller has seen it.
fn status(app: &App) -> Option<ConnectionStatus> {
    let told = app.spec.connection.as_ref().and(app.status.as_ref()).and_then(|status| status.connection.clone());
    let is_told = told.as_ref().is_some_and(|told| told.state == HeadState::Paused);
    if app.spec.connection.is_none() || connection::follows(app) || is_told {
        return told;
    }
    let (message, trouble) = (Some("automatic deploys are paused".into()), told.and_then(|told| told.trouble));
    Some(ConnectionStatus { state: HeadState::Paused, message, trouble, ..ConnectionStatus::default() })
}

/// Tries the token at the repository, and then stores both. Returns the deploy of the branch, if one is asked for.
pub(crate) async fn connect(
    ctx: &Context,
    asked: NewConnection,
    asker: Asker,
    may_manage: bool,
) -> Outcome<Option<Request>> {
    let (ctx, app) = (&ctx.acting_as_caller().await, ctx.app().await?);
    version::check(ctx, &app)?;
    if let Some(parent) = preview::parent(&app.metadata) {
        return Err(refused(format!("{} is a preview, which follows its pull request", ctx.name))
            .hint(format!("connect {parent} instead")));
    }
    if !may_manage && asked.previews.is_some_and(|wanted| wanted != preview::is_enabled(&app)) {
        return Err(because(Reason::Forbidden, "only an admin of the project may turn previews on or off"));
    }
    let mut connection = asked.read(app.spec.connection.as_ref())?;
    if app.spec.connection.as_ref().is_some_and(|old| old.url != connection.url) {
        require_right_to_previews(&app, may_manage, "another repository")?;
    }
    let (config, server) = (webhook::settings(ctx, asker).await?, origin(&connection.url));
    let stored =
        credentials::stored(ctx).await?.into_iter().find(|it| it.kind == CredentialKind::Git && it.server == server);
    let typed = |token| Typed { kind: CredentialKind::Git, address: "", username: None, token };
    let login = match (asked.token.as_deref(), stored) {
        (Some(token), _) => credentials::stamped(ctx, &typed(token), server).await?,
        (None, Some(login)) => login,
        (None, None) => return Err(usage(format!("the project has no token for {server}")).hint("provide a token")),
    };
    let repository = Repository { forge: connection.forge, url: connection.url.clone(), token: login.token.clone() };
    let known = config.clone().unwrap_or_default();
    let forge = webhook::open(&repository, &known, asker).await?;
    let branch = branch(&forge, &connection).await?;
    if connection.wait_for_checks {
        forge.require_readable_checks(&branch).await.map_err(Trouble::failure)?;
    }
    connection.branch = Some(branch);

    let link = Link { connection, previews: asked.previews, deploys: asked.deploy != Some(false), may_manage, config };
    link.apply(&mut app.clone())?;
    if app.spec.connection.as_ref().is_some_and(|old| old.url != link.connection.url) {
        webhook::remove(ctx, &app, asker).await;
    }
    credentials::store(ctx, &app, &login).await?;
    let request = if link.deploys {
        let change = Change::new(Goal::stamped(annotation::DEPLOYED_AT, String::new()), move |app| link.apply(app));
        Some(change.submit(ctx, asked.note).await?)
    } else {
        change::write(ctx, &[], &|app: &mut App| link.apply(app)).await?;
        None
    };
    webhook::register(ctx, &app, &forge, &known).await;
    Ok(request)
}

/// The branch that is asked for, or else the default one. An answer shows that URL, kind and token are right.
async fn branch(forge: &bko_forge::Repository, connection: &Connection) -> Outcome<String> {
    let url = &connection.url;
    let default = forge.default_branch().await.map_err(|trouble| {
        let shape = "the URL must be the repository's HTTPS URL, with nothing after the repository's name";
        refused(format!("{url}: {}", trouble.message)).hint(format!("{}; {shape}", trouble.hint))
    })?;
    let Some(name) = connection.branch.clone().filter(|name| *name != default) else { return Ok(default) };
    if forge.has_branch(&name).await.map_err(Trouble::failure)? {
        return Ok(name);
    }
    let failure = usage(format!("branch: {url} has no branch \"{}\"", printable::line(&name, 100)));
    Err(failure.hint(format!("its default branch is \"{default}\"")))
}

/// `what` would remove the previews.
fn require_right_to_previews(app: &App, may_manage: bool, what: &str) -> Outcome {
    if may_manage || !preview::is_enabled(app) {
        return Ok(());
    }
    let why = format!("{what} removes the previews with their data, and only an admin of the project may do that");
    Err(because(Reason::Forbidden, why).hint("ask an admin of the project to run `bko-install app previews off`"))
}

/// The app runs on as it is, and its previews go. The token stays, since a build of that commit needs it.
pub(crate) async fn disconnect(ctx: &Context, asker: Asker, may_manage: bool) -> Outcome {
    let app = ctx.app().await?;
    version::check(ctx, &app)?;
    if app.spec.connection.is_none() {
        return Err(because(Reason::NotFound, format!("{} is not connected to a repository", ctx.name)));
    }
    let edit = |app: &mut App| -> Outcome {
        require_right_to_previews(app, may_manage, "a disconnect")?;
        if connection::follows(app) {
            connection::hold(app);
        }
        app.spec.connection = None;
        app.spec.review.iter_mut().for_each(|review| review.enabled = false);
        Ok(())
    };
    change::write(ctx, &[(annotation::NOTIFIED_AT, None)], &edit).await?;
    let requests = app.status.iter().flat_map(|status| &status.previews).flat_map(|previews| &previews.requests);
    let previews = Vec::from_iter(requests.filter_map(|request| request.app.as_deref()));
    if !previews.is_empty() {
        let (count, names) = (previews.len(), previews.join(", "));
        ctx.warn(format!("the app's previews ({count}) are removed with their data: {names}"));
    }
    webhook::remove(ctx, &app, asker).await;
    Ok(())
}

/// Says so if a deploy of this source, or of an image, takes the app off its connected branch, or if the app is a preview.
pub(crate) async fn warn_of_pause(ctx: &Context, source: Option<&Source>) {
    let Ok(mut app) = ctx.app().await else { return };
    if preview::parent(&app.metadata).is_some() {
        ctx.warn(format!("{} is a preview, so the next commit to its pull request overwrites this change", ctx.name));
    }
    let followed = connection::follows(&app);
    app.spec.source = source.cloned();
    if followed && !connection::follows(&app) {
        let cure = format!("`bko-install app connect --resume -a {}`", ctx.name);
        ctx.warn(format!("automatic deploys of the connected branch are now paused; resume them with {cure}"));
    }
}

/// What a connect writes into the App.
struct Link {
    connection: Connection,
    previews: Option<bool>,
    deploys: bool,
    may_manage: bool,
    config: Option<Config>,
}

impl Link {
    fn apply(&self, app: &mut App) -> Outcome {
        let (followed, config) = (connection::follows(app), self.config.as_ref());
        let is_first = app.spec.connection.replace(self.connection.clone()).is_none();
        // What an App says of previews from before it was connected is no admin's choice.
        let previews = self.previews.or(is_first.then_some(false));
        if let Some(enabled) = previews.filter(|enabled| *enabled || app.spec.review.is_some()) {
            app.spec.review.get_or_insert_default().enabled = enabled;
        }
        if let Some(config) = config.filter(|_| self.previews == Some(true)) {
            preview::check(&app.spec, config).map_err(usage)?;
        }
        if !self.deploys {
            if followed || connection::follows(app) {
                connection::hold(app);
            }
            return change::check(app, config);
        }
        let Connection { url, branch, path, .. } = self.connection.clone();
        let git = Some(Git { url, revision: branch, credentials_secret: None });
        let source = Some(Source { git, sub_path: path, ..Source::default() });
        // Without a path, a deploy keeps the folder that the app has. Only a first connection is to, and it says so.
        app.spec.source.take_if(|_| !is_first);
        Deploy { source, may_not_set_access: !self.may_manage, ..Deploy::default() }.apply(app, config)?;
        let folder = app.spec.source.as_ref().map(app_folder).filter(|folder| !folder.is_empty());
        app.spec.connection = Some(Connection { path: folder, ..self.connection.clone() });
        Ok(())
    }
}

impl NewConnection {
    /// No error repeats the URL, which may hold a token.
    fn read(&self, old: Option<&Connection>) -> Outcome<Connection> {
        let typed = self.url.trim();
        let has_more = typed.contains(['?', '#']) || (typed.starts_with("http") && typed.contains('@'));
        // `HOST:PORT/owner/name` would be read as an address of SSH.
        let is_url = typed.contains("://") || typed.contains('@');
        let address = Address::of_remote(typed).filter(|_| is_url && !has_more && typed.len() <= LONGEST_URL);
        let address = address.ok_or_else(|| {
            usage("url: expected a repository URL such as https://github.com/acme/shop, without a user or a token")
        })?;
        let url = format!("{}/{}.git", address.origin, address.repository);
        let public = address.kind().map(|kind| match kind {
            Kind::GitHub => ForgeKind::GitHub,
            Kind::GitLab => ForgeKind::GitLab,
            Kind::Gitea => ForgeKind::Gitea,
        });
        let earlier = old.filter(|old| origin(&old.url) == origin(&url)).map(|old| old.forge);
        let connection = Connection {
            forge: self.forge.or(earlier).or(public).ok_or_else(|| {
                usage(format!("forge: cannot detect which kind of Git server runs at {}", address.origin))
                    .hint("specify it with --forge: github, gitlab, gitea or forgejo")
            })?,
            url,
            branch: self.branch.clone().filter(|branch| !branch.is_empty()),
            path: self.path.clone().filter(|path| !path.is_empty()),
            watch: self.watch.clone(),
            wait_for_checks: self.wait_for_checks || !self.checks.is_empty(),
            checks: self.checks.clone(),
        };
        validate::connection(&connection).map_err(usage)?;
        Ok(connection)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(url: &str, old: Option<&Connection>) -> Result<Connection, String> {
        let asked = NewConnection { url: url.into(), ..NewConnection::default() };
        asked.read(old).map_err(|failure| failure.into_problem().error)
    }

    #[test]
    fn a_connection_has_one_spelling_and_guesses_no_forge() {
        for url in [" https://GitHub.com/a/b/", "https://github.com:443/a/b.git", "git@github.com:a/b.git"] {
            let Connection { forge, url, .. } = read(url, None).unwrap();
            assert_eq!((forge, url.as_str()), (ForgeKind::GitHub, "https://github.com/a/b.git"));
        }
        for url in [
            "https://canary@github.com/a/b",
            "https://github.com/a/b?canary",
            "https://github.com/a",
            "git.example:3000/a/b",
            "canary",
        ] {
            let fault = read(url, None).unwrap_err();
            assert!(fault.starts_with("url: ") && !fault.contains("canary"), "{fault}");
        }
        let old =
            Connection { forge: ForgeKind::GitLab, url: "https://git.example/a/b.git".into(), ..Connection::default() };
        assert_eq!(read("https://git.example/c/d", Some(&old)).unwrap().forge, ForgeKind::GitLab);
        assert!(read("https://other.example/a/b", Some(&old)).unwrap_err().starts_with("forge: "));
    }

    #[test]
    fn a_connection_keeps_the_folder_of_the_app_only_the_first_time() {
        let (mut app, connection) = (App::default(), read("https://github.com/a/b", None).unwrap());
        app.spec.source = Some(Source { sub_path: Some("web".into()), ..Source::default() });
        let link = Link { connection, previews: None, deploys: true, may_manage: true, config: None };
        for want in [Some("web".to_owned()), None] {
            link.apply(&mut app).unwrap();
            let (source, connection) = (app.spec.source.as_ref().unwrap(), app.spec.connection.as_ref().unwrap());
            assert_eq!((&source.sub_path, &connection.path), (&want, &want));
        }
    }

    #[test]
    fn a_connection_turns_on_no_previews_that_were_not_asked_for() {
        let (mut app, connection) = (App::default(), read("https://github.com/a/b", None).unwrap());
        let link = Link { connection, previews: None, deploys: false, may_manage: false, config: None };
        for is_connected in [false, true] {
            app.spec.review.get_or_insert_default().enabled = true;
            link.apply(&mut app).unwrap();
            assert_eq!(preview::is_enabled(&app), is_connected);
        }
    }

    #[test]
    fn a_connection_with_previews_is_ended_only_by_an_admin() {
        let mut app = App::default();
        app.spec.connection = read("https://github.com/a/b", None).ok();
        assert!(require_right_to_previews(&app, false, "it").is_ok());
        app.spec.review.get_or_insert_default().enabled = true;
        assert_eq!(
            [false, true].map(|is_admin| require_right_to_previews(&app, is_admin, "it").is_ok()),
            [false, true]
        );
    }

    #[test]
    fn a_connection_without_a_deploy_leaves_the_source_and_stops_following() {
        let (mut app, connection) = (App::default(), read("https://github.com/a/b", None).unwrap());
        let mut link = Link { connection, previews: None, deploys: true, may_manage: true, config: None };
        link.apply(&mut app).unwrap();
        assert!(connection::follows(&app) && app.spec.review.is_none());
        let source = app.spec.source.clone();
        app.status.get_or_insert_default().connection =
            Some(ConnectionStatus { state: HeadState::Taken, ..ConnectionStatus::default() });
        link.deploys = false;
        link.apply(&mut app).unwrap();
        assert_eq!(status(&app).unwrap().state, HeadState::Paused);
        assert!(!connection::follows(&app) && app.spec.source == source);
    }
}
