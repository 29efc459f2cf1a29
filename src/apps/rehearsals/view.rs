//! Rehearsals in a list, and the report of one. Pure.

use bko_apps_core::api::{Rehearsal, RehearsalPhase};
use bko_apps_data_core::rehearsal_report::Outline;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::Serialize;

use super::ops::rehearsals::{acceptable, cause};
use crate::projects::ops::snapshot::Snapshot;

/// A rehearsal without its report.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RehearsalSummary {
    number: u32,
    /// None for `app rehearse`.
    release: Option<u32>,
    phase: RehearsalPhase,
    /// What goes on, or its verdict.
    message: String,
    created_at: Option<Time>,
    is_accepted: bool,
    /// Whether its release waits for a person to accept it.
    can_accept: bool,
}

impl RehearsalSummary {
    pub(crate) fn of(one: &Rehearsal, now: &Snapshot) -> Self {
        Self {
            number: one.spec.number,
            release: one.spec.release,
            phase: one.phase(),
            message: one.message().into(),
            created_at: one.creation_timestamp(),
            is_accepted: one.status.as_ref().is_some_and(|status| status.accepted.is_some()),
            can_accept: acceptable(one, now.release(one.spec.release), &now.status).is_ok(),
        }
    }
}

/// A rehearsal's report in words.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RehearsalView {
    #[serde(flatten)]
    summary: RehearsalSummary,
    /// Its verdict in a sentence.
    headline: String,
    /// Why it is held or has failed, or what it does now.
    reasons: Vec<String>,
    /// Each has a label and a sentence.
    facts: Vec<Vec<String>>,
    /// Each has a table's name, its rows, how long reads and writes were blocked, and its changes.
    tables: Vec<Vec<String>>,
    /// What the rehearsal did not check.
    not_checked: Vec<String>,
    /// The last lines of what has failed.
    log_tail: Option<String>,
    hint: Option<String>,
}

impl RehearsalView {
    pub(crate) fn of(one: &Rehearsal, now: &Snapshot) -> Self {
        let (Outline { headline, reasons, facts, tables, not_checked }, cause) =
            (Outline::of(one), cause(one).unwrap_or_default());
        let summary = RehearsalSummary::of(one, now);
        let facts = facts.into_iter().map(|(label, text)| vec![label.into(), text]).collect();
        let tables = tables.into_iter().map(Vec::from).collect();
        Self { summary, headline, reasons, facts, tables, not_checked, log_tail: cause.tail, hint: cause.hint }
    }
}
