//! Where the client of an add-on runs: in the pod of its server, which signs it in. Shell.

use bko_apps_core::api::{AddonStatus, PostgresSpec, PostgresStatus};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::data_kind::{DataKind, Endpoint};
use bko_apps_data_core::mariadb::{DUMP_ARGUMENTS, FROM_BROKEN_VIEWS, LOCAL_ARGUMENTS};
use bko_apps_data_core::postgres::Provider;
use bko_apps_data_core::redis;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::ResourceExt as _;

use super::wake::wake;
use super::{Resource, get};
use crate::ops::context::{Context, Failure, Outcome, Reason, because, refused};
use crate::processes::ops::one_off::in_shell;

/// CloudNativePG lets only its superuser in without a password. What that made would not belong to the app.
const AS_OWNER: &str = "export PGDATABASE=app PGOPTIONS='-c role=app'; ";
/// The script that writes a dump of MariaDB.
pub const EXPORT_MARIADB: &str = include_str!("export_mariadb.sh");

/// The container of a server that runs.
pub struct Server {
    /// Its pod.
    pub pod: String,
    /// Its name there.
    pub container: String,
    /// The kind of its add-on.
    pub(super) kind: AddonKind,
    /// `psql`, `mariadb`, `valkey-cli` or `redis-cli`.
    client: &'static str,
    /// What a script begins with.
    prelude: &'static str,
}

/// An add-on that is ready and runs in its project, and who runs it.
async fn ready(ctx: &Context, kind: AddonKind, name: &str) -> Outcome<(Resource, Option<Provider>)> {
    let addon = get(ctx, kind, name).await?;
    let asked = addon.spec_as::<PostgresSpec>().provider;
    let provider = Provider::named(addon.status_as::<PostgresStatus>().provider.or(asked).as_deref());
    if provider == Some(Provider::External) {
        let hint =
            "use your own client with the add-on's URL, or `bko-install app run` if the app's image contains a client";
        return Err(refused(format!("{kind} {name} is hosted externally, so it has no pod to connect to")).hint(hint));
    }
    if addon.phase != "Ready" {
        return Err(because(Reason::Refused, format!("{kind} {name} is {}: {}", addon.phase, addon.message)));
    }
    Ok((addon, provider))
}

/// How clients connect to a server of this kind. Fails for a kind that has none.
pub(crate) fn endpoint(kind: AddonKind) -> Outcome<Endpoint> {
    kind.endpoint().ok_or_else(|| no_server(kind))
}

fn no_server(kind: AddonKind) -> Failure {
    because(Reason::NotFound, format!("a {} has no server of its own", DataKind::from(kind).row().noun))
}

/// The URL that the app has, with its password. That of a database elsewhere stays secret.
pub(crate) async fn url(ctx: &Context, kind: AddonKind, name: &str) -> Outcome<String> {
    let secret = ready(ctx, kind, name).await?.0.status_as::<AddonStatus>().credentials_secret;
    let none = || because(Reason::Unavailable, format!("{kind} {name} has no password yet")).hint("try again");
    let data = ctx.get::<Secret>(&secret.ok_or_else(none)?).await?.and_then(|secret| secret.data);
    let key = endpoint(kind)?.url_key;
    let url = data.and_then(|mut data| data.remove(key));
    url.and_then(|url| String::from_utf8(url.0).ok()).ok_or_else(none)
}

impl Server {
    /// That of a database or a key-value store that is ready, if the caller may enter it.
    pub async fn of(ctx: &Context, kind: AddonKind, name: &str) -> Outcome<Self> {
        wake(ctx).await?;
        let (addon, provider) = ready(ctx, kind, name).await?;
        ctx.may_stream("exec").await?;
        let client = match kind {
            AddonKind::Postgres => "psql",
            AddonKind::MariaDb => "mariadb",
            AddonKind::Redis if redis::engine(&addon.spec_as()) == "redis" => "redis-cli",
            AddonKind::Redis => "valkey-cli",
            AddonKind::ObjectBucket => return Err(no_server(kind)),
        };
        let server = Self { pod: kind.pod(name), container: kind.container(), kind, client, prelude: "" };
        if provider != Some(Provider::Cnpg) {
            return Ok(server);
        }
        let primary = ctx.list::<Pod>(&format!("cnpg.io/cluster={name},cnpg.io/instanceRole=primary")).await?.pop();
        let none =
            || because(Reason::Unavailable, format!("{kind} {name} has no primary at the moment")).hint("try again");
        Ok(Self { pod: primary.ok_or_else(none)?.name_any(), prelude: AS_OWNER, ..server })
    }

    /// The command that starts its client with these arguments.
    pub fn client(&self, arguments: Vec<String>) -> Vec<String> {
        // The server's home is read-only.
        if self.kind == AddonKind::MariaDb {
            let options = "--default-character-set=utf8mb4 --database=app";
            // The client's line editor drops typed characters that its locale lacks, whatever the character set.
            let environment = "LC_ALL=C.UTF-8 MYSQL_HISTFILE=/dev/null";
            let script = format!("{environment} exec mariadb {LOCAL_ARGUMENTS} {options} \"$@\"");
            return self.script(&script, arguments);
        }
        self.script(&format!("PSQL_HISTORY=/dev/null exec {} \"$@\"", self.client), arguments)
    }

    /// The command that writes a dump in a format of `pg_dump`. The built-in server has a user who sees every row.
    /// A MariaDB has only one format.
    pub(crate) fn dump(&self, format: &str) -> Vec<String> {
        if self.kind == AddonKind::MariaDb {
            let arguments = [FROM_BROKEN_VIEWS].into_iter().chain(DUMP_ARGUMENTS);
            return self.script(EXPORT_MARIADB, arguments.map(String::from).collect());
        }
        let user = self.prelude.is_empty().then(|| "--username=bko_dump".to_owned());
        self.script("exec pg_dump \"$@\"", user.into_iter().chain([format!("--format={format}")]).collect())
    }

    pub(super) fn script(&self, text: &str, arguments: Vec<String>) -> Vec<String> {
        in_shell(&format!("{}{text}", self.prelude), arguments)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_client_of_mariadb_reads_and_sends_all_of_unicode() {
        let (pod, container) = (String::new(), String::new());
        let server = Server { pod, container, kind: AddonKind::MariaDb, client: "mariadb", prelude: "" };
        let command = server.client(Vec::new()).join(" ");
        assert!(
            command.contains("LC_ALL=C.UTF-8 ") && command.contains("--default-character-set=utf8mb4"),
            "{command}"
        );
    }
}
