//! Our side: builds are routed and completed through the server.

use std::time::Instant;

use anyhow::{Result, ensure};
use bko_farm_core::api::BuildProject;
use futures::future::try_join_all;
use kube::api::ListParams;
use tokio::time::sleep;

use crate::connection::Connection;
use crate::load::{BUILD, CLIENTS, SPAN, once_each};
use crate::{Bench, Figures, SERVER, projects, repo};

pub(crate) async fn measure(bench: &Bench) -> Result<Figures> {
    let server = bench.server(&bench.settings.namespace, &[]).await?;
    let address = server.api;
    bench.settle().await?;
    let empty = SERVER.mebibytes("VmRSS")?;
    let route = async |n| Connection::open(address).await?.route(&repo(n)).await;
    let cold = async {
        let begun = Instant::now();
        Ok((try_join_all((0..projects()).map(route)).await?, begun.elapsed().as_secs_f64()))
    };
    let (builds, cold) = bench.counted("a new project", cold).await?;
    let complete = async |builds: &[String]| {
        let mut connection = Connection::open(address).await?;
        for build in builds {
            connection.complete(build).await?;
        }
        anyhow::Ok(())
    };
    try_join_all(builds.chunks(50).map(complete)).await?;
    bench.settle().await?;
    let memory = SERVER.mebibytes("VmRSS")?;
    let many = once_each(async |next| {
        let (mut routes, mut connection) = (Vec::new(), Connection::open(address).await?);
        while let Some(n) = next() {
            let sent = Instant::now();
            let build = connection.route(&repo(n)).await?;
            routes.push(sent.elapsed().as_secs_f64() * 1e3);
            sleep(BUILD).await;
            connection.complete(&build).await?;
        }
        Ok(routes)
    });
    let (many, slow) = bench.counted("a warm build", many).await?;
    bench.settle().await?;
    let begun = Instant::now();
    let client = async |_| {
        let (mut builds, mut connection) = (0.0, Connection::open(address).await?);
        while begun.elapsed() < SPAN {
            let build = connection.route(&repo(0)).await?;
            connection.complete(&build).await?;
            builds += 1.0;
        }
        anyhow::Ok(builds)
    };
    let one = try_join_all((0..CLIENTS).map(client)).await?.iter().sum::<f64>() / begun.elapsed().as_secs_f64();
    let all = bench.api::<BuildProject>().list(&ListParams::default()).await?;
    ensure!(all.iter().all(|project| project.status_or_default().inflight.is_empty()), "a build has kept its entry");
    let figures = [("cold", cold), ("many", many), ("slow", slow), ("one", one), ("empty", empty), ("memory", memory)];
    Ok(figures.map(|(name, figure)| (name.to_owned(), figure)).into())
}
