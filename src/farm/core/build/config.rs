//! The daemon's `buildkitd.toml`: what the user gave for all daemons, and
//! garbage collection derived from the room that its cache has. Pure.

use toml::{Table, Value};

use super::room::Room;
use crate::settings::Settings;

/// Settings of the worker that older daemons know for the same thing.
const REPLACED: [&str; 4] = ["gckeepstorage", "reservedSpace", "maxUsedSpace", "minFreeSpace"];

/// BuildKit drops a record that is beyond both. They outlast a week in which nobody harvests.
const HISTORY: [(&str, i64); 2] = [("maxEntries", 200), ("maxAge", 168 * 3600)];

/// The user's configuration for all daemons: mirrors, certificate authorities, registries. Kept as
/// it is, except for garbage collection.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Base {
    table: Table,
    keep_gc: bool,
    history_raised: bool,
}

/// Why a user's configuration cannot be the base.
#[derive(Clone, Debug, thiserror::Error, PartialEq, Eq)]
pub enum BaseError {
    /// It is not TOML.
    #[error("buildkitd.toml: {0}")]
    Toml(String),
    /// The worker is not configured by tables.
    #[error("buildkitd.toml: \"{0}\" must be a table")]
    NotATable(&'static str),
    /// The `gc` switch has an unknown value.
    #[error("gc: unknown value \"{0}\"; use \"keep\" to keep the garbage collection settings of buildkitd.toml")]
    Gc(String),
}

impl Base {
    /// Reads a user's configuration. `gc` is the switch beside it: `keep` keeps
    /// the user's garbage collection too.
    ///
    /// # Errors
    /// See [`BaseError`].
    pub fn parse(text: &str, gc: Option<&str>) -> Result<Self, BaseError> {
        let mut table: Table =
            text.parse().map_err(|e: toml::de::Error| BaseError::Toml(e.to_string().trim().replace('\n', " ")))?;
        if let Some(worker) = table.get("worker") {
            let worker = worker.as_table().ok_or(BaseError::NotATable("worker"))?;
            if worker.get("oci").is_some_and(|oci| !oci.is_table()) {
                return Err(BaseError::NotATable("worker.oci"));
            }
        }
        let history_raised = raise_history(&mut table);
        match gc.map(str::trim) {
            None | Some("") => Ok(Self { table, keep_gc: false, history_raised }),
            Some("keep") => Ok(Self { table, keep_gc: true, history_raised }),
            Some(other) => Err(BaseError::Gc(other.to_owned())),
        }
    }

    /// What was changed in the user's configuration, if the user should hear of it.
    pub fn warning(&self) -> Option<&'static str> {
        self.history_raised.then_some(
            "buildkitd.toml: history.maxEntries was raised to 1: without a history BuildKit does not report \
                 running builds, and they would be interrupted",
        )
    }

    /// This configuration with the bundled mirror, if there is one, ahead of the user's own mirrors.
    #[must_use]
    pub fn with_mirror(&self, settings: &Settings) -> Self {
        let mut base = self.clone();
        let Some(registry) = &settings.mirrored else { return base };
        let host = format!("buildkit-operator-mirror.{}.svc:5000", settings.namespace);
        if let Some(own) = base.registry(&host) {
            own.insert("http".to_owned(), Value::Boolean(true));
        }
        let mirrors = base.registry(registry).map(|table| table.entry("mirrors").or_insert(Value::Array(Vec::new())));
        if let Some(mirrors) = mirrors.and_then(Value::as_array_mut) {
            mirrors.retain(|mirror| mirror.as_str() != Some(host.as_str()));
            mirrors.insert(0, Value::String(host));
        }
        base
    }

    /// This configuration with the authority in `file` trusted for these registries. BuildKit adds
    /// it to the system's authorities, and uses it for the registry's token service too.
    #[must_use]
    pub fn with_authority(mut self, registries: &[String], file: &str) -> Self {
        // BuildKit looks a registry up without its path.
        let hosts = registries.iter().filter_map(|registry| registry.split('/').next());
        for host in hosts.filter(|host| !host.is_empty()) {
            let files = self.registry(host).map(|table| table.entry("ca").or_insert(Value::Array(Vec::new())));
            if let Some(files) = files.and_then(Value::as_array_mut) {
                files.retain(|other| other.as_str() != Some(file));
                files.push(file.into());
            }
        }
        self
    }

