//! Collects what the gates judge. IO: the registry, the tree and its history, clusters.

use std::time::Duration;

use anyhow::anyhow;
use bko_delivery_core::config::{SignatureMode, Signatures};
use bko_delivery_core::policy::{Cell, Environment, Evidence, Policy};
use bko_delivery_core::promotion::gates::{Finding, Inventory, Refusal, has_run};
use bko_delivery_core::promotion::history::{age_in_cluster, age_in_git};
use bko_delivery_core::tree::Place;
use bko_signature::{Trust, VerifyError};

use super::choose::Choice;
use super::{Session, Site, branch, now};
use crate::ops::tree::{self, Tree};
use crate::ops::{Failure, reason, refused, usage};

impl Session<'_> {
    /// What each gate found, or all refusals at once.
    pub(super) async fn gates(
        &self,
        tree: &Tree<'_>,
        policy: &Policy,
        site: &Site,
        choice: &Choice,
    ) -> Result<Vec<String>, Failure> {
        let environment = &site.environment;
        let mut findings = vec![Ok(format!("digest: is in {}", choice.repository))];
        if environment.signatures.mode != SignatureMode::Off {
            findings.push(self.signature(tree, &environment.signatures, choice).await?);
        }
        // What a rollback returns to has been here before, and the earlier environment has moved on since.
        if let Some(name) = environment.require_run_in.as_ref().filter(|_| !choice.promotion.rollback) {
            let before = policy.environment(name).map_err(usage)?;
            findings.push(self.run(tree, environment, before, choice.digest.as_str()).await);
        }
        findings.push(self.stores(tree, site, choice).await?);
        let refusals: Vec<String> =
            findings.iter().filter_map(|finding| Some(finding.as_ref().err()?.to_string())).collect();
        if refusals.is_empty() {
            return Ok(findings.into_iter().flatten().collect());
        }
        let (place, pin) = (&site.place, &choice.promotion.pin);
        Err(refused(format!("{} {pin} cannot be promoted to {place}\n  {}", place.package, refusals.join("\n  "))))
    }

    async fn signature(&self, tree: &Tree<'_>, signatures: &Signatures, choice: &Choice) -> Result<Finding, Failure> {
        let mut trust = Trust::default();
        for path in &signatures.keys {
            trust.add_key(path, &tree.needed(&format!("gitops/{path}"))?).map_err(usage)?;
        }
        for identity in &signatures.identities {
            let root = tree.needed(&format!("gitops/{}", signatures.trusted_root))?;
            trust.add_identity(&identity.issuer, &identity.subject, &root).map_err(usage)?;
        }
        match bko_signature::verify(&self.registry, &choice.repository, &choice.digest, &trust).await {
            Ok(signed) => Ok(Ok(format!("signature: by {}", signed.signer))),
            Err(error) if signatures.mode == SignatureMode::Warn => {
                self.warn(format!("the signature is not verified: {:#}", anyhow!(error)));
                Ok(Ok("signature: **not verified**, and the environment only warns".to_owned()))
            }
            Err(error @ VerifyError::Lookup(_)) => Err(error.into()),
            Err(error) => {
                Ok(Err(Refusal { gate: "signature", reason: format!("{error}; sign the package with `pkg sign`") }))
            }
        }
    }

    /// Any cell of the earlier environment may give the proof.
    async fn run(&self, tree: &Tree<'_>, environment: &Environment, before: &Environment, digest: &str) -> Finding {
        let unproven = |why: String| {
            let needs = "the check needs access to that cluster, or `evidence: git` and a clone that can fetch";
            Refusal { gate: "run", reason: format!("cannot verify a run in {} ({why}); {needs}", before.name) }
        };
        let merged = match tree.commit {
            _ if environment.evidence != Some(Evidence::Git) => None,
            Some((_, fetched)) => Some(fetched.to_owned()),
            // In a stale clone a digest goes on ageing after it was taken back.
            None => Some(self.tip().await.map_err(|error| match error.is_missing_branch() {
                true => {
                    let reason = format!("cannot verify a run in {} ({error}); {}", before.name, branch::HINT);
                    Refusal { gate: "run", reason }
                }
                false => unproven(error.to_string()),
            })?),
        };
        let (mut oldest, mut unread) = (None, None);
        for cell in &before.cells {
            match self.age(merged.as_deref(), before, cell, digest).await {
                Ok(age) => oldest = oldest.max(age),
                Err(failure) => unread = Some(reason(&failure)),
            }
        }
        match (oldest, unread) {
            (None, Some(why)) => Err(unproven(why)),
            _ => has_run(environment, &before.name, oldest),
        }
    }

    /// By Git's log up to the commit `merged`, if there is one. Else by the cluster.
    async fn age(
        &self,
        merged: Option<&str>,
        before: &Environment,
        cell: &Cell,
        digest: &str,
    ) -> Result<Option<Duration>, Failure> {
        if let Some(commit) = merged {
            let place = Place::new(&before.name, &cell.name, &self.request.package.name);
            let log = tree::log(self.git, commit, &place)?;
            return Ok(age_in_git(&log, digest, now().as_second()));
        }
        let status = self.live(before, cell).await?.and_then(|live| live.status);
        Ok(status.and_then(|status| age_in_cluster(&status, digest, now().as_second())))
    }

    /// The cluster is asked only for what the tree lacks.
    async fn stores(&self, tree: &Tree<'_>, site: &Site, Choice { package, .. }: &Choice) -> Result<Finding, Failure> {
        let (environment, spec) = (&site.environment, &package.transform.spec);
        let is_named =
            |cell: &Cell| spec.inputs.iter().chain(&spec.outputs).any(|data| data.cell.as_ref() == Some(&cell.name));
        let cells: Vec<&Cell> = environment.cells.iter().filter(|cell| **cell == site.cell || is_named(cell)).collect();
        let mut inventory = Inventory { environment, objects: Vec::new() };
        for cell in &cells {
            inventory.objects.extend(tree.stores(&environment.name, cell)?.objects);
        }
        if inventory.judge(package, &site.cell).is_err() && self.context(environment).is_some() {
            match self.live_stores(environment, &cells).await {
                Ok(objects) => inventory.objects = [objects, inventory.objects].concat(),
                Err(failure) => self.warn(format!("cannot read the stores of the cluster: {}", reason(&failure))),
            }
        }
        Ok(inventory.judge(package, &site.cell))
    }
}
