//! Checks before an installation that the cold cache's bucket can keep projects apart.
//!
//! In: a rendered installation. Out: a finding. IO: reads the bucket's Secret, and asks the S3 server for credentials.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bko_core::manifest::Rendered;
use bko_core::preflight::Finding;
use bko_engine::cluster::{ApiAnswer, Cluster, RequestError};
use bko_farm_core::cold_cache::scope::BucketKey;
use bko_farm_core::install::check::COLD_CACHE;
use bko_farm_core::install::daemon;

use crate::route::bucket_access::{IssueError, Issuer};

/// No repository has this key.
const PROJECT: &str = "p0000000000000000";

const SHARE: &str = "if all projects may read and change each other's layers, `--set s3.sharedKey=true` gives every \
    trusted daemon the bucket's key";

/// Nothing without a bucket, or if daemons share its key.
///
/// # Errors
/// When the API server cannot be asked.
pub(crate) async fn findings(cluster: &Cluster, rendered: &Rendered) -> Result<Vec<Finding>, RequestError> {
    let Some(settings) = daemon::settings(rendered) else { return Ok(Vec::new()) };
    let authorities = rendered.objects.iter().find(|object| object.id.name == "buildkit-operator-registries");
    let authorities = authorities.and_then(|map| map.body["data"]["ca.pem"].as_str()).unwrap_or_default();
    let (Some(s3), Some(issuer), Ok(project)) =
        (&settings.cold_cache, Issuer::new(&settings, authorities.as_bytes()), PROJECT.parse())
    else {
        return Ok(Vec::new());
    };
    let (namespace, name) = (&settings.namespace, &s3.creds_secret);
    let key = match cluster.ask(&format!("/api/v1/namespaces/{namespace}/secrets/{name}")).await? {
        ApiAnswer::Yes(secret) => BucketKey::from_variables(|variable| {
            String::from_utf8(BASE64_STANDARD.decode(secret["data"][variable].as_str()?).ok()?).ok()
        }),
        ApiAnswer::No { message, .. } => Err(message),
    };
    let issued = match key {
        Ok(key) => issuer.issue(&key, &project).await.map(drop),
        Err(why) => Err(IssueError::Unavailable(format!("Secret \"{namespace}/{name}\": {why}"))),
    };
    Ok(vec![judge(issued)])
}

fn judge(issued: Result<(), IssueError>) -> Finding {
    match issued {
        Ok(()) => COLD_CACHE.ok("each project gets credentials for its own cold cache only"),
        Err(IssueError::Unavailable(why)) => COLD_CACHE.warn(
            format!("cannot check from here that the S3 server issues credentials for single projects: {why}"),
            format!("if it does not, builds get no cold cache; {SHARE}"),
        ),
        Err(error @ IssueError::KeyRefused(_)) => {
            COLD_CACHE.fail(error.to_string(), "check s3.bucket, s3.region and the key in s3.credsSecret")
        }
        Err(error @ (IssueError::Unsupported(_) | IssueError::Unlimited)) => COLD_CACHE.fail(
            format!("the cold cache cannot keep projects apart: {error}"),
            format!(
                "on Amazon, allow the key sts:GetFederationToken; or build without a cold cache with \
                 `--set s3.bucket=`; or, {SHARE}"
            ),
        ),
    }
}

#[cfg(test)]
mod tests {
    use bko_core::preflight::CheckStatus;

    use super::*;

    #[test]
    fn a_server_that_cannot_limit_credentials_stops_the_run_and_a_distant_one_does_not() {
        for (error, want) in [
            (IssueError::Unlimited, CheckStatus::Fail),
            (IssueError::Unsupported("501".into()), CheckStatus::Fail),
            (IssueError::Unavailable("no route".into()), CheckStatus::Warn),
        ] {
            let finding = judge(Err(error));
            assert!(finding.verdict == want && finding.hint.unwrap().contains("--set s3.sharedKey=true"));
        }
    }
}
