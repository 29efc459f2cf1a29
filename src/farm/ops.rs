//! What the farm's verbs do, for the command line and for any other caller.
//!
//! In: a client of the cluster or a state folder, and plain requests. Out: values and streams; an error has a code and
//! a hint. IO: the API server, the routing API, the control socket and S3. Nothing here prints, asks or handles
//! signals. `build` is [`client::run`](crate::client::run), and `up` is [`host::up::run`](crate::host::up::run).

pub(crate) mod acts;
pub(crate) mod bucket_check;
pub mod certs;
pub mod credentials;
pub(crate) mod daemon_log;
pub(crate) mod expiry;
pub(crate) mod hints;
pub mod host;
mod installed;
pub mod lifecycle;
mod objects;
mod orphan;
mod pins;
pub mod projects;
pub(crate) mod remote;
mod secrets;
pub mod token;
pub(crate) mod unused;

/// Compiles only while a server can run the operations on any thread.
const _: fn(&bko_engine::cluster::Cluster, projects::Source, &credentials::Request) = |cluster, source, request| {
    fn is_send(_: impl Send) {}
    let client = cluster.client();
    is_send(source.list());
    is_send(credentials::of_cluster(&client, request));
    is_send(token::rotate(&client, "", None, false));
    is_send(certs::list::list(&client, "", ""));
    is_send(certs::issue(cluster, &Default::default(), &[]));
    is_send(certs::rotate::rotate(cluster, "", certs::rotate::Step::Begin, false, |_| Ok(())));
    is_send(source.follow());
};
