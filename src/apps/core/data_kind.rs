//! The one table of the kinds of objects that hold an app's data: volumes, and each kind of add-on.
//!
//! In: a kind, or its name. Out: its names, its backup method and how an app connects to it. IO: none.
//!
//! Parse a kind once, and then read its row or match on it without `_`. The compiler then names each decision that a
//! new kind needs, and `docs/develop/adding-a-family.md` lists the manifests and pages.

use std::fmt::{self, Display, Formatter};

use kube_core::ApiResource;

use crate::api::{Volume, label};
use crate::bindings::AddonKind;
use crate::config::{Addons, Images};

/// A kind of object that holds data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataKind {
    /// A disk that processes mount.
    Volume,
    /// A PostgreSQL database.
    Postgres,
    /// A server of Valkey or Redis.
    Redis,
    /// An S3 bucket.
    ObjectBucket,
    /// A MariaDB database.
    MariaDb,
}

/// How the data of a kind is backed up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupMethod {
    /// SQL dumps. The cluster's archive includes the newest, and a release command waits for a restore point.
    Dump,
    /// Snapshots in a restic repository, which exist only in the backup location.
    Restic,
}

/// How a client connects to the server of an add-on that runs in its project.
#[derive(Clone, Copy, Debug)]
pub struct Endpoint {
    /// The TCP port on which the server listens.
    pub port: u16,
    /// The key of the connection URL in the add-on's Secret.
    pub url_key: &'static str,
}

/// What the dumps of an SQL database need to know of its server.
#[derive(Clone, Copy)]
pub struct Engine {
    /// The product's name.
    pub name: &'static str,
    /// The scheme of its connection URLs.
    pub scheme: &'static str,
    /// The installation's images by version.
    pub images: fn(&Addons) -> &Images,
    /// What follows a database's name in the folder of its dumps. No add-on has a dot in its name.
    pub folder_suffix: &'static str,
}

/// The columns that every kind of data has.
pub struct Row {
    /// The `kind` of its objects.
    pub name: &'static str,
    /// Its resource at the API server.
    pub plural: &'static str,
    /// The kind's subcommand of `bko-install app`, such as `pg`.
    pub verb: &'static str,
    /// The verb below that subcommand with which a person looks at the data, such as `psql`.
    pub client_verb: &'static str,
    /// What the manual and the dashboard call one object.
    pub noun: &'static str,
    /// What the summary of an archive and the report of a restore call one object.
    pub archive_noun: &'static str,
    /// How its data is backed up.
    pub backup_method: BackupMethod,
}

/// The columns of a kind of add-on, which an app uses through a binding.
pub(crate) struct AddonRow {
    pub(crate) data: Row,
    /// The subresource of the status, for RBAC rules.
    pub(crate) status: &'static str,
    /// The label that carries an add-on's name on all its parts.
    pub(crate) label: &'static str,
    /// How a client connects to the add-on's server. `None` for a kind that has no server in the project.
    pub(crate) endpoint: Option<Endpoint>,
    /// The server of an SQL database. `None` for any other kind.
    pub(crate) engine: Option<Engine>,
    /// Whether a rehearsal replaces the add-on by a temporary server.
    pub(crate) is_rehearsed: bool,
    /// The fields of the spec that are `true` when a deploy creates the add-on.
    pub(crate) switched_on: &'static [&'static str],
    /// The default first word of a binding's variables.
    pub(crate) prefix: &'static str,
    /// For each variable: what follows the prefix, what its value begins with, and the Secret's key for the rest.
    pub(crate) variables: &'static [(&'static str, &'static str, &'static str)],
}

const VOLUME: Row = Row {
    name: "Volume",
    plural: "volumes",
    verb: "volumes",
    client_verb: "shell",
    noun: "volume",
    archive_noun: "volume",
    backup_method: BackupMethod::Restic,
};

const POSTGRES: AddonRow = AddonRow {
    data: Row {
        name: "Postgres",
        plural: "postgres",
        verb: "pg",
        client_verb: "psql",
        noun: "database",
        archive_noun: "database",
        backup_method: BackupMethod::Dump,
    },
    status: "postgres/status",
    label: label::POSTGRES,
    endpoint: Some(Endpoint { port: 5432, url_key: "uri" }),
    engine: Some(Engine {
        name: "PostgreSQL",
        scheme: "postgresql",
        images: |addons| &addons.postgres,
        folder_suffix: "",
    }),
    is_rehearsed: true,
    switched_on: &[],
    prefix: "DATABASE",
    variables: &[
        ("URL", "", "uri"),
        ("HOST", "", "host"),
        ("PORT", "", "port"),
        ("USER", "", "username"),
        ("PASSWORD", "", "password"),
        ("NAME", "", "dbname"),
    ],
};

