//! What went wrong with a build, as an exit code and a way to mend it.

use bko_core::preflight::pods::{LIMIT_RANGE, lacks_resources};
use bko_engine::cli::exit::{Code, Failure};

use crate::cli::access::RENEW;
use crate::client::builder::{FindError, Unsupported};
use crate::client::{ApiError, BuildError, DialError, Shown};
use crate::host::control::Info;
use crate::ops::hints;

/// Maps a build error to a failure. `local` is set when the farm runs on this host.
pub(crate) fn failure(error: BuildError, shown: Shown, local: Option<&Info>) -> Failure {
    let code = match &error {
        BuildError::NotInTime { .. } => Code::NotReady,
        BuildError::Unsupported(_) | BuildError::Tls(_) => Code::Usage,
        BuildError::Old { .. } | BuildError::NoCertificate(_) => Code::Usage,
        _ => Code::Failed,
    };
    let hint = hint(&error, shown, local);
    Failure { hint, ..Failure::new(code, error) }
}

/// A hint for each unsupported feature.
fn instead(error: &Unsupported) -> &'static str {
    match error {
        Unsupported::Archive(_) => {
            "push the image with --push, or build each architecture separately: --arch amd64, then arm64"
        }
        Unsupported::BuildArgument(_) => "pass the value as NAME=VALUE, or choose --builder buildx",
        Unsupported::Bake => "install Docker with buildx, or standalone buildx: https://github.com/docker/buildx",
        Unsupported::Architectures | Unsupported::Load | Unsupported::StandardInput | Unsupported::Flag(_) => {
            "choose the builder with --builder buildx"
        }
    }
}

pub(crate) fn unsupported(error: Unsupported) -> Failure {
    let hint = instead(&error);
    Failure::new(Code::Usage, error).hint(hint)
}

pub(crate) fn no_builder(error: FindError) -> Failure {
    Failure::new(Code::Failed, error).hint(
        "install Docker with buildx, standalone buildx, or buildctl: https://github.com/docker/buildx, \
             https://github.com/moby/buildkit/releases",
    )
}

/// A quota that refuses the daemon's pod does so however long one waits.
fn quota(error: &ApiError) -> Option<String> {
    let ApiError::Refused { text, waiting_for, .. } = error else { return None };
    let said = format!("{text} {}", waiting_for.as_deref().unwrap_or_default());
    if lacks_resources(&said) {
        return Some(format!("{LIMIT_RANGE} of the daemons; `bko-install cluster check` then tests a daemon's pod"));
    }
    let used_up =
        "a quota of the daemons' namespace is used up: raise the quota, or build again when fewer daemons are running";
    said.contains("exceeded quota").then(|| used_up.to_owned())
}