    /// This configuration with a longer history than BuildKit's own, unless the user has set one.
    #[must_use]
    pub fn with_history(mut self) -> Self {
        if !self.table.keys().any(|name| name.eq_ignore_ascii_case("history")) {
            let history = HISTORY.into_iter().map(|(name, value)| (name.to_owned(), Value::Integer(value)));
            self.table.insert("history".to_owned(), Value::Table(history.collect()));
        }
        self
    }

    fn registry(&mut self, name: &str) -> Option<&mut Table> {
        let empty = || Value::Table(Table::new());
        self.table
            .entry("registry")
            .or_insert_with(empty)
            .as_table_mut()?
            .entry(name)
            .or_insert_with(empty)
            .as_table_mut()
    }

    /// The folder of the daemon's state, if it names one.
    pub fn root(&self) -> Option<&str> {
        self.table.get("root")?.as_str()
    }

    /// Whether it lets steps ask for the network that the daemon has.
    pub fn allows_host_network(&self) -> bool {
        let allowed = self.table.get("insecure-entitlements").and_then(Value::as_array);
        allowed.is_some_and(|allowed| allowed.iter().any(|right| right.as_str() == Some("network.host")))
    }
}

/// Raises `history.maxEntries` to 1, and returns whether it was less. BuildKit reads these names in any case.
fn raise_history(table: &mut Table) -> bool {
    let mut raised = false;
    for (_, history) in table.iter_mut().filter(|(name, _)| name.eq_ignore_ascii_case("history")) {
        for (name, entries) in history.as_table_mut().into_iter().flatten() {
            if name.eq_ignore_ascii_case("maxEntries") && entries.as_integer().is_some_and(|entries| entries < 1) {
                (*entries, raised) = (Value::Integer(1), true);
            }
        }
    }
    raised
}

/// The snapshotters that BuildKit picks by itself, except `native`. That one copies every layer,
/// and BuildKit silently falls back to it where overlays cannot be mounted.
const SNAPSHOTTERS: [&str; 2] = ["overlayfs", "fuse-overlayfs"];

impl Base {
    /// The snapshotters that a daemon of this configuration may use: the one
    /// that is named, else any that does not copy.
    pub fn snapshotters(&self) -> Vec<&str> {
        let named = self.table.get("worker").and_then(|worker| worker.get("oci")?.get("snapshotter")?.as_str());
        match named {
            None | Some("" | "auto") => SNAPSHOTTERS.to_vec(),
            Some(name) => vec![name],
        }
    }
}

/// Renders the configuration for a cache that has this room.
///
/// One policy for every kind of record: below the floor nothing is pruned,
/// above the ceiling or with less than the margin free the least recently used
/// records go first.
pub fn buildkitd_toml(base: &Base, room: Room) -> String {
    let mut table = base.table.clone();
    if !base.keep_gc {
        let worker = table.entry("worker").or_insert_with(|| Value::Table(Table::new()));
        let oci = worker.as_table_mut().map(|worker| worker.entry("oci").or_insert_with(|| Value::Table(Table::new())));
        if let Some(oci) = oci.and_then(Value::as_table_mut) {
            oci.retain(|key, _| !REPLACED.contains(&key));
            oci.insert("gc".to_owned(), Value::Boolean(true));
            oci.insert("gcpolicy".to_owned(), Value::Array(vec![policy(room)]));
        }
    }
    toml::to_string(&table).unwrap_or_default()
}

