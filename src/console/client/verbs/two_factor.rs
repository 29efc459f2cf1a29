//! The verbs that require and reset two-factor authentication. People set it up in the dashboard. Shell.

use bko_api::console::{RESET_TWO_FACTOR, SET_TWO_FACTOR_POLICY};
use bko_api_core::people::Person;
use bko_api_core::two_factor::TwoFactorPolicy;
use bko_api_core::valid;
use bko_engine::cli::{Global, Output, OutputArgs, connect, report};
use clap::Args;

use super::session::Invocation;
use super::{admin_token, dashboard, owner_link};
use crate::{Client, Outcome};

#[derive(Args)]
pub struct ResetArgs {
    /// The person's email address
    #[arg(value_parser = |text: &str| valid::email(text).map_err(|problem| problem.error))]
    email: String,
    #[command(flatten)]
    pub(super) output: OutputArgs,
}

/// `cluster reset-two-factor`. It uses the admin token, so no owner has to be able to sign in.
pub(super) async fn reset_by_kubeconfig(args: &ResetArgs, global: &Global) -> Outcome {
    let cluster = connect::connect(global).await?;
    let person = if let Some(console) = at_public_address(&cluster).await? {
        request_reset(&console, &args.email).await?
    } else {
        let (forward, console) = owner_link::reach(cluster).await?;
        forward.during(request_reset(&console, &args.email)).await?
    };
    if args.output.output == Output::Json { report::print_json(&person) } else { report::print(&was_reset(&person)) }
}

/// A client with the admin token, if the public address leads to this cluster's console.
async fn at_public_address(cluster: &kube::Client) -> Outcome<Option<Client>> {
    let secret = admin_token::read(cluster).await?;
    let Some((token, url)) = admin_token::token(&secret).zip(dashboard::public_url(cluster).await?) else {
        return Ok(None);
    };
    let console = dashboard::reach(&url, &secret.metadata.uid.unwrap_or_default()).await.ok();
    console.map(|console| console.with_token(&token)).transpose()
}

/// `people reset-two-factor`.
pub(super) async fn reset(cli: &Invocation<'_>, console: &Client, email: &str) -> Outcome {
    let person = request_reset(console, email).await?;
    cli.show(&person, &was_reset(&person))
}

/// `people require-two-factor`.
pub(super) async fn require(cli: &Invocation<'_>, console: &Client, required: bool) -> Outcome {
    let wanted = TwoFactorPolicy { required };
    let policy = console.call(SET_TWO_FACTOR_POLICY, &[]).json(&wanted).send().await?;
    let text = if policy.required {
        "Two-factor authentication is now required. People who have a password must set it up in the dashboard before \
         they can do anything else. Existing tokens keep working."
    } else {
        "Two-factor authentication is now optional. People who have set it up keep it."
    };
    cli.show(&policy, text)
}

async fn request_reset(console: &Client, email: &str) -> Outcome<Person> {
    console.call(RESET_TWO_FACTOR, &[email]).send().await
}

fn was_reset(person: &Person) -> String {
    format!(
        "Reset two-factor authentication for {}, and signed them out everywhere. They can sign in with their password \
         and set it up again.",
        person.email
    )
}