fn hint(error: &BuildError, shown: Shown, local: Option<&Info>) -> Option<String> {
    if let BuildError::Refused { source, .. } | BuildError::NotInTime { source: Some(source), .. } = error
        && let Some(hint) = quota(source)
    {
        return Some(hint);
    }
    let state = local.map(Info::state_flag).unwrap_or_default();
    Some(match error {
        BuildError::Refused { source, .. } => return hints::hint(source, shown),
        BuildError::NotInTime { source: Some(source), .. } => match source {
            ApiError::Refused { text, .. } if text.contains("cache is being deleted") => {
                "the project's cache is being reset, which waits for its running builds: build again when they have \
                 finished, or allow more time with --route-wait"
                    .into()
            }
            ApiError::Refused { .. } if local.is_some() => format!(
                "allow more time with --route-wait; `bko-install logs KEY{state}` prints the daemon's log, and \
                     `bko-install ps --all{state}` lists the keys"
            ),
            ApiError::Refused { .. } => {
                "allow more time with --route-wait; `bko-install ps --all` shows what daemons are waiting for".into()
            }
            source => return hints::hint(source, shown),
        },
        BuildError::NotInTime { .. } => "allow more time with --route-wait".into(),
        BuildError::Dial { source: DialError::Resolve { host, .. }, .. } if host.contains(".svc") => {
            "that name resolves only inside the cluster: to build from outside, install a gateway (gateway.domains)"
                .into()
        }
        BuildError::Dial { source: DialError::Resolve { host, .. }, .. } => {
            let domain = host.split_once('.').map_or("", |(_, domain)| domain);
            format!("create the DNS record *.{domain}, or pass the gateway's address with --gateway-ip")
        }
        BuildError::Dial { source: DialError::NotTrusted { .. }, .. } => {
            format!("the CA is not the daemon's, or the daemon's certificate does not include that name; {RENEW}")
        }
        BuildError::Dial { source: DialError::Refused { .. }, .. } => {
            format!("the client certificate has expired, or comes from another farm; {RENEW}")
        }
        BuildError::Dial { source: DialError::Away { .. }, key } if local.is_some() => {
            format!(
                "`bko-install ps{state}` shows whether the daemon is up, and `bko-install logs {key}{state}` prints \
                 its log"
            )
        }
        BuildError::Dial { source: DialError::Away { .. }, .. } => {
            "check that you can reach the gateway's port; `bko-install cluster status` shows whether the \
                 gateway is ready"
                .into()
        }
        BuildError::NoCertificate(_) => {
            "set BUILDKIT_OPERATOR_CERT and _KEY: `bko-install credentials` prints them".into()
        }
        BuildError::Tunnel(_) => "the proxy must allow CONNECT to the gateway's port; many allow only 443".into(),
        BuildError::Tls(_) => RENEW.into(),
        BuildError::Unsupported(error) => instead(error).into(),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use http::StatusCode;

    use super::*;

    fn info() -> Info {
        Info { state: "/my farm".into(), usual: false, ..crate::cli::up::tests::info() }
    }

    fn refused(status: StatusCode, text: &str) -> ApiError {
        ApiError::Refused { status, text: text.into(), retry_after: None, waiting_for: None }
    }

    #[test]
    fn hints_speak_of_the_farm_that_was_asked() {
        let late = BuildError::NotInTime {
            what: "x".into(),
            waited: std::time::Duration::ZERO,
            source: Some(refused(StatusCode::SERVICE_UNAVAILABLE, "not ready")),
        };
        let (local, cluster) = (hint(&late, Shown::Token, Some(&info())), hint(&late, Shown::Token, None));
        assert!(local.unwrap().contains("`bko-install logs KEY --state-dir '/my farm'`"));
        assert!(cluster.unwrap().contains("bko-install ps --all"));
    }

    #[test]
    fn a_build_that_waited_for_a_reset_is_told_what_to_do() {
        let said = bko_farm_core::provisioner::ProvisionError::Discarding.to_string();
        let source = Some(refused(StatusCode::SERVICE_UNAVAILABLE, &said));
        let late = BuildError::NotInTime { what: "x".into(), waited: std::time::Duration::ZERO, source };
        let hint = hint(&late, Shown::Token, None).unwrap();
        assert!(hint.contains("is being reset") && hint.contains("--route-wait"), "{hint}");
    }

    #[test]
    fn a_quota_is_not_waited_out() {
        for (said, want) in [
            ("pods \"x\" is forbidden: failed quota: team: must specify limits.cpu for: buildkitd", "add a LimitRange"),
            ("pods \"x\" is forbidden: exceeded quota: team, requested: pods=1", "is used up"),
        ] {
            let source = Some(refused(StatusCode::SERVICE_UNAVAILABLE, said));
            let late = BuildError::NotInTime { what: "x".into(), waited: std::time::Duration::ZERO, source };
            let hint = hint(&late, Shown::Token, None).unwrap();
            assert!(hint.contains(want) && !hint.contains("--route-wait"), "{hint}");
        }
    }

    #[test]
    fn a_403_with_a_reason_has_no_other() {
        let hint = |text| {
            let source = refused(StatusCode::FORBIDDEN, text);
            hint(&BuildError::Refused { what: "x".into(), source }, Shown::Token, Some(&info()))
        };
        assert_eq!(hint("untrusted builds are not isolated from others on this host"), None);
        assert!(hint("Forbidden").unwrap().contains("docs/farm/identity.md"));
    }
}
