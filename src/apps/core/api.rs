//! The custom resources of apps, and the labels, annotations and conditions that they carry.
//!
//! They have the fields of the reference's kinds. `manifests/apps-crd` is generated from these types. IO: none.

mod addons;
mod app;
mod build;
mod commit;
mod connection;
mod data;
pub mod definitions;
mod domain;
mod drain;
mod edge;
pub(crate) mod exit;
mod image;
mod mariadb;
mod preview;
mod process;
mod process_builds;
mod rehearsal;
mod release;
mod report;
mod schedule;
mod stack;
mod status;
mod update;
mod variables;
mod volume;

pub use addons::*;
pub use app::*;
pub use build::*;
pub use commit::*;
pub use connection::*;
pub use data::*;
pub use domain::*;
pub use drain::*;
pub use edge::*;
pub use exit::*;
pub use image::*;
pub use mariadb::*;
pub use preview::*;
pub use process::*;
pub use process_builds::*;
pub use rehearsal::*;
pub use release::*;
pub use report::*;
pub use schedule::*;
pub use stack::*;
pub use status::*;
pub use update::*;
pub use variables::*;
pub use volume::*;

/// API group of all kinds.
pub const GROUP: &str = "shpyrd.io";
/// `apiVersion` of all kinds.
pub const API_VERSION: &str = "shpyrd.io/v1alpha1";
/// Field manager, user agent and ServiceAccount of the controller.
pub const MANAGER: &str = "bko-apps";

/// Holds an add-on while it is bound, and until its data is dealt with.
pub const ADDON_FINALIZER: &str = "shpyrd.io/addon";

/// A duration as Go writes it, such as `1h30m`.
pub(crate) const DURATION: &str = r"^([0-9]{1,6}(ms|s|m|h)){1,4}$";

/// Labels.
pub mod label {
    /// On a project's namespace, and on everything of its App: the App's name.
    pub const APP: &str = "shpyrd.io/app";
    /// On the scratch App of `cluster verify`: nobody is notified of its project's faults.
    pub const SCRATCH: &str = "shpyrd.io/scratch";
    /// The process type. The pods of a build have none.
    pub const PROCESS: &str = "shpyrd.io/process";
    /// On the objects in a project that lead to a site, a path or public ports: `site`, `path` or `ports`.
    pub(crate) const ENTRANCE: &str = "shpyrd.io/entrance";
    /// The number of a release.
    pub const RELEASE: &str = "shpyrd.io/release";
    /// On the pods of a process with its own image, or that runs once: a hash of their template.
    pub const TEMPLATE: &str = "shpyrd.io/template";
    /// On all that a rehearsal runs: its number.
    pub const REHEARSAL: &str = "shpyrd.io/rehearsal";
    /// On the pods with the app's code in the rehearsal of an update. They reach each other on every port.
    pub const REHEARSED_PROCESS: &str = "shpyrd.io/rehearsed-process";
    /// The number of a build.
    pub const BUILD: &str = "shpyrd.io/build";
    /// On the Job and the pod of a build: they were made ahead of it. The Build's status says whether it uses them.
    pub const STANDBY: &str = "shpyrd.io/standby";
    /// On a claim: the name of its Volume.
    pub const VOLUME: &str = "shpyrd.io/volume";
    /// On what a Postgres is made of: its name.
    pub const POSTGRES: &str = "shpyrd.io/postgres";
    /// On what a MariaDB is made of: its name.
    pub const MARIADB: &str = "shpyrd.io/mariadb";
    /// On what a Redis is made of: its name.
    pub const REDIS: &str = "shpyrd.io/redis";
    /// On what an ObjectBucket is made of: its name.
    pub const BUCKET: &str = "shpyrd.io/bucket";
    /// On the Jobs that back up or fill a volume, a Redis or a bucket, and on all that is theirs: its uid.
    pub const DATA: &str = "shpyrd.io/data";
    /// On the pod that answers [`super::annotation::FETCH`]: the token.
    pub const FETCH: &str = "shpyrd.io/fetch";
    /// Is [`super::MANAGER`] on everything that the controller makes for an App.
    pub const MANAGED_BY: &str = "app.kubernetes.io/managed-by";
}

