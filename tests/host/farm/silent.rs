//! A real build through the gateway, beside sockets that say nothing.

use std::collections::VecDeque;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::ensure;
use bko_testkit::host::{Farm, Who, context, printed};
use bko_testkit::{DEADLINE, repetitions};
use socket2::SockRef;

use crate::farm::Machine;
use crate::farm::anonymous::{address, hello};

/// In full 1 GiB and 10,000 sockets. It prints its times, and judges none.
pub(crate) async fn a_large_context_arrives_whole_beside_silent_sockets(machine: Arc<Machine>) -> anyhow::Result<()> {
    let farm = Farm::up(&machine.tools, Who::Root, &["--max-unidentified=0"]).await?;
    let routed = farm.route("github.com/acme/large")?;
    let (gateway, count) = (address(&routed.endpoint)?, repetitions(10_000));
    farm.buildx(&routed.endpoint, "small").await?;
    for (number, silent) in [0, count].into_iter().enumerate() {
        let folder = context(&format!("large-{number}"), 0.0)?;
        let digest = fill(&folder.join("large"), number as u64)?;
        let step = r#"RUN --mount=target=/context ["/bin/busybox", "sha256sum", "/context/large"]"#;
        std::fs::write(folder.join("Dockerfile"), format!("FROM scratch\nCOPY busybox /bin/busybox\n{step}\n"))?;
        let sockets = (0..silent).map(|_| connect(gateway)).collect::<anyhow::Result<_>>()?;
        let (running, began) = (Arc::new(()), Instant::now());
        let watched = Arc::downgrade(&running);
        let crowd = std::thread::spawn(move || keep(sockets, gateway, || watched.strong_count() > 0));
        let said = farm.buildx_folder(&routed.endpoint, &folder).await;
        let took = began.elapsed();
        drop(running);
        std::fs::remove_dir_all(folder)?;
        let mut answers = crowd.join().map_err(|_| anyhow::anyhow!("the crowd has panicked"))??;
        ensure!(said?.contains(&digest), "the step saw other bytes");
        answers.sort();
        let (median, longest) = (answers[answers.len() / 2], answers[answers.len() - 1]);
        eprintln!(
            "beside {silent} silent sockets: built in {took:.1?}; new clients answered in {median:.1?}, at most {longest:.1?}"
        );
    }
    Ok(())
}

/// Writes the large file. Returns its digest.
fn fill(path: &std::path::Path, seed: u64) -> anyhow::Result<String> {
    let (mut file, mut block) = (std::fs::File::create(path)?, vec![0; 1 << 20]);
    fastrand::Rng::with_seed(seed).fill(&mut block);
    for number in 0..if repetitions(10) == 10 { 1024_u64 } else { 32 } {
        block[..8].copy_from_slice(&number.to_be_bytes());
        file.write_all(&block)?;
    }
    Ok(printed(std::process::Command::new("sha256sum").arg(path).output()?)?[..64].to_owned())
}

fn connect(gateway: SocketAddr) -> anyhow::Result<(Instant, TcpStream)> {
    let stream = TcpStream::connect(gateway)?;
    SockRef::from(&stream).set_linger(Some(Duration::ZERO))?;
    Ok((Instant::now(), stream))
}

/// Replaces each socket just before the gateway would end it. Returns how long new clients waited for the
/// daemon's answer meanwhile.
fn keep(
    mut sockets: VecDeque<(Instant, TcpStream)>,
    gateway: SocketAddr,
    goes_on: impl Fn() -> bool,
) -> anyhow::Result<Vec<Duration>> {
    let (hello, mut answers) = (hello("127.0.0.1")?, Vec::new());
    while answers.is_empty() || goes_on() {
        for _ in 0..sockets.len() {
            if sockets.pop_front_if(|(since, _)| since.elapsed() > Duration::from_millis(4700)).is_some() {
                sockets.push_back(connect(gateway)?);
            }
        }
        let began = Instant::now();
        let (_, mut client) = connect(gateway)?;
        client.set_read_timeout(Some(DEADLINE))?;
        client.write_all(&hello)?;
        let mut kind = [0];
        client.read_exact(&mut kind)?;
        ensure!(kind == [22], "a new client got a record of kind {kind:?}");
        answers.push(began.elapsed());
        std::thread::sleep(Duration::from_millis(100));
    }
    Ok(answers)
}
