//! Shortens the text of a release's `cluster plan`. Pure.
//!
//! It drops only the lines that it knows, so whatever a later release adds to its plan stays visible.

/// How far the lines about one object are indented.
const DETAIL_INDENT: &str = "             ";
const DATABASE_VERSION: &str = r#".metadata.annotations["bko-install/database-version"]: "#;
/// The headings of values that the upgrade does not change.
const UNCHANGED_VALUES: [&str; 2] = ["read from the cluster", "remembered from earlier runs"];
const WORKLOADS: [&str; 3] = ["Deployment ", "StatefulSet ", "DaemonSet "];

/// The plan without unchanged values and changed fields, and with the restarts and the migration that those cause.
pub(super) fn summary(plan: &str) -> String {
    let (mut lines, mut database) = (Vec::new(), None);
    let (mut is_hidden, mut has_fields, mut workload) = (false, false, None);
    for line in plan.lines() {
        if let Some(field) = line.strip_prefix(DETAIL_INDENT).filter(|_| has_fields) {
            database = field.strip_prefix(DATABASE_VERSION).or(database);
            if field.starts_with(".spec.template.") {
                lines.extend(workload.take().map(|object| format!("  restart    {object}")));
            }
            continue;
        }
        if !line.starts_with(' ') {
            is_hidden = UNCHANGED_VALUES.iter().any(|heading| line.starts_with(heading));
        }
        let configured = line.strip_prefix("  configure  ");
        has_fields = configured.is_some() || line.starts_with("  recreate ");
        workload = configured.filter(|object| WORKLOADS.iter().any(|kind| object.starts_with(kind)));
        let is_level = line.strip_prefix("rc").is_some_and(|number| number.parse::<u8>().is_ok());
        // A comma begins a remark, such as that fields are taken from another manager.
        let is_routine = configured.is_some_and(|object| !object.contains(", ")) || line.starts_with("record: ");
        if !(is_hidden || is_level || is_routine) {
            lines.push(line.to_owned());
        }
    }
    // A release that cannot plan prints nothing.
    if !lines.is_empty() {
        lines.push(format!("the console's database {}", migration(database)));
        lines.push("--verbose prints the whole plan".to_owned());
    }
    lines.join("\n")
}

/// `change` is that of the database's version, such as `"6" → "7"`.
fn migration(change: Option<&str>) -> String {
    let Some(change) = change else { return "needs no migration".to_owned() };
    let number = |text: &str| text.trim_matches('"').parse::<u32>().ok();
    match change.split_once(" → ").and_then(|(old, new)| number(old).zip(number(new))) {
        Some((old, new)) if new < old => format!("has version {old}, but this release supports only up to {new}"),
        Some((old, new)) => format!("migrates from version {old} to {new}"),
        None => "may migrate".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAN: &str = r#"safe defaults that this upgrade applies
  a.b: true
remembered from earlier runs (forget with --unset NAME or --reset-values)
  c.d: 1
rc0
  create     Secret a/new (x)
  configure  Service a/taken (x, taking over fields of other managers)
  configure  StatefulSet a/db (x)
             .metadata.labels["app.kubernetes.io/version"]: "0.3.3" → "0.3.4"
  configure  Deployment a/console (x)
             .metadata.annotations["bko-install/database-version"]: "6" → "7"
             .spec.template.metadata.annotations["sum"]: "1" → "2"
             .spec.template.spec.containers[console].image: "a" → "b"
  recreate   Service a/b (x; a loss: a cause)
             .spec.clusterIP: "a" → "b"
when all is ready
  delete     PersistentVolumeClaim a/b (x)
             contains data
record: objects change
1 to create, 3 to configure, 1 to recreate, 1 to delete, 0 unchanged
"#;

    #[test]
    fn the_summary_keeps_restarts_and_all_that_needs_consent() {
        let wanted = "safe defaults that this upgrade applies
  a.b: true
  create     Secret a/new (x)
  configure  Service a/taken (x, taking over fields of other managers)
  restart    Deployment a/console (x)
  recreate   Service a/b (x; a loss: a cause)
when all is ready
  delete     PersistentVolumeClaim a/b (x)
             contains data
1 to create, 3 to configure, 1 to recreate, 1 to delete, 0 unchanged
the console's database migrates from version 6 to 7
--verbose prints the whole plan";
        assert_eq!(summary(PLAN), wanted);
        assert_eq!(summary(""), "");
    }

    #[test]
    fn an_older_database_version_is_no_migration() {
        assert_eq!(migration(Some(r#""7" → "6""#)), "has version 7, but this release supports only up to 6");
        assert_eq!(migration(None), "needs no migration");
    }
}
