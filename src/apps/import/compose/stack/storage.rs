//! An S3 server to which the app sends browsers, for uploads and downloads. Pure.

use super::super::interpolation::Dotenv;
use super::super::ports;
use super::super::service::Service;

/// The ends of the names of the variables that set such a server's password.
const PASSWORDS: [&str; 4] = ["ROOT_PASSWORD", "SECRET_KEY", "SECRET_ACCESS_KEY", "S3PROXY_CREDENTIAL"];

pub(super) fn is_password(name: &str) -> bool {
    PASSWORDS.iter().any(|end| name.ends_with(end))
}

/// The variable of own code that has the address of this published server for browsers.
pub(super) fn browser_variable(service: &Service<'_>, all: &[Service<'_>], dotenv: &Dotenv) -> Option<String> {
    let port = service.s3_port().filter(|port| service.route.is_none() && ports::is_public(service, *port, dotenv))?;
    let mut entries = all.iter().filter(|one| one.is_built()).flat_map(|one| &one.environment.entries);
    let (name, _) = entries.find(|(name, entry)| {
        let (name, value) = (name.to_ascii_uppercase(), entry.value.template.as_str());
        let has = |known: &[&str]| known.iter().any(|word| name.contains(word));
        let is_address = has(&["S3", "MINIO"]) && has(&["URL", "ENDPOINT", "HOST"]) && !value.is_empty();
        let is_inner = service.hosts.iter().any(|host| value.split(['/', ':']).any(|part| part == host));
        has(&["PUBLIC", "EXTERNAL", "BROWSER", "PRESIGN", "VITE"])
            && (is_address || value.contains(&format!(":{port}")))
            && !is_inner
    })?;
    Some(name.clone())
}

/// Whether its password becomes a config var. One that the file writes out would open all files to everybody.
pub(super) fn has_secret_password(service: &Service<'_>) -> bool {
    let password = service.environment.entries.iter().find(|(name, _)| is_password(name));
    password.is_some_and(|(_, entry)| entry.value.is_from_file || entry.value.is_unknown())
}
