//! Which variables of this process its daemons and their helpers get: those
//! that are named here, and no other. Steps of builds cannot read them, but a
//! daemon is written by others, and must not hold what is not meant for it.

use std::ffi::OsString;

use tokio::process::Command;

use bko_farm_client::environment;

/// The variables that daemons inherit.
pub const NAMED: [&str; 19] = [
    "PATH",
    "HOME",
    "USER",
    "LOGNAME",
    "TMPDIR",
    "TZ",
    "LANG",
    "XDG_RUNTIME_DIR",
    "SSL_CERT_FILE",
    "SSL_CERT_DIR",
    "HTTP_PROXY",
    "HTTPS_PROXY",
    "ALL_PROXY",
    "NO_PROXY",
    "FTP_PROXY",
    "http_proxy",
    "https_proxy",
    "all_proxy",
    "no_proxy",
];

/// Checks the name of an additional variable for daemons.
///
/// # Errors
/// It is not a valid name, or it is one of our own variables.
pub fn name(text: &str) -> Result<String, String> {
    let well_formed = !text.is_empty()
        && !text.starts_with(|c: char| c.is_ascii_digit())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    if !well_formed {
        return Err("expected the name of a variable, whose value is taken from the environment of `up`".to_owned());
    }
    if environment::is_secret(text) {
        return Err("this variable is reserved for `bko-install` itself, and is never passed to daemons".to_owned());
    }
    Ok(text.to_owned())
}

/// Picks the variables that daemons inherit.
pub fn chosen(
    all: impl Iterator<Item = (OsString, OsString)>,
    further: &[String],
) -> impl Iterator<Item = (String, OsString)> {
    all.filter_map(|(name, value)| Some((name.into_string().ok()?, value)))
        .filter(|(name, _)| NAMED.contains(&name.as_str()) || further.contains(name))
}

/// Picks them from this process's environment.
pub(crate) fn of_this_process(further: &[String]) -> Vec<(String, OsString)> {
    chosen(std::env::vars_os(), further).collect()
}

/// Restricts a helper's environment to the listed variables.
pub(super) fn restrict(command: &mut Command) -> &mut Command {
    command.env_clear().envs(of_this_process(&[]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn daemons_get_what_is_named_and_nothing_else() {
        let all = [
            ("PATH", "/bin"),
            ("https_proxy", "http://p:1"),
            ("BUILDKIT_OPERATOR_AUTH_TOKEN", "hunter2"),
            ("AWS_SECRET_ACCESS_KEY", "hunter2"),
            ("OTEL_SERVICE_NAME", "farm"),
        ];
        let all = || all.iter().map(|(name, value)| (OsString::from(name), OsString::from(value)));
        let names = |further: &[String]| chosen(all(), further).map(|(name, _)| name).collect::<Vec<_>>();
        assert_eq!(names(&[]), ["PATH", "https_proxy"]);
        assert_eq!(names(&["OTEL_SERVICE_NAME".to_owned()]), ["PATH", "https_proxy", "OTEL_SERVICE_NAME"]);
    }

    #[test]
    fn only_names_that_are_not_ours_may_be_added() {
        assert_eq!(name("OTEL_SERVICE_NAME").as_deref(), Ok("OTEL_SERVICE_NAME"));
        for text in ["", "A=b", "1A", "a b", "BUILDKIT_OPERATOR_AUTH_TOKEN", "ACTIONS_ID_TOKEN_REQUEST_TOKEN"] {
            assert!(name(text).is_err(), "{text:?}");
        }
    }
}
