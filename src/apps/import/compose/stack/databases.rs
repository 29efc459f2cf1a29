//! Which databases of a stack become add-ons. One does only if it needs nothing that the add-on lacks, and every
//! service that uses it can be given the add-on's address and login, or if the user chooses so. Pure.

mod address;
mod creation;
mod rewiring;
mod server;

use std::collections::BTreeSet;

use bko_apps_core::api::Binding;
use bko_apps_core::bindings::{self, AddonKind};
use bko_base::printable;

use self::server::{DATA_FOLDERS, Server};
use super::super::addons;
use super::super::service::Service;
use super::member::{Kind, Member};
use super::variables::Variables;
use super::{File, ports, template};
use crate::import::choice::{Database, RunsAs};
use crate::import::{Folder, Plan};

/// The last parts of the names of images whose files are consistent only while they are stopped.
const PROGRAMS: &str = "mysql mysql-server mariadb percona percona-server mongo mongodb mongodb-community-server \
                        clickhouse clickhouse-server cassandra scylla couchdb neo4j influxdb cockroach elasticsearch \
                        opensearch surrealdb arangodb memcached etcd virtuoso virtuoso-opensource-7 fuseki jena-fuseki \
                        graphdb blazegraph";
/// Parts of the names of images that create roles or databases in their PostgreSQL.
const SUPERUSER_IMAGES: &str = "logto zitadel windmill supabase postgrest odoo temporalio electricsql";
/// Commands that do so.
const SUPERUSER_COMMANDS: &str =
    "createdb,createuser,db:create,ecto.create,migrate dev,create database,create role,create extension";

/// A variable of a member, with its new value.
type Change = (usize, String, String);

pub(super) fn is_database(service: &Service<'_>) -> bool {
    let program = service.program().0;
    let has_addon = addons::of_program(program).is_some_and(|kind| kind != AddonKind::ObjectBucket);
    has_addon || PROGRAMS.split_whitespace().any(|name| name == program)
}

/// The kind of add-on that could replace a member. The image of a server also runs its clients.
fn kind_of(member: &Member<'_, '_>) -> Option<AddonKind> {
    let is_mysql = ["mysql", "mysql-server", "mariadb"].contains(&member.service.program().0);
    let kind = member.service.addon.or(is_mysql.then_some(AddonKind::MariaDb))?;
    let has_data = member.mounts.iter().any(|mount| DATA_FOLDERS.iter().any(|folder| mount.target.starts_with(folder)));
    let starts_server = member.command.as_ref().is_some_and(|command| {
        let is_program =
            |first: &String| first.starts_with('-') || ["postgres", "mysqld", "mariadbd"].contains(&first.as_str());
        (member.entrypoint.is_none() && command.words.first().is_some_and(is_program))
            || command.words.iter().any(|word| word.contains("server"))
    });
    (has_data || starts_server || !super::has_command(member.service)).then_some(kind)
}

/// The client of MinIO, which only prepares its buckets.
fn is_bucket_setup(member: &Member<'_, '_>) -> bool {
    member.service.program().0 == "mc"
}

fn shares_volume(one: &Member<'_, '_>, other: &Member<'_, '_>) -> bool {
    one.mounts.iter().any(|mount| {
        other.mounts.iter().any(|theirs| match (&mount.kind, &theirs.kind) {
            (Kind::Volume { source, .. }, Kind::Volume { source: same, .. }) => source == same,
            _ => false,
        })
    })
}

/// What another member needs of a server that its add-on does not give.
fn demand(client: &Member<'_, '_>, own: &Member<'_, '_>, kind: AddonKind) -> Option<&'static str> {
    let commands =
        [&client.entrypoint, &client.command].into_iter().flatten().flat_map(|command| command.words.clone());
    let of_image = client.service.build.iter().flat_map(|build| &build.stage).filter(|_| client.command.is_none());
    let line = Vec::from_iter(commands.chain(of_image.map(|stage| stage.command.clone()))).join(" ").to_lowercase();
    let is_superuser = SUPERUSER_IMAGES.split(' ').any(|name| client.service.image.contains(name))
        || SUPERUSER_COMMANDS.split(',').any(|words| line.contains(words));
    match kind {
        _ if shares_volume(own, client) => Some("mounts its files"),
        _ if own.service.serves_browsers && client.service.is_built() => Some("sends browsers to it"),
        AddonKind::Postgres if is_superuser => Some("needs a superuser, and the add-on's login is none"),
        AddonKind::ObjectBucket
            if is_bucket_setup(client) && (line.contains("anonymous") || line.contains("policy")) =>
        {
            Some("sets a policy, which the add-on lacks")
        }
        _ => None,
    }
}

