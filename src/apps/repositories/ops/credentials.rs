//! The tokens and logins that open a project's private repositories and images. Shell.
//!
//! No error repeats a token, a user name or an address, since each of them may be secret.

mod guard;
mod target;
mod trial;

use bko_apps_core::api::{App, label};
use bko_apps_core::credentials::{self, CredentialKind, Login, SECRET};
use bko_apps_core::job::GIT_USER;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{Resource as _, ResourceExt as _};

pub(crate) use self::guard::{Asker, for_forge};
use self::target::Target;
use self::trial::Trial;
use crate::ops::context::{Context, Outcome, Reason, because, refused, timestamp, usage};

const MOST: usize = 16;
const LONGEST_USERNAME: usize = 256;
const LONGEST_TOKEN: usize = 8000;
const LONGEST_HOST: usize = 260;

/// A credential as it was typed.
pub(crate) struct Typed<'a> {
    pub(crate) kind: CredentialKind,
    pub(crate) address: &'a str,
    pub(crate) username: Option<&'a str>,
    pub(crate) token: &'a str,
}

/// All of them, by kind and host.
pub(crate) async fn list(ctx: &Context) -> Outcome<Vec<Login>> {
    ctx.app().await?;
    stored(ctx).await
}

/// The same for a project whose App may be gone.
pub(crate) async fn stored(ctx: &Context) -> Outcome<Vec<Login>> {
    Ok(credentials::read(&ctx.get::<Secret>(SECRET).await?.unwrap_or_default()))
}

/// Tries a credential at its server, and stores it in the place of an earlier one for that host.
pub(crate) async fn set(ctx: &Context, typed: Typed<'_>, asker: Asker) -> Outcome<Login> {
    typed.login().map_err(usage)?;
    let app = ctx.app().await?;
    let config = super::webhook::settings(ctx, asker).await?.unwrap_or_default();
    let guard = for_forge(&config, asker)?;
    let target = Target::read(typed.kind, typed.address, &config.http_registries).map_err(usage)?;
    let login = stamped(ctx, &typed, target.server.clone()).await?;
    Trial { target: &target, login: &login, guard, authorities: &config.ca_bundle }.run().await?;
    store(ctx, &app, &login).await?;
    Ok(login)
}

/// The login for a server, with who sets it and when.
pub(crate) async fn stamped(ctx: &Context, typed: &Typed<'_>, server: String) -> Outcome<Login> {
    let (username, token) = typed.login().map_err(usage)?;
    let (set_at, set_by) = (Some(Time(timestamp())), ctx.acting_as_caller().await.actor);
    Ok(Login { kind: typed.kind, server, username, token, set_at, set_by })
}

/// Stores one that has been tried.
pub(crate) async fn store(ctx: &Context, app: &App, login: &Login) -> Outcome {
    edit(ctx, app, |all| {
        all.retain(|other| (other.kind, other.host()) != (login.kind, login.host()));
        if all.len() >= MOST {
            return Err(
                refused(format!("a project can have at most {MOST} credentials")).hint("remove a credential first")
            );
        }
        all.push(login.clone());
        all.sort_by(|one, other| (one.kind, one.host()).cmp(&(other.kind, other.host())));
        Ok(())
    })
    .await
}

/// Removes one, and returns it as it was.
pub(crate) async fn remove(ctx: &Context, kind: CredentialKind, host: &str) -> Outcome<Login> {
    check_host(host)?;
    let (app, host) = (ctx.app().await?, host.to_ascii_lowercase());
    let is_meant = |login: &Login| login.kind == kind && login.host() == host;
    let Some(login) = stored(ctx).await?.into_iter().find(is_meant) else {
        let failure = because(Reason::NotFound, format!("there is no {} credential for that host", kind.name()));
        return Err(failure.hint("see `bko-install app credentials list`"));
    };
    edit(ctx, &app, |all| {
        all.retain(|login| !is_meant(login));
        Ok(())
    })
    .await?;
    Ok(login)
}

/// Refuses what is not `HOST[:PORT]`.
pub(crate) fn check_host(host: &str) -> Outcome {
    let is_plain = host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_:[]".contains(&byte));
    if is_plain && (1..=LONGEST_HOST).contains(&host.len()) {
        return Ok(());
    }
    Err(usage("host: expected a host such as github.com, as shown by `app credentials list`"))
}

/// The Secret stays when its last login goes, since releases name it.
async fn edit(ctx: &Context, app: &App, change: impl Fn(&mut Vec<Login>) -> Outcome) -> Outcome {
    let edited = || async {
        let mut secret = ctx.get::<Secret>(SECRET).await?.unwrap_or_default();
        let mut all = credentials::read(&secret);
        change(&mut all)?;
        credentials::write(&mut secret, &all);
        secret.labels_mut().insert(label::APP.into(), ctx.name.clone());
        // So it ends with the App, also with one that kubectl deletes.
        secret.metadata.owner_references = Some(app.owner_ref(&()).into_iter().collect());
        Ok(secret)
    };
    ctx.update(&format!("write Secret {SECRET}"), SECRET, edited).await.map(drop)
}

impl Typed<'_> {
    /// The user name and the token, without the spaces that pasting adds.
    fn login(&self) -> Result<(String, String), String> {
        let username = self.username.map(str::trim).filter(|name| !name.is_empty());
        let username = username.or((self.kind == CredentialKind::Git).then_some(GIT_USER));
        let username = username.ok_or("username: expected the username that you use for `docker login`")?;
        if username.len() > LONGEST_USERNAME || username.contains(|c: char| c == ':' || c.is_control()) {
            return Err(format!("username: expected one line of up to {LONGEST_USERNAME} bytes, without a colon"));
        }
        let token = self.token.trim();
        if !(1..=LONGEST_TOKEN).contains(&token.len()) || token.contains(char::is_control) {
            return Err(format!("token: expected one line of 1 to {LONGEST_TOKEN} bytes"));
        }
        Ok((username.into(), token.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_trimmed_and_limited_and_never_repeated() {
        let login = |kind, username, token| Typed { kind, address: "", username, token }.login();
        assert_eq!(login(CredentialKind::Git, Some(" "), " t\n"), Ok((GIT_USER.into(), "t".into())));
        let long = "canary".repeat(LONGEST_TOKEN);
        for (username, token) in [(None, "t"), (Some("a:canary"), "t"), (Some("a"), "canary\nb"), (Some("a"), &long)] {
            assert!(!login(CredentialKind::Registry, username, token).unwrap_err().contains("canary"));
        }
    }
}
