//! The decisions of apps. One rule: nothing runs that is not a Release.
//!
//! In: custom resources and what was observed, as values. Out: values. IO: none.
//!
//! | | |
//! |---|---|
//! | [`api`], [`config`], [`quantity`] | the kinds, the installation's settings, amounts |
//! | [`project`] | names, credentials and rights of a project |
//! | [`credentials`] | its tokens of Git servers and logins of registries |
//! | [`connection`] | its repository at a forge: which commits concern it, and when one may be built |
//! | [`preview`] | which pull requests get an app, and what such an app may have |
//! | [`fork`] | where a preview builds |
//! | [`promotion`] | an image that comes from the live release of another app |
//! | [`rehearsal_request`] | a deploy that is rehearsed, and never released |
//! | [`grants`] | which App the root and the ports of a namespace were granted to |
//! | [`restore_point`] | the state of data before a release command or a new image, and the rollback to it |
//! | [`rollback`] | the options of a rollback, and the config vars that it would undo |
//! | [`history`], [`prediction`] | which image each process runs and would run; what a deploy or a rollback would do |
//! | [`bindings`] | the kinds of add-ons, and the variables that they give |
//! | `data_kind`, `backup_source` | the table of the kinds of data; one view of them all, for their backups |
//! | [`deletion`], [`restoration`], [`consequences`] | what deleting or restoring data does, and what it keeps and loses |
//! | `priority` | the PriorityClass of each pod |
//! | [`kinds`] | the kinds that the controllers write |
//! | [`edge`] | what installer, controller and console agree on about Traefik |
//! | [`sites`], [`paths`], [`public_ports`] | further public hosts of an app, and parts of hosts; the TCP and UDP ports that it is granted |
//! | [`affinity`] | the Service of each instance, for sticky sessions |
//! | [`job`] | what the controller and a build's Job tell each other |
//! | `no_cache` | a request to build once without the cache |
//! | [`buildpacks`] | the names by which buildpacks are chosen |
//! | [`foreign_files`] | the names of other platforms' files |
//! | [`schedule`] | when a process type runs, and the requests to start and to stop a run |
//! | [`static_site`] | which sources are static sites, and how they are built |
//! | [`stores`] | what buildpacks keep from build to build |
//! | [`image`], [`validate`] | an image's process types; what is wrong with a spec |
//! | `command`, [`root`] | how a line is started; as whom an image runs |
//! | [`launcher`] | how commands start in an image that buildpacks have made |
//! | `log_lines` | the lines that the platform adds to an app's log |
//! | [`mounts`] | volumes that lie where the program does not write |
//! | [`procfile`] | a Procfile's bytes → process types |
//! | [`settings_file`] | `shpyrd.yaml` → the settings of an App |
//! | [`limited`] | what a caller with the role `deployer` may write into an App |
//! | [`template`] | `${NAME}` in the variables and files of a process |
//! | [`switches`] | which variables a change of bindings would move to other data |
//! | `backup_stop`, `image_copy` | the stop of a volume's writers for a backup; the copies of a stack's images |
//! | `update_point`, `volume_moves` | what an update records; the volumes that its rollback mounts instead |
//! | `fit` | whether a size fits the nodes |
//! | `scheduler` | why the scheduler cannot place a pod |
//! | [`attempt`] | a change that did not go live, and the settings that an App returns to |
//! | [`render`] | a Release or a Build → Kubernetes objects |
//! | [`queue`] | which builds may run |
//! | [`reconcile`] | what was observed → the next writes |

// The derives of `kube-derive` name this through `kube`, which would bring its client into this crate.
extern crate self as kube;
use kube_core as core;

pub mod affinity;
pub mod api;
pub mod attempt;
pub mod backup_source;
pub mod backup_stop;
pub mod bindings;
pub mod buildpacks;
pub mod claims;
pub mod command;
pub mod config;
pub mod connection;
pub mod consequences;
pub mod credentials;
pub mod data_kind;
pub mod data_loss;
mod default_images;
pub mod deletion;
pub mod disk;
pub mod edge;
pub mod facts;
pub mod failures;
pub mod fit;
pub mod foreign_files;
pub mod fork;
pub mod grants;
pub mod history;
pub mod image;
pub mod image_copy;
pub mod job;
pub mod kinds;
pub mod launcher;
pub mod limited;
pub mod log_lines;
pub mod mounts;
pub mod no_cache;
pub mod paths;
pub mod ports;
pub mod prediction;
pub mod preview;
pub mod priority;
pub mod private_images;
pub mod procfile;
pub mod project;
pub mod promotion;
pub mod public_ports;
pub mod quantity;
pub mod queue;
pub mod quota_refusal;
pub mod reconcile;
pub mod rehearsal_request;
pub mod render;
pub mod restoration;
pub mod restore_point;
pub mod rollback;
pub mod root;
pub mod schedule;
pub mod scheduler;
pub mod scratch;
pub mod settings_file;
pub mod sites;
pub mod static_site;
pub mod stores;
pub mod switches;
pub mod template;
pub mod update_point;
pub mod validate;
pub mod volume_fill;
pub mod volume_moves;
mod written;
