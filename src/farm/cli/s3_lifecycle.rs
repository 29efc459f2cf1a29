//! `bko-install s3-lifecycle`.
#![expect(clippy::disallowed_methods, reason = "shell: reads credentials from the environment")]

use bko_base::error::usage;
use bko_engine::cli::exit::Failure;
use bko_engine::cli::{Output, OutputArgs, block_on, report};
use bko_farm_core::cold_cache::{self, expiry::Expiry, signature::Signer};
use bko_farm_core::config::{FarmConfig, declaration, description};
use clap::Args;

use crate::ops::lifecycle::{Request, apply};

/// Configure the cold cache's bucket to expire unused caches.
#[derive(Debug, Args)]
#[command(
    after_long_help = "Credentials come from AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN. The bucket's other rules \
     are kept."
)]
pub struct LifecycleArgs {
    /// S3 bucket of the cold cache
    #[arg(long, value_name = "NAME", value_parser = cold_cache::name)]
    s3_bucket: String,
    #[arg(long, value_name = "NAME", value_parser = cold_cache::name, help = description("s3.region"),
          default_value_t = FarmConfig::defaults().s3.region.clone())]
    s3_region: String,
    #[arg(long, value_name = "URL", value_parser = cold_cache::url, help = description("s3.endpoint"))]
    s3_endpoint: Option<String>,
    /// CA of the S3 server, trusted besides the public ones
    #[arg(long, env = "AWS_CA_BUNDLE", hide_env_values = true, value_name = "PEM|FILE")]
    s3_ca: Option<String>,
    #[arg(long, value_name = "DAYS", value_parser = clap::value_parser!(u32).range(1..),
          default_value_t = days("s3.lifecycle.expireDays"), help = description("s3.lifecycle.expireDays"))]
    expire_days: u32,
    #[arg(long, value_name = "DAYS", value_parser = clap::value_parser!(u32).range(1..),
          default_value_t = days("s3.lifecycle.abortMultipartDays"),
          help = description("s3.lifecycle.abortMultipartDays"))]
    abort_multipart_days: u32,
    #[command(flatten)]
    output: OutputArgs,
}

/// The result, for programs.
#[derive(serde::Serialize)]
#[serde(rename_all = "camelCase")]
struct Applied<'a> {
    bucket: &'a str,
    change: &'a str,
    expire_days: u32,
}

fn days(value: &str) -> u32 {
    declaration(value).and_then(|spec| u32::try_from(spec.default.as_u64()?).ok()).unwrap_or_default()
}

/// Runs the command.
pub fn run(args: &LifecycleArgs) -> Result<(), Failure> {
    let required = |name: &str| {
        variable(name).ok_or_else(|| {
            usage(format!("{name} is not set")).hint("in a cluster, add it as a key of the Secret in s3.credsSecret")
        })
    };
    let (key_id, secret) = (required("AWS_ACCESS_KEY_ID")?, required("AWS_SECRET_ACCESS_KEY")?);
    let session_token = variable("AWS_SESSION_TOKEN");
    let request = Request {
        bucket: &args.s3_bucket,
        endpoint: args.s3_endpoint.as_deref().filter(|endpoint| !endpoint.is_empty()),
        ca: args.s3_ca.as_deref().filter(|ca| !ca.is_empty()),
        signer: Signer { key_id: &key_id, secret: &secret, region: &args.s3_region },
        session_token: session_token.as_deref(),
    };
    let expiry = Expiry { days: args.expire_days, abort_days: args.abort_multipart_days };
    let change = if block_on(apply(request, expiry))? { "configured" } else { "unchanged" };
    if matches!(args.output.output, Output::Json) {
        return report::print_json(&Applied { bucket: &args.s3_bucket, change, expire_days: args.expire_days });
    }
    report::print(&format!("bucket \"{}\" {change}: caches expire after {} days\n", args.s3_bucket, args.expire_days))
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}
