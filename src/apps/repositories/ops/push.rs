//! A pack that Git has pushed → a deploy. Shell.
//!
//! There is no repository. The branch is the commit of the live release, and that release's source has its history.

use std::io::Cursor;

use bko_apps_builder::Packs;
use bko_apps_core::api::{App, Blob, Source, annotation};
use bko_apps_core::config::Config;
use bko_apps_core::settings_file::source::{Following, app_folder};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, BufReader};

use super::connection;
use crate::data::ops::switches;
use crate::deploy::ops::change::Change;
use crate::deploy::ops::deploy::Deploy;
use crate::deploy::ops::follow::{Goal, Request};
use crate::deploy::ops::store::{LARGEST_SOURCE, Sources};
use crate::ops::context::{Context, Outcome, Reason, refused};

/// A build indexes every pack of its source, so after so many Git is made to send all in one.
const MOST_PACKS: usize = 100;
/// A source that a push builds on leaves it so much room.
const LARGEST_BASE: u64 = LARGEST_SOURCE / 2;

type Reader = Box<dyn AsyncRead + Send + Unpin>;

/// The live commit with all its history, which a push need not send again.
pub(crate) struct Base {
    pub(crate) commit: String,
    lengths: Vec<u64>,
    packs: Reader,
}

/// What a push asks for.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Push {
    /// The commit that Git was told is there.
    pub(crate) base: Option<String>,
    pub(crate) commit: String,
    pub(crate) is_shallow: bool,
    /// The app's folder, from the top of the repository. Default: that of the last deploy.
    pub(crate) folder: Option<String>,
    pub(crate) switch_to: Vec<String>,
    pub(crate) may_not_set_access: bool,
    pub(crate) rehearse: bool,
}

