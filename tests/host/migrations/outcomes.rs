//! What the ledger calls applied is what was meant to run, and has run.

use std::sync::{Arc, Mutex};

use anyhow::{Result, ensure};
use bko_sql_core::Dialect;
use bko_testkit::ADDRESS;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::migrations::support::Database;

pub(crate) async fn a_down_section_never_runs(database: Database) -> Result<()> {
    let engine = if database.target.dialect == Dialect::ClickHouse { " ENGINE = Memory" } else { "" };
    let goose = format!("-- +goose Up\nCREATE TABLE parcels (id int){engine};\n-- +goose Down\nDROP TABLE parcels;\n");
    let dbmate = "-- migrate:up\nINSERT INTO parcels VALUES (1);\n\n-- migrate:down\nDROP TABLE parcels;\n";
    // Each needs the table that the one before it would drop.
    database.apply(&database.wanted(&[&goose, dbmate, "INSERT INTO parcels VALUES (2)"])).await
}

/// A server that has sent progress has also sent the status 200. No server that runs here does so, so a relay gives
/// the real server's error that form: with the header of ClickHouse/ClickHouse#36884, and without it as in #2999.
pub(crate) async fn an_error_behind_the_status_200_is_an_error(first: Database) -> Result<()> {
    for header in ["X-ClickHouse-Exception-Code: 395", "X-ClickHouse-Progress: {\"read_rows\":\"5\"}"] {
        let database = Database::new(&first.servers, first.kind).await?;
        let (listener, requests) = (TcpListener::bind((ADDRESS, 0)).await?, Arc::default());
        let relayed = database.at(listener.local_addr()?.port());
        let relay = tokio::spawn(relay(listener, database.target.addresses[0].clone(), header, Arc::clone(&requests)));
        let wanted = relayed.wanted(&["INSERT INTO t SELECT toString(throwIf(number = 5)) FROM numbers(9)"]);
        relayed.expect(&wanted, "OutcomeUnknown", "may be partly applied").await?;
        relay.abort();
        let requests = requests.lock().unwrap().clone();
        let statement = requests.lines().find(|line| line.contains("query_id=bko-"));
        ensure!(statement.is_some_and(|line| line.contains("send_progress_in_http_headers=0")), "{statement:?}");
    }
    Ok(())
}

async fn relay(listener: TcpListener, server: (String, u16), header: &'static str, requests: Arc<Mutex<String>>) {
    while let Ok((mut client, _)) = listener.accept().await {
        let (mut server, requests) = (TcpStream::connect(server.clone()).await.unwrap(), Arc::clone(&requests));
        tokio::spawn(async move {
            let (mut up, mut down, mut is_statement) = (vec![0; 1 << 16], vec![0; 1 << 16], false);
            loop {
                tokio::select! {
                    Ok(count @ 1..) = client.read(&mut up) => {
                        let text = String::from_utf8_lossy(&up[..count]).into_owned();
                        if text.starts_with("POST ") {
                            is_statement = text.contains("query_id=bko-");
                        }
                        requests.lock().unwrap().push_str(&text);
                        server.write_all(&up[..count]).await?;
                    }
                    Ok(count @ 1..) = server.read(&mut down) => {
                        let mut answer = &down[..count];
                        if is_statement && answer.starts_with(b"HTTP/1.1 500") {
                            client.write_all(format!("HTTP/1.1 200 OK\r\n{header}\r\n").as_bytes()).await?;
                            answer = answer.splitn(2, |byte| *byte == b'\n').last().unwrap();
                        }
                        client.write_all(answer).await?;
                    }
                    else => return std::io::Result::Ok(()),
                }
            }
        });
    }
}