fn binding(kind: AddonKind, prefix: &str) -> Binding {
    Binding { kind: kind.to_string(), name: "a".into(), prefix: Some(prefix.into()), version: None }
}

/// A stack whose servers are being replaced.
struct Replacement<'r, 's, 'a> {
    members: &'r mut Vec<Member<'s, 'a>>,
    /// The positions of the members that are gone.
    gone: BTreeSet<usize>,
    /// The variables of the add-ons so far.
    given: BTreeSet<String>,
    /// Whether the app is the code in the folder, which the file does not describe.
    is_for_folder: bool,
    folder: &'r Folder<'r>,
}

impl Replacement<'_, '_, '_> {
    /// The positions of the members that stay if a server goes.
    fn others(&self, index: usize, kind: AddonKind) -> Vec<usize> {
        let is_setup = |position: usize| kind == AddonKind::ObjectBucket && is_bucket_setup(&self.members[position]);
        (0..self.members.len()).filter(|it| *it != index && !self.gone.contains(it) && !is_setup(*it)).collect()
    }

    fn changes(&self, index: usize, server: &Server, prefix: &str) -> Result<Vec<Change>, String> {
        let is_only = self.members.iter().filter(|one| kind_of(one) == Some(server.kind)).count() == 1;
        let mut changes = Vec::new();
        for position in self.others(index, server.kind) {
            let other = &self.members[position];
            // A server that only reads the app's env file is no client.
            if kind_of(other).is_none() || !other.dependencies().is_empty() {
                let found =
                    server.changes(other, prefix, is_only).map_err(|why| format!("{} {why}", other.service.name))?;
                changes.extend(found.into_iter().map(|(name, value)| (position, name, value)));
            }
        }
        Ok(changes)
    }

    /// Whether no member would still read a variable with this prefix, whose value the binding would replace.
    fn is_free(&self, index: usize, kind: AddonKind, prefix: &str, changes: &[Change]) -> bool {
        let (new, changed) =
            (binding(kind, prefix), BTreeSet::from_iter(changes.iter().map(|(at, name, _)| (*at, name))));
        let given = new.variables();
        let reads_one = |position: usize| {
            let member = &self.members[position];
            let kept = member.env.iter().filter(|(name, _)| !changed.contains(&(position, *name)));
            let mut read =
                kept.map(|(_, (_, value))| value).chain(member.texts()).flat_map(|text| template::names(text));
            read.any(|name| given.contains(&name))
        };
        given.iter().all(|name| !self.given.contains(name))
            && !self.others(index, kind).into_iter().any(reads_one)
            && bindings::check(&[new]).is_ok()
    }

    /// The prefix of the add-on and the changes of its clients, or why the member stays a process.
    fn decide(&self, index: usize, kind: AddonKind, choice: Option<RunsAs>) -> Result<(String, Vec<Change>), String> {
        let (own, is_chosen) = (&self.members[index], choice == Some(RunsAs::Addon));
        if choice == Some(RunsAs::Process) {
            return Err("you chose that".into());
        }
        if !is_chosen {
            server::lack(own, kind).map_or(Ok(()), Err)?;
            for (_, other) in self.members.iter().enumerate().filter(|(position, _)| *position != index) {
                demand(other, own, kind).map_or(Ok(()), |why| Err(format!("{} {why}", other.service.name)))?;
            }
            let clients = self.members.iter().map(|other| other.service).filter(|other| other.uses(own.service));
            if matches!(kind, AddonKind::Postgres | AddonKind::MariaDb)
                && let Some(path) = creation::file(clients, self.folder)
            {
                return Err(format!(
                    "{} creates databases or roles, which the add-on's login cannot",
                    printable::line(&path, 200)
                ));
            }
        }
        let server = Server::of(own, kind, is_chosen);
        let name = own.process.to_ascii_uppercase().replace('-', "_");
        for prefix in [kind.prefix().to_owned(), name.clone(), format!("{name}_ADDON")] {
            let changes = self.changes(index, &server, &prefix)?;
            let is_for_own_code = changes.iter().all(|(position, ..)| self.members[*position].service.is_built());
            if !is_chosen && changes.is_empty() && !self.is_for_folder {
                return Err("no variable of another service has its address".into());
            } else if !is_chosen && kind == AddonKind::ObjectBucket && !is_for_own_code {
                return Err("a pulled image may need more of S3 than the add-on has".into());
            } else if self.is_free(index, kind, &prefix, &changes) {
                return Ok((prefix, changes));
            }
        }
        Err("its variables would replace others".into())
    }

    fn replace(&mut self, index: usize, kind: AddonKind, (prefix, changes): (String, Vec<Change>), plan: &mut Plan) {
        let own = &self.members[index];
        let (service, name) = (own.service, printable::line(&own.service.name, 80));
        plan.addon_of_version(&service.node, kind, &service.name, Some(&prefix), server::version(own, kind));
        if let Some(why) = server::lack(own, kind) {
            service.node.remark(&format!("check that the app works with the add-on, since {why}"));
        }
        service.keys.take();
        let login = match kind {
            AddonKind::ObjectBucket => "which clients address by path, and which needs apps.buckets.enabled",
            AddonKind::Redis => "which has a password",
            _ => "whose login is no superuser",
        };
        let clients = if changes.is_empty() { "change the app to read" } else { "its clients now read" };
        service.node.remark(&format!(
            "becomes an empty {kind} add-on, {login}; {clients} {prefix}_*; to keep its image, pass --as-process {name}"
        ));
        for (position, name, value) in changes {
            self.members[position].env.entry(name.clone()).and_modify(|(_, old)| *old = value);
            self.members[position].rewired.insert(name);
        }
        self.given.extend(binding(kind, &prefix).variables());
        self.gone.insert(index);
        for (position, setup) in self.members.iter().enumerate() {
            if kind == AddonKind::ObjectBucket && is_bucket_setup(setup) {
                setup.service.keys.needless("a deploy creates the bucket");
                self.gone.insert(position);
            }
        }
    }
}

