//! A lasting session with the server whose log is read. No text of the server's gets into a statement, since `psql`
//! would run the commands in it.

use anyhow::{Context as _, ensure};
use bko_apps_data_core::dump::log::{Chain, SEGMENT, SLOT_PREFIX, lsn};
use jiff::Timestamp;
use serde::Deserialize;

use crate::database::{Connection, Database};

/// What `sql/server.sql` prints.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Server {
    system: i64,
    timeline: u32,
    pub(super) version: u32,
    segment_bytes: u64,
    second: i64,
    /// The log up to here has every commit that was acknowledged before [`time`](Self::time).
    pub(super) flushed: u64,
    /// The name of each receiver, and how far it has written.
    streams: Vec<(String, u64)>,
    /// The name of each slot, and from where it holds the log.
    slots: Vec<(String, u64)>,
}

impl Server {
    pub(super) fn time(&self) -> anyhow::Result<Timestamp> {
        Ok(Timestamp::from_second(self.second)?)
    }

    /// The chain that one of its slots holds, and from where.
    pub(super) fn chain(&self) -> Option<(Chain, u64)> {
        let all = self.slots.iter().filter_map(|(name, held)| Some((Chain::of_slot(name)?, *held)));
        all.filter(|(chain, _)| (chain.system, chain.timeline) == (self.system.cast_unsigned(), self.timeline)).max()
    }

    pub(super) fn written_by(&self, receiver: &str) -> Option<u64> {
        self.streams.iter().find(|(name, _)| name == receiver).map(|(_, written)| *written)
    }
}

pub(super) struct Session(Connection);

impl Session {
    /// As a connection for replication, it gets in when the app has taken all others.
    pub(super) fn way(streamer: &Database) -> Database {
        streamer.with_options("replication=database")
    }

    pub(super) fn open(streamer: &Database) -> anyhow::Result<Self> {
        Connection::open(&Self::way(streamer), "no connection to the database").map(Self)
    }

    /// Runs a statement that prints one line.
    pub(super) fn ask(&mut self, statement: &str) -> anyhow::Result<String> {
        self.0.ask(statement)
    }

    pub(super) fn look(&mut self) -> anyhow::Result<Server> {
        let printed = self.ask(include_str!("../sql/server.sql"))?;
        let server: Server = serde_json::from_str(&printed).context("psql returned no server state")?;
        ensure!(server.segment_bytes == SEGMENT, "the server's wal_segment_size is not {} MiB", SEGMENT >> 20);
        Ok(server)
    }

    /// Drops our slots but the one of this chain.
    pub(super) fn drop_slots(&mut self, but: Option<Chain>) -> anyhow::Result<()> {
        let kept = but.map(|chain| chain.slot()).unwrap_or_default();
        let ours = format!("starts_with(slot_name, '{SLOT_PREFIX}') AND slot_name <> '{kept}' AND NOT active");
        let statement =
            format!("SELECT count(pg_drop_replication_slot(slot_name)) FROM pg_replication_slots WHERE {ours};");
        self.ask(&statement).map(drop)
    }

    /// Makes the slot of a new chain, which holds the log from the last checkpoint on.
    pub(super) fn begin_chain(&mut self, server: &Server) -> anyhow::Result<()> {
        let chain = Chain { begun: server.time()?, system: server.system.cast_unsigned(), timeline: server.timeline };
        self.ask(&format!("SELECT lsn FROM pg_create_physical_replication_slot('{}', true);", chain.slot())).map(drop)
    }

    /// Lets the server delete the log before this position.
    pub(super) fn advance(&mut self, chain: &Chain, position: u64) -> anyhow::Result<()> {
        let (slot, lsn) = (chain.slot(), lsn(position));
        self.ask(&format!("SELECT end_lsn FROM pg_replication_slot_advance('{slot}', '{lsn}');")).map(drop)
    }
}
