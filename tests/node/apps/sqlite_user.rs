//! The release command, a one-off command and a cron job write to the SQLite file on the volume of `web`.

use anyhow::Result;
use bko_testkit::eventually;

use bko_testkit::apps::internet::DOMAIN;
use bko_testkit::apps::world::{World, mentions, write};

const APP: &str = "users";
const PROCFILE: &str = "web: python3 users.py serve\nrelease: python3 users.py migrate\n";
const SETTINGS: &str = "volumes: {data: {size: 1Gi}}
processes:
  web: {volumes: [{name: data, path: /data}]}
  nightly: {command: [python3, users.py, add, from-cron], schedule: '@yearly'}
";
const PROGRAM: &str = r#"import os, sqlite3, sys
from http.server import BaseHTTPRequestHandler, HTTPServer

database = sqlite3.connect("/data/users.sqlite3", isolation_level=None)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        names = " ".join(name for (name,) in database.execute("SELECT name FROM users"))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(names.encode())


if sys.argv[1] == "migrate":
    database.execute("CREATE TABLE IF NOT EXISTS users (name TEXT)")
elif sys.argv[1] == "add":
    database.execute("INSERT INTO users VALUES (?)", (sys.argv[2],))
else:
    HTTPServer(("", int(os.environ["PORT"])), Handler).serve_forever()
"#;

pub(super) async fn story(world: &World) -> Result<()> {
    write(&format!("{APP}/Dockerfile"), "FROM django:5\nWORKDIR /app\nCOPY users.py .\nVOLUME /data\n")?;
    for (file, text) in [("Procfile", PROCFILE), ("shpyrd.yaml", SETTINGS), ("users.py", PROGRAM)] {
        write(&format!("{APP}/{file}"), text)?;
    }
    world
        .ends(0, APP, &format!("bko-install app create {APP}; bko-install app deploy --working-tree -a {APP}"))
        .await?;
    world.ends(0, APP, &format!("bko-install app run -a {APP} --no-input -- python3 users.py add dana")).await?;
    world.ends(0, APP, &format!("bko-install app schedules run nightly --wait -a {APP}")).await?;
    let client = world.internet.visitor()?.build()?;
    eventually("the running app sees both users", async || {
        mentions(&client.get(format!("https://{APP}.{DOMAIN}/")).send().await?.text().await?, &["dana from-cron"])
    })
    .await
}
