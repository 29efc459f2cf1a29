//! A MinIO to which the app sends browsers, for uploads and downloads. Pure.

use super::super::interpolation::Dotenv;
use super::super::ports;
use super::super::service::Service;

/// That of S3. The console has another.
pub(super) const PORT: u16 = 9000;

/// The variable of own code that has the address of this published MinIO for browsers.
pub(super) fn browser_variable(service: &Service<'_>, all: &[Service<'_>], dotenv: &Dotenv) -> Option<String> {
    if service.program().0 != "minio" || service.route.is_some() || !ports::is_public(service, PORT, dotenv) {
        return None;
    }
    let mut entries = all.iter().filter(|one| one.is_built()).flat_map(|one| &one.environment.entries);
    let (name, _) = entries.find(|(name, entry)| {
        let (name, value) = (name.to_ascii_uppercase(), entry.value.template.as_str());
        let has = |known: &[&str]| known.iter().any(|word| name.contains(word));
        let is_address = has(&["S3", "MINIO"]) && has(&["URL", "ENDPOINT", "HOST"]) && !value.is_empty();
        let is_inner = service.hosts.iter().any(|host| value.split(['/', ':']).any(|part| part == host));
        has(&["PUBLIC", "EXTERNAL", "BROWSER", "PRESIGN", "VITE"])
            && (is_address || value.contains(&format!(":{PORT}")))
            && !is_inner
    })?;
    Some(name.clone())
}

/// Whether its password becomes a config var. One that the file writes out would open all files to everybody.
pub(super) fn has_secret_password(service: &Service<'_>) -> bool {
    let entries = &service.environment.entries;
    let password = entries.get("MINIO_ROOT_PASSWORD").or_else(|| entries.get("MINIO_SECRET_KEY"));
    password.is_some_and(|entry| entry.value.is_from_file || entry.value.is_unknown())
}