const MARIADB: AddonRow = AddonRow {
    data: Row {
        name: "MariaDB",
        plural: "mariadbs",
        verb: "mariadb",
        client_verb: "shell",
        noun: "MariaDB database",
        archive_noun: "MariaDB database",
        backup_method: BackupMethod::Dump,
    },
    status: "mariadbs/status",
    label: label::MARIADB,
    endpoint: Some(Endpoint { port: 3306, url_key: "uri" }),
    engine: Some(Engine {
        name: "MariaDB",
        scheme: "mysql",
        images: |addons| &addons.mariadb,
        folder_suffix: ".mariadb",
    }),
    is_rehearsed: false,
    ..POSTGRES
};

const REDIS: AddonRow = AddonRow {
    data: Row {
        name: "Redis",
        plural: "redis",
        verb: "redis",
        client_verb: "cli",
        noun: "Redis",
        archive_noun: "Redis",
        backup_method: BackupMethod::Restic,
    },
    status: "redis/status",
    label: label::REDIS,
    endpoint: Some(Endpoint { port: 6379, url_key: "url" }),
    engine: None,
    is_rehearsed: true,
    // The app may use the store as a queue.
    switched_on: &["persistent"],
    prefix: "REDIS",
    variables: &[("URL", "", "url"), ("HOST", "", "host"), ("PORT", "", "port"), ("PASSWORD", "", "password")],
};

const BUCKET: AddonRow = AddonRow {
    data: Row {
        name: "ObjectBucket",
        plural: "objectbuckets",
        verb: "bucket",
        client_verb: "info",
        noun: "bucket",
        archive_noun: "bucket",
        backup_method: BackupMethod::Restic,
    },
    status: "objectbuckets/status",
    label: label::BUCKET,
    endpoint: None,
    engine: None,
    is_rehearsed: true,
    switched_on: &[],
    prefix: "BUCKET",
    variables: &[
        ("URL", "s3://", "BUCKET"),
        ("BUCKET", "", "BUCKET"),
        ("ENDPOINT_URL", "", "AWS_ENDPOINT_URL"),
        ("REGION", "", "AWS_REGION"),
        ("ACCESS_KEY_ID", "", "AWS_ACCESS_KEY_ID"),
        ("SECRET_ACCESS_KEY", "", "AWS_SECRET_ACCESS_KEY"),
    ],
};

impl DataKind {
    /// Every kind, in the order in which a restore reports them.
    pub const ALL: [Self; 1 + AddonKind::ALL.len()] =
        [Self::Postgres, Self::MariaDb, Self::Volume, Self::Redis, Self::ObjectBucket];

    /// Parses the `kind` of an object, which must match exactly.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }

    /// Parses what a user typed: a kind's name or its verb, in any case.
    pub fn named(text: &str) -> Option<Self> {
        let matches = |kind: &Self| [kind.name(), kind.verb()].iter().any(|word| word.eq_ignore_ascii_case(text));
        Self::ALL.into_iter().find(matches)
    }

    /// The kind of add-on, or `None` for a volume.
    pub fn addon(self) -> Option<AddonKind> {
        AddonKind::ALL.into_iter().find(|kind| Self::from(*kind) == self)
    }

    /// The kind's row in the table.
    pub fn row(self) -> &'static Row {
        self.addon().map_or(&VOLUME, |addon| &addon.row().data)
    }

    /// The `kind` of its objects.
    pub fn name(self) -> &'static str {
        self.row().name
    }

    /// The kind's subcommand of `bko-install app`, such as `pg`.
    pub fn verb(self) -> &'static str {
        self.row().verb
    }

    /// Whether it is an SQL database, which is backed up by dumps.
    pub fn is_database(self) -> bool {
        self.row().backup_method == BackupMethod::Dump
    }

    /// The kind's resource, for a client that handles all kinds alike.
    pub fn resource(self) -> ApiResource {
        self.addon().map_or_else(|| ApiResource::erase::<Volume>(&()), AddonKind::resource)
    }
}

impl AddonKind {
    pub(crate) const fn row(self) -> &'static AddonRow {
        match self {
            Self::Postgres => &POSTGRES,
            Self::MariaDb => &MARIADB,
            Self::Redis => &REDIS,
            Self::ObjectBucket => &BUCKET,
        }
    }

    /// How a client connects to the add-on's server, if the kind has one in the project.
    pub const fn endpoint(self) -> Option<Endpoint> {
        self.row().endpoint
    }

    /// The server of an SQL database, or `None` for any other kind.
    pub const fn engine(self) -> Option<Engine> {
        self.row().engine
    }

    /// Whether a rehearsal replaces an add-on of this kind by a temporary server.
    pub const fn is_rehearsed(self) -> bool {
        self.row().is_rehearsed
    }
}

impl From<AddonKind> for DataKind {
    fn from(kind: AddonKind) -> Self {
        match kind {
            AddonKind::Postgres => Self::Postgres,
            AddonKind::MariaDb => Self::MariaDb,
            AddonKind::Redis => Self::Redis,
            AddonKind::ObjectBucket => Self::ObjectBucket,
        }
    }
}

impl Display for DataKind {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
