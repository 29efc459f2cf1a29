//! What a server asks of a tenant's repository: at a real Gitea, and at stand-ins for GitHub and GitLab.

mod described;
mod gitea;

use std::io::{Read, Seek};

use bko_forge::{Guard, Kind, Repository, State, Status, Trouble};

const OURS: &str = "bko/shop";

async fn open(kind: Kind, url: &str, token: &str) -> Repository {
    Repository::open(kind, url, token, b"", &Guard::new(&["127.0.0.1".into()], &[]).unwrap()).await.unwrap()
}

fn status(state: State, description: &str) -> Status {
    Status { name: OURS.into(), state, description: description.into(), url: "https://console.example/1".into() }
}

async fn checks(repository: &Repository, commit: &str) -> Vec<String> {
    let checks = repository.checks(commit, |_| true).await.unwrap();
    checks.iter().map(|check| format!("{} {:?}", check.name, check.state)).collect()
}

async fn numbers(repository: &Repository, known: &[u64]) -> Vec<u64> {
    repository.open_requests(known).await.unwrap().iter().map(|request| request.number).collect()
}

/// What the archive of a commit holds, unzipped.
async fn archived(repository: &Repository, commit: &str, most: u64) -> Result<String, Trouble> {
    let (mut file, mut bytes) = (tempfile::tempfile().unwrap(), Vec::new());
    repository.archive(commit, &mut file, most).await?;
    file.rewind().unwrap();
    flate2::read::GzDecoder::new(file).read_to_end(&mut bytes).unwrap();
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