/// None unless the live release was pushed, and its source can take another pack.
pub(crate) async fn base(ctx: &Context) -> Outcome<Option<Base>> {
    let app = ctx.app().await?;
    let live = ctx.release(app.status.as_ref().and_then(|status| status.live_release)).await?;
    let Some(number) = live.and_then(|live| live.spec.build) else { return Ok(None) };
    let blob = ctx.build(number).await?.and_then(|build| build.spec.source.blob);
    let blob = blob.filter(|blob| blob.r#ref.as_deref().is_some_and(Packs::is_hash));
    let Some(Blob { sha256, url: None, r#ref: Some(commit) }) = blob else { return Ok(None) };
    let sources = Sources::of(ctx, &app).await?;
    let Some(size) = sources.size(&sha256).await? else { return Ok(None) };
    let (mut packs, mut line) = (BufReader::new(Box::pin(sources.get(&sha256).await?)), Vec::new());
    (&mut packs).take(Packs::LONGEST_LINE).read_until(b'\n', &mut line).await?;
    Ok(lengths(&line, size).map(|lengths| Base { commit, lengths, packs: Box::new(packs) }))
}

/// Those of all packs in a source of `size` bytes that begins with `line`, if a push can build on it.
fn lengths(line: &[u8], size: u64) -> Option<Vec<u64>> {
    let Packs { is_shallow, mut earlier } = Packs::parse(line)?;
    let rest = size.checked_sub(line.len() as u64)?;
    let last = earlier.iter().try_fold(rest, |rest, length| rest.checked_sub(*length))?;
    earlier.push(last);
    (!is_shallow && earlier.len() < MOST_PACKS && size <= LARGEST_BASE).then_some(earlier)
}

impl Push {
    /// Stores the pack behind those that it builds on, and asks for a deploy of its commit.
    pub(crate) async fn submit(self, ctx: &Context, pack: impl AsyncRead + Send + Unpin) -> Outcome<Request> {
        let found = if self.base.is_some() { base(ctx).await? } else { None };
        if found.as_ref().map(|found| &found.commit) != self.base.as_ref() {
            return Err(refused("another release has gone live since this push began").hint("push again"));
        }
        let (earlier, before): (_, Reader) = match found {
            Some(found) => (found.lengths, found.packs),
            None => (Vec::new(), Box::new(tokio::io::empty())),
        };
        let line = Cursor::new(Packs { is_shallow: self.is_shallow, earlier }.line());
        let sources = Sources::read(ctx).await?;
        let sha256 = sources.add(line.chain(before).chain(pack)).await.map_err(|failure| {
            let is_too_large = failure.cause().is_some_and(|problem| problem.reason == Reason::TooLarge);
            let cure = "a push includes the Git history; push from a shallow clone, or run `bko-install app deploy`";
            if is_too_large { failure.hint(cure) } else { failure }
        })?;
        let (deploy, folder) = self.deploy(&ctx.app().await?, sha256);
        switches::require_consent(ctx, &deploy).await?;
        connection::warn_of_pause(ctx, None).await;
        let config = ctx.config().await.ok();
        let edit = move |app: &mut App| apply(&deploy, &folder, app, config.as_ref());
        Change::new(Goal::stamped(annotation::DEPLOYED_AT, String::new()), edit).submit(ctx, None).await
    }

    /// With the folder of its `shpyrd.yaml`. The paths that this file has asked for stay, since others cost a build.
    fn deploy(self, app: &App, sha256: String) -> (Deploy, String) {
        let old = app.spec.source.clone().unwrap_or_default();
        let known = Following::of(app).map_or_else(|| app_folder(&old), |following| following.folder);
        let folder = self.folder.unwrap_or_else(|| known.clone());
        let sub_path = Some(folder.clone()).filter(|folder| !folder.is_empty());
        let paths = if folder == known { old } else { Source { sub_path, ..Source::default() } };
        let blob = Some(Blob { sha256, url: None, r#ref: Some(self.commit) });
        let (source, switch_to) = (Some(Source { git: None, blob, ..paths }), self.switch_to);
        let (may_not_set_access, rehearse) = (self.may_not_set_access, self.rehearse.then_some(true));
        (Deploy { source, switch_to, may_not_set_access, rehearse, ..Deploy::default() }, folder)
    }
}

/// A deploy would take missing paths for those of the App, and would look for the file where it builds.
fn apply(deploy: &Deploy, folder: &str, app: &mut App, config: Option<&Config>) -> Outcome {
    deploy.apply(app, config)?;
    app.spec.source.clone_from(&deploy.source);
    if let Some(following) = Following::of(app) {
        Following { folder: folder.into(), ..following }.write(app);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_push_builds_only_on_a_whole_history_that_has_room() {
        let line = |is_shallow, count| Packs { is_shallow, earlier: vec![100; count] }.line();
        let of = |line: String, rest: u64| lengths(line.as_bytes(), line.len() as u64 + rest);
        assert_eq!(of(line(false, 2), 232), Some(vec![100, 100, 32]));
        assert_eq!(of(line(false, MOST_PACKS - 2), 1 << 20).unwrap().len(), MOST_PACKS - 1);
        let refused = [(true, 0, 32), (false, 2, 199), (false, MOST_PACKS - 1, 1 << 20), (false, 0, LARGEST_BASE)];
        for (is_shallow, count, rest) in refused {
            assert_eq!(of(line(is_shallow, count), rest), None, "{is_shallow} {count} {rest}");
        }
        let longest = Packs { is_shallow: true, earlier: vec![LARGEST_SOURCE; MOST_PACKS] }.line();
        assert!((longest.len() as u64) < Packs::LONGEST_LINE);
    }

    /// The paths after a push, and where the file is looked for. `known` is where the last deploy has found it.
    fn paths(source: Value, known: Option<&str>, asked: Option<&str>) -> Value {
        let app = json!({"metadata": {"annotations": {annotation::DEPLOYED_AT: "1"}}, "spec": {"source": source}});
        let mut app: App = bko_base::json::from_value(&app).unwrap();
        if let Some(folder) = known {
            Following { deploy: "1".into(), folder: folder.into(), ..Following::default() }.write(&mut app);
        }
        let (deploy, folder) = Push { folder: asked.map(Into::into), ..Push::default() }.deploy(&app, "a".into());
        apply(&deploy, &folder, &mut app, None).unwrap();
        let (following, source) = (Following::of(&app).unwrap(), app.spec.source.unwrap());
        assert!(source.git.is_none() && source.blob.is_some());
        json!([source.sub_path, source.app_path, following.folder])
    }

    #[test]
    fn the_folder_of_an_app_is_remembered_until_another_is_named() {
        assert_eq!(paths(Value::Null, None, None), json!([null, null, ""]));
        assert_eq!(paths(Value::Null, None, Some("apps/web")), json!(["apps/web", null, "apps/web"]));
        assert_eq!(paths(json!({"git": {"url": "a"}, "subPath": "web"}), None, None), json!(["web", null, "web"]));
        assert_eq!(paths(json!({"subPath": "site"}), Some(""), None), json!(["site", null, ""]));
        assert_eq!(paths(json!({"appPath": "web"}), Some("web"), Some("web")), json!([null, "web", "web"]));
        assert_eq!(paths(json!({"subPath": "web"}), Some("web"), Some("")), json!([null, null, ""]));
    }
}
