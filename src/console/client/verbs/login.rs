//! `login`, `logout` and `whoami`. Shell.

use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use bko_api::console::{GET_ME, LOGOUT, POLL_DEVICE_SIGN_IN, START_DEVICE_SIGN_IN};
use bko_api_core::device::{DeviceCode, DevicePoll, DeviceStart, DeviceStatus};
use bko_api_core::problem::Reason;
use bko_api_core::rights::{Caller, Credential};
use bko_api_core::valid::LONGEST_NAME;
use bko_base::printable;
use bko_engine::cli::exit::{Code, Failure};
use bko_engine::cli::report::complain;
use clap::Args;
use serde_json::{Value, json};
use url::Url;

use super::prompt;
use super::session::{Invocation, console, list};
use crate::error::{failed, usage};
use crate::saved::{self, SignIn};
use crate::{Address, Client, Outcome, is_temporary, reason};

#[derive(Args)]
pub struct LoginArgs {
    /// The console's address, such as shpyrd.example.com [default: $SHPYRD_URL, then that of the saved sign-in]
    #[arg(value_name = "URL")]
    url: Option<String>,
    /// Read a token from standard input, instead of confirming a code in a browser
    #[arg(long)]
    token_stdin: bool,
    /// Also trust the certificate authorities in this PEM file. They are saved with the sign-in [default:
    /// $SHPYRD_CA_FILE]
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Do not open a browser; only print the address at which to confirm the code
    #[arg(long, conflicts_with = "token_stdin")]
    no_browser: bool,
}

pub(super) async fn login(cli: &Invocation<'_>, args: LoginArgs) -> Outcome {
    // One that cannot be read is replaced.
    let earlier = SignIn::read().ok().flatten();
    let url = match args.url {
        Some(url) => Some(url.parse().map_err(usage)?),
        None => saved::named_url()?.or_else(|| Some(earlier.as_ref()?.url.clone())),
    };
    let url: Address = url.ok_or_else(|| usage("no console address was given").hint("run `bko-install login URL`"))?;
    let named = args.ca_file.map_or_else(saved::named_authorities, |file| saved::authorities(&file).map(Some))?;
    let authorities = named.or_else(|| Some(earlier.filter(|it| it.url == url)?.authorities)).unwrap_or_default();
    let client = Client::new(url.clone(), authorities.as_bytes())?;
    let token = if args.token_stdin {
        prompt::secret("token").await?
    } else {
        by_code(&client, !args.no_browser && !cli.json && std::io::stderr().is_terminal()).await?
    };
    let client = client.with_token(&token)?.with_hint("nothing was saved; check that this console issued the token");
    let caller = client.call(GET_ME, &[]).send().await?;
    SignIn::new(url.clone(), token, authorities).write()?;
    if saved::variable("SHPYRD_TOKEN").is_some() || !saved::named_url().is_ok_and(|it| it.is_none_or(|it| it == url)) {
        cli.say("warning: SHPYRD_URL and SHPYRD_TOKEN take precedence over the saved sign-in; unset them to use it");
    }
    if caller.must_set_up_two_factor {
        cli.say(&two_factor_notice(&url));
    } else if caller.grants.is_empty() {
        cli.say("You have no role yet. An administrator can grant one with `bko-install members set`.");
    }
    cli.show(&describe(&url, &caller), &format!("Signed in at {url} as {}.", caller.actor()))
}

/// The token of a new session.
async fn by_code(client: &Client, opens_browser: bool) -> Outcome<String> {
    let machine = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let who = saved::variable("USER").map_or(machine.clone(), |user| format!("{user}@{machine}"));
    let request = DeviceStart { name: printable::line(&who, LONGEST_NAME) };
    let code = client.call(START_DEVICE_SIGN_IN, &[]).json(&request).send().await?;
    let mut page = page(client.address(), &code.verification_uri).ok_or_else(|| {
        failed(format!("{} did not return an https:// address at which to confirm the code", client.address()))
    })?;
    page.query_pairs_mut().append_pair("code", &code.user_code);
    // Without this nobody can sign in, so it is said in spite of --quiet.
    complain(&format!("Confirm the code {} at\n  {page}", printable::line(&code.user_code, 20)));
    if opens_browser {
        browse(page.as_str());
    }
    tokio::time::timeout(Duration::from_secs(code.expires_in.min(3600).into()), decision(client, code))
        .await
        .unwrap_or_else(|_| Err(expired()))
}