/// Annotations.
pub mod annotation {
    /// On an App: any new text. `status.observedRequest` repeats it once the controller has acted on all before it.
    pub const REQUEST: &str = "shpyrd.io/request";
    /// On an App: each new value builds or resolves the image again, and releases the whole spec.
    pub const DEPLOYED_AT: &str = "shpyrd.io/deployed-at";
    /// On an App: the reference's name for the same.
    pub const REBUILD_AT: &str = "shpyrd.io/rebuild-at";
    /// On a restored App: the data in the backup location that its archive did not know. Nothing of the App runs.
    pub const UNKNOWN_DATA: &str = "shpyrd.io/unknown-data";
    /// On a restored App: the number of its latest release when a person ended that hold. No release up to that number
    /// runs. The controller removes the annotation if the App was not changed during the hold.
    pub const HELD_RELEASE: &str = "shpyrd.io/held-release";
    /// On an App: each new value makes a release of the same content.
    pub const RESTARTED_AT: &str = "shpyrd.io/restarted-at";
    /// On an App: `PROCESS=NAME,…`, the host names that processes keep although their release gives them none.
    pub(crate) const HOST_NAMES: &str = "shpyrd.io/host-names";
    /// On an App: `TYPE,TYPE@` and any text. Each new value releases the sizes of these types, also after a rollback.
    pub const RESIZED_AT: &str = "shpyrd.io/resized-at";
    /// On an App: each new value releases its bindings, also after a rollback.
    pub const BOUND_AT: &str = "shpyrd.io/bound-at";
    /// On an App: `N`, `vN` or `previous`, and optionally `@` and any text that makes the request a new one.
    /// Before the `@`, each `,OLD=NEW` puts another database in the place of one. With `+images` right after the
    /// release, processes that write to a volume return to their older images too. If a config var has changed since
    /// that release, `+keep-config` or `+restore-config` must follow it.
    pub const ROLLBACK_TO: &str = "shpyrd.io/rollback-to";
    /// On an App: `{"PROCESS": {"image": "as written", "digest": "sha256:…"}}`. Each new value releases these digests.
    /// An entry whose `image` is not that of its process is ignored.
    pub const PINNED_IMAGES: &str = "shpyrd.io/pinned-images";
    /// On a Release: the app's image as its deploy has written it, with the tag.
    pub const IMAGE_NAME: &str = "shpyrd.io/image-name";
    /// On a Release: [`crate::attempt::ReleaseSettings`] in JSON. It has values that viewers may not see.
    pub const RELEASE_SETTINGS: &str = "shpyrd.io/settings";
    /// On a Release: it brings config vars to the live release, and the App's own change follows it.
    pub(crate) const GOES_AHEAD: &str = "shpyrd.io/goes-ahead";
    /// On an App: where its next release starts from, after its settings were rewritten.
    pub(crate) const BASELINE: &str = "shpyrd.io/baseline";
    /// On an App: [`crate::attempt::Attempt`] in JSON.
    pub const FAILED_CHANGE: &str = "shpyrd.io/failed-change";
    /// On the Release of a rollback: the processes that have kept their present image, with commas.
    pub const KEPT_IMAGES: &str = "shpyrd.io/kept-images";
    /// On an App: `bN`, `vN` or `rN`, or several with commas. That build, release or rehearsal ends, if it is still
    /// under way. On a Rehearsal: it is to end.
    pub const CANCEL: &str = "shpyrd.io/cancel";
    /// On an App: the numbers of builds whose logs are erased, with commas. Their Jobs are deleted, and their failures
    /// quote no output.
    pub const ERASED_LOGS: &str = "shpyrd.io/erased-logs";
    /// On an App: `true@` or `false@`, and the `shpyrd.io/deployed-at` of the deploy that is rehearsed, or is not.
    /// On a Release: the same from its deploy, `true` from an earlier one of its image, or `enabled` from the setting.
    pub const REHEARSE: &str = "shpyrd.io/rehearse";
    /// On a Release with the new images of an update: its rehearsal starts all processes on copies of all data.
    pub(crate) const REHEARSE_UPDATE: &str = "shpyrd.io/rehearse-update";
    /// On an App: [`crate::rehearsal_request::RehearsalRequest`] in JSON. Each new one is rehearsed, and not released.
    pub const DRY_RUN: &str = "shpyrd.io/dry-run";
    /// On an App: the UID of a held Rehearsal, `@`, and who accepts it.
    pub const ACCEPT: &str = "shpyrd.io/accept";
    /// On an App, or on its config vars: the note of the next release.
    pub const RELEASE_NOTE: &str = "shpyrd.io/release-note";
    /// On the same: what the request changes, for the list of releases.
    pub const SUBJECT: &str = "shpyrd.io/subject";
    /// On the same: who asks. It is the caller's own word. The Build of that request has it too.
    pub const ACTOR: &str = "shpyrd.io/actor";
    /// On an App: the SHA-256 of the archive whose deploy has brought its settings from a file. That archive's Build
    /// has it too. As a field of every Build's spec, it would stop each rollback of the platform.
    pub const SETTINGS_OF: &str = "shpyrd.io/settings-of";
    /// On an App: [`crate::settings_file::source::Following`] in JSON. On a Build that is to read the file: its folder.
    pub const SETTINGS_FROM_SOURCE: &str = "shpyrd.io/settings-from-source";
    /// On an App: the release that was live when a caller with the role `deployer` last asked for a change, or 0.
    /// On its config vars: such a caller has changed them last. On a Release: it brings a change of such a caller.
    pub const LIMITED: &str = "shpyrd.io/limited";
    /// On an App: such a caller has chosen its source or image, so the source's file has no more rights than that.
    pub const LIMITED_DEPLOY: &str = "shpyrd.io/limited-deploy";
    /// On an App: the `shpyrd.io/rollback-to` of such a caller.
    pub const LIMITED_ROLLBACK: &str = "shpyrd.io/limited-rollback";
    /// On a connected App: when its forge has sent a webhook last. Each new value has the forge read again.
    pub const NOTIFIED_AT: &str = "shpyrd.io/notified-at";
    /// On an App: the `shpyrd.io/deployed-at` of a deploy whose Git source is not asked for new commits.
    pub const HELD: &str = "shpyrd.io/held";
    /// On an App: the hosts that `app domains add` was given, with commas. A deploy keeps those.
    pub const ADDED_DOMAINS: &str = "shpyrd.io/added-domains";
    /// On an App: the bindings of the app before it, in JSON.
    pub const EARLIER_BINDINGS: &str = "shpyrd.io/earlier-bindings";
    /// On a Release: its pods wait until their node can read the pull secrets. As a field of its spec, it would stop
    /// each rollback of the platform.
    pub(crate) const AWAITS_PULL_SECRETS: &str = "shpyrd.io/awaits-pull-secrets";
    /// On a Release: the registry has deleted its image to free disk space.
    pub const TRIMMED: &str = "shpyrd.io/trimmed";
    /// On an add-on or a Volume: each new value asks for a backup.
    pub const BACKUP_AT: &str = "shpyrd.io/backup-at";
    /// On a Volume or a bucket: `TOKEN` or `TOKEN@BACKUP`. While it is there, a pod can read that backup's files.
    pub const FETCH: &str = "shpyrd.io/fetch";
    /// On a claim, as `true`: it was made to be filled from a backup, and nothing else has had it yet.
    pub const UNFILLED: &str = "shpyrd.io/unfilled";
    /// On an add-on, as `true`: its data goes when it is deleted, whatever its `deletionPolicy` says.
    pub const DELETE_DATA: &str = "shpyrd.io/delete-data";
    /// On what the controller makes: a hash of what it wrote.
    pub const HASH: &str = "shpyrd.io/hash";
    /// On the same: the generation that this write gave it. A later one is somebody else's change.
    pub const GENERATION: &str = "shpyrd.io/generation";
    /// On a workload: the `status.epoch` of the App by which it was written.
    pub const EPOCH: &str = "shpyrd.io/epoch";
    /// On a release's Secret: which of its keys are config vars, with commas.
    pub const CONFIG_VARS: &str = "shpyrd.io/config-vars";
    /// On the same: which of its keys come from bindings. Absent if none does.
    pub const BOUND_VARS: &str = "shpyrd.io/bound-vars";
}

/// The type of the one condition that every kind has. Its reason says what goes on, or what is wrong.
pub const READY: &str = "Ready";
/// The type and reason of the condition that a running App has in a restore drill.
pub const DRILL: &str = "Drill";

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Compiles the JSON code of our kinds once, for all crates that depend on this one. Nothing calls it.
pub fn instantiate_kinds() {
    bko_base::json::instantiate::<App>();
    bko_base::json::instantiate::<Build>();
    bko_base::json::instantiate::<LogDrain>();
    bko_base::json::instantiate::<MariaDb>();
    bko_base::json::instantiate::<ObjectBucket>();
    bko_base::json::instantiate::<Postgres>();
    bko_base::json::instantiate::<Redis>();
    bko_base::json::instantiate::<Rehearsal>();
    bko_base::json::instantiate::<Release>();
    bko_base::json::instantiate::<Volume>();
}
