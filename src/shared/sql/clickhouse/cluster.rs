//! The other hosts: whether there are any, and what they have.

use std::collections::{BTreeMap, BTreeSet};

use bko_sql_core::{Problem, fingerprint};

use super::http::{Exception, Http, literal, rows};
use super::{ClickHouse, Sharing, identify};
use crate::Host;
use crate::target::PATIENCE;

/// New connections to each address, which a load balancer would spread over its hosts.
const PROBES: usize = 4;

impl ClickHouse {
    /// An existing ledger tells how it is shared. For a new one, `cluster` does.
    pub(super) async fn find_sharing(&mut self) -> Result<Sharing, Problem> {
        let exists = self.has_ledger().await?;
        let (mut wanted, database) = (None, self.http.target.database.clone());
        if let Some(cluster) = self.expand_cluster().await? {
            self.facts.id = fingerprint(&format!("{:?}{database}", self.members(&cluster).await?));
            wanted = Some(format!("/clickhouse/bko/{}", fingerprint(&format!("{cluster}/{database}"))));
            self.http.target.cluster = Some(cluster);
        }
        if !exists {
            return Ok(wanted.map_or(Sharing::Single, Sharing::Keeper));
        }
        let sql =
            "SELECT engine_full FROM system.tables WHERE database = currentDatabase() AND name = '_bko_migrations'";
        let [engine] = self.http.select(sql).await?.pop().unwrap_or_default();
        match engine.split('\'').nth(1).and_then(|path| path.strip_suffix("/ledger")) {
            Some(path) => Ok(Sharing::Keeper(path.to_owned())),
            None if wanted.is_none() => Ok(Sharing::Single),
            None => Err(Problem::new(
                "LedgerNotReplicated",
                "the ledger was created without `cluster`, so only one host has it; remove `cluster`",
            )),
        }
    }

    /// The name of the cluster, which may be given as a macro such as `{cluster}`.
    async fn expand_cluster(&self) -> Result<Option<String>, Problem> {
        let Some(mut cluster) = self.http.target.cluster.clone() else { return Ok(None) };
        if cluster.contains('{') {
            for [name, value] in self.http.select("SELECT macro, substitution FROM system.macros").await? {
                cluster = cluster.replace(&format!("{{{name}}}"), &value);
            }
        }
        Ok(Some(cluster))
    }

    /// Each host would get a ledger of its own, and every migration would run once on each.
    pub(super) async fn demand_one_host(&self) -> Result<(), Problem> {
        let target = &self.http.target;
        for probe in 0..PROBES * target.addresses.len() {
            let [server, ..] = identify(&Http::new(target, &target.addresses[probe / PROBES])?).await?;
            if server != self.facts.server {
                let message = "several hosts respond, and the database does not replicate its tables; set `cluster`";
                return Err(Problem::new("ClusterRequired", message));
            }
        }
        Ok(())
    }

    /// A `Replicated` database chooses the path of each table itself, and gives each shard its own rows.
    pub(super) async fn demand_one_shard(&self) -> Result<(), Problem> {
        let sql = "SELECT DISTINCT shard_num FROM system.clusters WHERE cluster = currentDatabase()";
        if self.http.select::<1>(sql).await?.len() > 1 {
            let message = "this Replicated database has several shards, and each would get its own ledger; use one shard, or \
                 an Atomic database with `cluster`";
            return Err(Problem::new("ServerUnsupported", message));
        }
        Ok(())
    }

    async fn members(&self, cluster: &str) -> Result<Vec<String>, Problem> {
        let host = "concat(host_name, ':', toString(port)) AS host";
        let sql =
            format!("SELECT DISTINCT {host} FROM system.clusters WHERE cluster = {} ORDER BY host", literal(cluster));
        let members = self.http.select::<1>(&sql).await?.into_flattened();
        if members.is_empty() {
            return Err(Problem::new("ClusterNotFound", format!("cluster {cluster:?} is not in system.clusters")));
        }
        Ok(members)
    }

    /// Selects; a path that Keeper lacks has no rows, as on new servers.
    pub(super) async fn maybe_in_keeper(&self, sql: &str) -> Result<String, Problem> {
        match self.http.post(sql, &[], PATIENCE).await? {
            Err(Exception { code: 999, message }) if message.contains("No node") => Ok(String::new()),
            answer => answer.map_err(|exception| self.http.explain(&exception)),
        }
    }

    /// One value of each row of a system table, by host. A host that does not answer has `None`.
    pub(super) async fn on_each_host(
        &self,
        value: &str,
        table: &str,
        condition: &str,
    ) -> Result<BTreeMap<String, Option<Vec<String>>>, Problem> {
        let mut hosts = BTreeMap::new();
        let Some(cluster) = self.expand_cluster().await? else { return Ok(hosts) };
        let members = self.members(&cluster).await?;
        // This function logs in as the cluster's configuration says. It fails if any host is down.
        let all = |table| format!("clusterAllReplicas({}, system.{table})", literal(&cluster));
        let (one, all) = (all("one"), all(table));
        let sql = format!(
            "SELECT hostName(), '' FROM {one} UNION ALL SELECT hostName(), {value} FROM {all} WHERE {condition}"
        );
        if let Ok(text) = self.http.post(&sql, &[("skip_unavailable_shards", "0")], PATIENCE).await? {
            for [host, value] in rows(&text)? {
                let values: &mut Option<Vec<_>> = hosts.entry(host).or_default();
                values.get_or_insert_default().extend(Some(value).filter(|value| !value.is_empty()));
            }
        }
        if hosts.len() != members.len() {
            hosts.clear();
            // This one logs in as `default`. Our password would stand in the server's logs.
            for member in members {
                let sql = format!("SELECT {value} FROM remote({}, system.{table}) WHERE {condition}", literal(&member));
                let answer = self.http.post(&sql, &[("skip_unavailable_shards", "0")], PATIENCE).await?;
                hosts.insert(member, answer.ok().and_then(|text| rows::<1>(&text).ok()).map(Vec::into_flattened));
            }
        }
        Ok(hosts)
    }

    pub(super) async fn compare_hosts(&self) -> Result<Vec<Host>, Problem> {
        let database = literal(&self.http.target.database);
        let condition =
            format!("database = {database} AND NOT startsWith(table, '_bko_') AND NOT startsWith(table, '.')");
        let hosts = self.on_each_host("concat(table, '\\t', name)", "columns", &condition).await?;
        let all: BTreeSet<_> = hosts.values().flatten().flatten().filter_map(|it| it.split_once('\t')).collect();
        let lacks = |columns: &Vec<String>| {
            let own: BTreeSet<_> = columns.iter().filter_map(|it| it.split_once('\t')).collect();
            let tables: BTreeSet<_> = own.iter().map(|(table, _)| *table).collect();
            let tell = |&(table, column): &(&str, &str)| {
                if tables.contains(table) { format!("{table}.{column}") } else { table.to_owned() }
            };
            Vec::from_iter(all.difference(&own).map(tell).collect::<BTreeSet<_>>())
        };
        let host = |(name, columns): (&String, &Option<Vec<String>>)| Host {
            name: name.clone(),
            reachable: columns.is_some(),
            lacks: columns.as_ref().map(lacks).unwrap_or_default(),
        };
        Ok(hosts.iter().map(host).collect())
    }
}