async fn decision(client: &Client, code: DeviceCode) -> Outcome<String> {
    let poll = DevicePoll { device_code: code.device_code };
    loop {
        tokio::time::sleep(Duration::from_secs(code.interval.clamp(1, 60).into())).await;
        match client.call(POLL_DEVICE_SIGN_IN, &[]).json(&poll).send().await {
            Ok(DeviceStatus::Approved { token, .. }) => return Ok(token.0),
            Ok(DeviceStatus::Denied) => return Err(failed("the sign-in was denied")),
            Ok(DeviceStatus::Expired) => return Err(expired()),
            Err(failure) if !is_temporary(&failure) && reason(&failure) != Some(Reason::TooMany) => {
                return Err(failure);
            }
            Ok(DeviceStatus::Pending) | Err(_) => {}
        }
    }
}

fn expired() -> Failure {
    Failure { code: Code::NotReady, ..failed("the code has expired").hint("run `bko-install login` again") }
}

/// The page that a console names, if a password may be typed into it. A program of this machine gets it.
fn page(console: &Address, named: &str) -> Option<Url> {
    let page = Url::parse(&console.to_string()).ok()?.join(named).ok()?;
    format!("{}://{}", page.scheme(), page.authority()).parse::<Address>().ok().map(|_| page)
}

/// Opens a page in a browser, if this machine has one.
pub fn browse(url: &str) {
    let mut opener = Command::new(if cfg!(target_os = "macos") { "open" } else { "xdg-open" });
    drop(opener.arg(url).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn());
}

pub(super) async fn logout(cli: &Invocation<'_>) -> Outcome {
    let earlier = SignIn::read().ok().flatten();
    let was_there = SignIn::delete()?;
    if saved::variable("SHPYRD_TOKEN").is_some() {
        cli.say("warning: SHPYRD_TOKEN is set, and is still used");
    }
    let Some(earlier) = earlier else {
        let text = if was_there { "Deleted a sign-in that could not be read." } else { "You are not signed in." };
        return cli.show(&json!({"url": null, "sessionEnded": false}), text);
    };
    let (url, ended) = (earlier.url.clone(), async { earlier.client()?.call(LOGOUT, &[]).send().await }.await);
    let has_ended = match ended.map_err(|failure| (reason(&failure), failure.error)) {
        Ok(_) | Err((Some(Reason::Unauthenticated), _)) => true,
        Err((Some(Reason::Refused), _)) => {
            cli.say("The token was removed from this machine, but stays valid.");
            false
        }
        Err((_, why)) => {
            let why = why.map(|why| format!(": {why}")).unwrap_or_default();
            complain(&format!("warning: the sign-in is deleted, but stays valid until it expires{why}"));
            false
        }
    };
    cli.show(&json!({"url": url, "sessionEnded": has_ended}), &format!("Signed out of {url}."))
}

pub(super) async fn whoami(cli: &Invocation<'_>) -> Outcome {
    let console = console()?;
    let caller = console.call(GET_ME, &[]).send().await?;
    if caller.must_set_up_two_factor {
        cli.say(&two_factor_notice(console.address()));
    }
    let credential = match (caller.credential, &caller.ceiling) {
        (Credential::AdminToken, _) => "the admin token".into(),
        (Credential::Session, _) => "a session".into(),
        (Credential::Token, None) => "a token".into(),
        (Credential::Token, Some(ceiling)) => format!("a token, at most {ceiling}"),
    };
    let lines = [
        ("Console", console.address().to_string()),
        ("You", caller.actor().into()),
        ("By", credential),
        ("Teams", list(&caller.teams)),
        ("Roles", list(&Vec::from_iter(caller.grants.iter().map(ToString::to_string)))),
    ];
    let text = lines.map(|(label, text)| format!("{label:10} {text}")).join("\n");
    cli.show(&describe(console.address(), &caller), &text)
}

fn two_factor_notice(url: &Address) -> String {
    format!("Your roles do not apply until you set up two-factor authentication at {url}/ui/account/two-factor")
}

fn describe(url: &Address, caller: &Caller) -> Value {
    let mut json = json!(caller);
    json["url"] = json!(url);
    json
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_browser_gets_only_a_page_that_is_safe_for_a_password() {
        let page = |named| page(&"http://127.0.0.1:8082".parse().unwrap(), named).map(String::from);
        assert_eq!(page("/auth/device?code=A").unwrap(), "http://127.0.0.1:8082/auth/device?code=A");
        assert_eq!(page("https://example.com/\x1b[2J").unwrap(), "https://example.com/%1B[2J");
        for named in ["http://example.com/", "//example.com/", "file:///tmp/a", "blob:https://example.com/a"] {
            assert_eq!(page(named), None, "{named}");
        }
    }
}
