//! The names of add-ons, and of what each is made of.

pub use bko_apps_core::api::ADDON_FINALIZER as FINALIZER;
use bko_apps_core::bindings::AddonKind;

/// The longest name of an add-on, so that the names of its pods fit.
pub const LONGEST_NAME: usize = 40;
/// The label `app.kubernetes.io/managed-by` of what add-ons are made of. An App's differs, so that it leaves them alone.
pub const MANAGED_BY: &str = "bko-addons";
/// The namespace of the pods that dump and fill databases.
pub const BACKUP_NAMESPACE: &str = "bko-backup";
/// The label by which such a pod may reach the databases of one project: its namespace.
pub const DUMP_OF: &str = "shpyrd.io/dump-of";

/// The Service of a database.
pub fn postgres_service(name: &str) -> String {
    format!("{name}-rw")
}

/// The Secret that opens a database.
pub fn postgres_secret(name: &str) -> String {
    format!("{name}-app")
}

/// The Secret that opens a database of either kind.
pub fn database_secret(kind: AddonKind, name: &str) -> String {
    if kind == AddonKind::Postgres { postgres_secret(name) } else { kind.server(name) }
}

/// The Secret in which the verbs keep the URL of an external database.
pub fn url_secret(name: &str) -> String {
    format!("{name}-url")
}

/// The Secret that opens a key-value store.
pub fn redis_secret(name: &str) -> String {
    format!("{name}-redis")
}

/// A Service, as pods of any namespace reach it.
pub fn host(service: &str, namespace: &str) -> String {
    format!("{service}.{namespace}.svc")
}

/// Whether an add-on may have this name.
///
/// # Errors
/// What is wanted.
pub fn check(name: &str) -> Result<(), String> {
    let is_plain = name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
    let has_ends = name.starts_with(|first: char| first.is_ascii_lowercase()) && !name.ends_with('-');
    if is_plain && has_ends && name.len() <= LONGEST_NAME {
        return Ok(());
    }
    Err(format!(
        "expected at most {LONGEST_NAME} lowercase letters, digits and inner hyphens, starting with a letter, \
             found {name:?}"
    ))
}
