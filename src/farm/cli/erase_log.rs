//! `bko-install erase-log`: over the control socket of a farm on this host, or else at the console.

use bko_base::error::{failed, usage};
use bko_base::printable::printable;
use bko_engine::cli::exit::{Code, Failure};
use bko_engine::cli::{Global, OutputArgs, block_on};
use bko_farm_dashboard::{ERASE_FARM_BUILD_LOG, EraseRequest, Erased, LONGEST_REASON};
use clap::Args;
use serde_json::json;

use super::{host, print};
use crate::host::args::StateArgs;
use crate::ops::host as ops;

/// Erase a build's log from the history, for example if it contains a secret.
#[derive(Debug, Args)]
pub struct EraseLogArgs {
    /// URL of the build's page, or the id at the end of that URL
    #[arg(value_parser = id)]
    build: String,
    /// Reason for erasing the log, in at most 200 characters; recorded in the audit trail
    #[arg(long, value_name = "TEXT")]
    reason: String,
    /// Where the farm is.
    #[command(flatten)]
    state: StateArgs,
    /// How to print.
    #[command(flatten)]
    output: OutputArgs,
}

fn id(given: &str) -> Result<String, &'static str> {
    let last = given.split(['?', '#']).next().and_then(|path| path.trim_end_matches('/').rsplit('/').next());
    let is_hash = |hash: &str| hash.len() == 20 && hash.bytes().all(|byte| byte.is_ascii_hexdigit());
    let id = last.filter(|id| id.strip_prefix(['b', 'r']).is_some_and(is_hash));
    id.map(str::to_owned).ok_or("expected the URL that `build` printed, or the id at the end of that URL")
}

/// The farm checks it too, but names it as its API does.
fn check_reason(given: &str) -> Result<(), Failure> {
    let length = given.trim().chars().count();
    if (1..=LONGEST_REASON).contains(&length) {
        return Ok(());
    }
    let error = format!("--reason: expected 1 to {LONGEST_REASON} characters, not {length}");
    Err(usage(error).hint("give a short reason for the audit trail"))
}

/// Runs the command.
///
/// # Errors
/// There is no farm to ask, it refuses, or an app's copy of the log is left.
pub fn run(args: &EraseLogArgs, global: &Global) -> Result<(), Failure> {
    let erased = block_on(erase(args, global))?;
    print::result(args.output, global, &json!(erased), &printable(&erased.message))?;
    if erased.is_copy_left { Err(Failure::silent(Code::Failed)) } else { Ok(()) }
}

async fn erase(EraseLogArgs { build, reason, state, .. }: &EraseLogArgs, global: &Global) -> Result<Erased, Failure> {
    check_reason(reason)?;
    if let Some((layout, _)) = host::preferred(state, global).await? {
        return ops::erase_log(&layout, build, reason).await;
    }
    let sign_in = "sign in with `bko-install login URL`, or set SHPYRD_URL and SHPYRD_TOKEN";
    if global.kubeconfig.is_some() || global.context.is_some() {
        return Err(usage("this command uses the console, so --kubeconfig and --context do not apply").hint(sign_in));
    }
    let console = bko_api_client::find()?.ok_or_else(|| {
        failed("no farm is running on this host, and you are not signed in to a console")
            .hint(format!("pass the state folder of `up` with --state-dir; for a cluster, {sign_in}"))
    })?;
    console.call(ERASE_FARM_BUILD_LOG, &[build]).json(&EraseRequest { because: reason.clone() }).send().await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_that_is_blank_or_too_long_is_refused_under_the_name_of_its_flag() {
        assert!(check_reason(&"é".repeat(200)).is_ok());
        for (given, length) in [(" ".to_owned(), 0), ("é".repeat(201), 201)] {
            let refusal = format!("{:?}", check_reason(&given).unwrap_err());
            assert!(refusal.contains(&format!("--reason: expected 1 to 200 characters, not {length}")), "{refusal}");
        }
    }

    #[test]
    fn a_build_is_named_by_its_id_or_by_the_address_of_its_page() {
        let own = format!("r{:020}", 7);
        for given in [own.clone(), format!("https://example.org/ui/builds/{own}/?step=3#output")] {
            assert_eq!(id(&given).as_ref(), Ok(&own));
        }
        assert!(["", "p41bd34a2227aca39", "https://example.org/ui/builds"].iter().all(|given| id(given).is_err()));
    }
}