fn policy(room: Room) -> Value {
    let mut policy = Table::new();
    policy.insert("all".to_owned(), Value::Boolean(true));
    for (name, bytes) in [("reservedSpace", room.floor), ("maxUsedSpace", room.ceiling), ("minFreeSpace", room.margin)]
    {
        policy.insert(name.to_owned(), Value::String(bytes.to_string()));
    }
    Value::Table(policy)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::build::room::gib;

    fn volume(size: i32) -> Room {
        Room::on_volume(gib(size), None)
    }

    const USERS: &str = r#"
debug = true
[worker.oci]
  max-parallelism = 4
  gckeepstorage = "10GB"
  [[worker.oci.gcpolicy]]
    all = false
[registry."docker.io"]
  mirrors = ["mirror.example.org"]
"#;

    #[test]
    fn the_right_to_the_daemons_network_is_seen() {
        let allows = |text: &str| Base::parse(text, None).unwrap().allows_host_network();
        assert!(allows("insecure-entitlements = [\"security.insecure\", \"network.host\"]"));
        assert!(!allows("insecure-entitlements = [\"security.insecure\"]") && !allows(""));
    }

    #[test]
    fn a_snapshotter_that_copies_is_used_only_when_it_is_named() {
        let of = |text: &str| {
            let base = Base::parse(text, None).unwrap();
            base.snapshotters().join(",")
        };
        for text in ["", USERS, "[worker.oci]\nsnapshotter = \"auto\"", "[worker.oci]\nsnapshotter = \"\""] {
            assert_eq!(of(text), "overlayfs,fuse-overlayfs", "{text}");
        }
        assert_eq!(of("[worker.oci]\nsnapshotter = \"native\""), "native");
    }

    #[test]
    fn an_authority_is_added_once_to_those_of_the_user() {
        let parse = |text| Base::parse(text, None).unwrap();
        let registries = ["a:5000", "b/path", "b", ""].map(str::to_owned);
        assert_eq!(
            parse("registry.'a:5000'.ca = ['/own']").with_authority(&registries, "/farm"),
            parse("registry.'a:5000'.ca = ['/own', '/farm']\nregistry.b.ca = ['/farm']")
        );
        assert_eq!(Base::default().with_authority(&[], "/farm"), Base::default());
    }

    #[test]
    fn no_configuration_switches_the_history_off() {
        for (text, rendered, warns) in [
            ("[history]\nmaxEntries = 0", "maxEntries = 1", true),
            ("history.maxEntries = -1", "maxEntries = 1", true),
            ("History = { maxentries = 0 }", "maxentries = 1", true),
            ("[history]\nmaxEntries = 7\nmaxAge = 0", "maxAge = 0\nmaxEntries = 7", false),
        ] {
            for gc in [None, Some("keep")] {
                let base = Base::parse(text, gc).unwrap();
                assert!(buildkitd_toml(&base, volume(1)).contains(rendered), "{text}");
                assert_eq!(base.warning().is_some(), warns, "{text}");
            }
        }
    }

    #[test]
    fn the_history_is_longer_unless_the_user_has_set_one() {
        let parse = |text| Base::parse(text, None).unwrap();
        assert_eq!(Base::default().with_history(), parse("history = { maxEntries = 200, maxAge = 604800 }"));
        for own in ["history.maxEntries = 7", "[History]\nmaxAge = 60"] {
            assert_eq!(parse(own).with_history(), parse(own));
        }
    }

    #[test]
    fn the_policy_follows_the_volume() {
        insta::assert_snapshot!(buildkitd_toml(&Base::default(), volume(60)), @r#"
        [worker.oci]
        gc = true

        [[worker.oci.gcpolicy]]
        all = true
        maxUsedSpace = "54760833024"
        minFreeSpace = "6442450944"
        reservedSpace = "25769803776"
        "#);
    }

    #[test]
    fn a_users_configuration_is_kept_but_for_garbage_collection() {
        let base = Base::parse(USERS, None).unwrap();
        insta::assert_snapshot!(buildkitd_toml(&base, volume(1)), @r#"
        debug = true

        [registry."docker.io"]
        mirrors = ["mirror.example.org"]

        [worker.oci]
        gc = true
        max-parallelism = 4

        [[worker.oci.gcpolicy]]
        all = true
        maxUsedSpace = "912680550"
        minFreeSpace = "107374182"
        reservedSpace = "429496729"
        "#);
        let kept: Table = buildkitd_toml(&Base::parse(USERS, Some("keep")).unwrap(), volume(1)).parse().unwrap();
        assert_eq!(kept, USERS.parse::<Table>().unwrap());
    }

    #[test]
    fn what_is_no_configuration_says_where() {
        let error = |text, gc| Base::parse(text, gc).unwrap_err().to_string();
        assert!(error("a = [1\n", None).contains("line"), "{}", error("a = [1\n", None));
        assert_eq!(error("worker = 1", None), "buildkitd.toml: \"worker\" must be a table");
        assert_eq!(error("[worker]\noci = 1", None), "buildkitd.toml: \"worker.oci\" must be a table");
        assert!(error("", Some("drop")).contains("unknown value \"drop\""));
    }
}