/// Takes the members that become add-ons out of the list, and returns the variables that those give.
pub(super) fn replace_by_addons(
    members: &mut Vec<Member<'_, '_>>,
    file: &File<'_, '_>,
    is_for_folder: bool,
    variables: &mut Variables,
    plan: &mut Plan,
) -> Result<BTreeSet<String>, String> {
    let servers =
        members.iter().enumerate().filter_map(|(index, member)| Some((index, member.service, kind_of(member)?)));
    let (servers, chosen) = (Vec::from_iter(servers), &file.folder.databases.0);
    let names = Vec::from_iter(servers.iter().map(|(_, service, _)| service.name.as_str()));
    if let Some(unknown) = chosen.keys().find(|name| !names.contains(&name.as_str())) {
        let known = if names.is_empty() { "none".into() } else { printable::line(&names.join(", "), 200) };
        return Err(format!(
            "{} is no service that an add-on can replace; the file has {known}",
            printable::line(unknown, 80)
        ));
    }
    let mut replacement =
        Replacement { members, gone: BTreeSet::new(), given: BTreeSet::new(), is_for_folder, folder: file.folder };
    for (index, service, kind) in servers {
        let decision = replacement.decide(index, kind, chosen.get(&service.name).copied());
        let reason = decision.as_ref().err().cloned();
        let runs_as = if reason.is_some() { RunsAs::Process } else { RunsAs::Addon };
        plan.databases.push(Database { service: service.name.clone(), kind: kind.to_string(), runs_as, reason });
        match decision {
            Ok(found) => {
                replacement.replace(index, kind, found, plan);
                ports::name_those_of_addon(service, variables, plan);
            }
            Err(why) => service.node.remark(&format!(
                "runs as a process{}, because {why}; for the {kind} add-on, pass --as-addon {}",
                if is_database(service) { " that stops briefly for each backup" } else { "" },
                printable::line(&service.name, 80)
            )),
        }
    }
    let Replacement { members, gone, given, .. } = replacement;
    let mut positions = 0..;
    members.retain(|_| positions.next().is_some_and(|position| !gone.contains(&position)));
    Ok(given)
}
