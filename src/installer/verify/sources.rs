//! The sources of the scratch app. Each answers with its language and the app's name, and has no dependency. Pure.

use std::io;

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::{Value, json};

/// Names and texts.
pub(super) type Files = Vec<(&'static str, String)>;

pub(super) const PROBE: &str = include_str!("probe.pl");
pub(super) const PORT: u16 = 8080;

const NODE: &str = r#"require("http")
  .createServer((_, answer) => answer.end(`node ${process.env.SHPYRD_PROJECT}`))
  .listen(process.env.PORT);
"#;

const PYTHON: &str = r#"import os
from wsgiref.simple_server import make_server

def app(_, start):
    start("200 OK", [])
    return [f"python {os.environ['SHPYRD_PROJECT']}".encode()]

make_server("", int(os.environ["PORT"]), app).serve_forever()
"#;

const GO: &str = r#"package main

import (
	"fmt"
	"log"
	"net/http"
	"os"
)

func main() {
	http.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "go ", os.Getenv("SHPYRD_PROJECT")) })
	log.Fatal(http.ListenAndServe(":"+os.Getenv("PORT"), nil))
}
"#;

const RUBY: &str = r#"require "socket"

body = "ruby #{ENV["SHPYRD_PROJECT"]}"
Socket.tcp_server_loop(Integer(ENV["PORT"])) do |client|
  Thread.new do
    nil until client.gets.to_s.strip.empty?
    client.write("HTTP/1.1 200 OK\r\nContent-Length: #{body.size}\r\nConnection: close\r\n\r\n#{body}")
  rescue SystemCallError
    nil
  ensure
    client.close
  end
end
"#;

/// Its `shpyrd.yaml`. The installation's variables may be secret, and its default access may close the app.
/// PostgreSQL's image declares a `VOLUME`, which the app does not use.
pub(super) fn settings() -> Value {
    let web = json!({"port": PORT, "temporaryFolders": ["/var/lib"]});
    json!({"access": "public", "globals": false, "rollout": {"watch": "0s"}, "processes": {"web": web}})
}

/// Reads the name of an image, which goes into a Dockerfile.
pub(super) fn image(text: &str) -> Result<String, &'static str> {
    let is_name = text.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '[')
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "._-/:@[]".contains(c));
    if is_name { Ok(text.into()) } else { Err("expected an image, such as docker.io/library/postgres:17-bookworm") }
}

/// Its step `RUN` shows that the nodes let a daemon start containers.
pub(super) fn probe(image: &str) -> Files {
    let dockerfile = format!(
        r#"FROM {image}
COPY probe.pl /probe.pl
USER 999
RUN perl -c /probe.pl && psql --version || ! echo "name an image with perl and psql by --base-image"
ENTRYPOINT []
CMD ["perl", "/probe.pl"]
"#
    );
    vec![("Dockerfile", dockerfile), ("probe.pl", PROBE.into())]
}

/// For buildpacks.
pub(super) fn languages() -> [(&'static str, Files); 5] {
    let app = |language: &'static str, command: &str, files: &[(&'static str, &str)]| {
        let files = files.iter().map(|(name, text)| (*name, (*text).to_owned()));
        (language, Files::from_iter(files.chain([("Procfile", format!("web: {command}\n"))])))
    };
    let package = r#"{"name": "verify", "version": "1.0.0"}"#;
    let lock = format!(r#"{{"name": "verify", "lockfileVersion": 3, "packages": {{"": {package}}}}}"#);
    let gems = "GEM\n  specs:\n\nPLATFORMS\n  ruby\n\nDEPENDENCIES\n";
    let php = "<?php echo 'php ', getenv('SHPYRD_PROJECT');\n";
    [
        app("node", "node server.js", &[("server.js", NODE), ("package.json", package), ("package-lock.json", &lock)]),
        app("python", "python server.py", &[("server.py", PYTHON), ("requirements.txt", "")]),
        app("go", "verify", &[("main.go", GO), ("go.mod", "module example.com/verify\n\ngo 1.24\n")]),
        app("ruby", "ruby server.rb", &[("server.rb", RUBY), ("Gemfile", ""), ("Gemfile.lock", gems)]),
        app("php", "php -S 0.0.0.0:$PORT index.php", &[("index.php", php), ("composer.json", "{}\n")]),
    ]
}

/// As `app deploy` uploads a folder.
pub(super) fn pack(files: &Files) -> io::Result<Vec<u8>> {
    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
    for (name, text) in files {
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(tar::EntryType::Regular);
        header.set_size(text.len() as u64);
        header.set_mode(0o644);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(0);
        archive.append_data(&mut header, name, text.as_bytes())?;
    }
    archive.into_inner()?.finish()
}

#[cfg(test)]
mod tests {
    use bko_apps_core::settings_file;

    use super::*;

    #[test]
    fn the_settings_are_valid_and_name_the_port() {
        let file = settings_file::parse("shpyrd.yaml", &settings().to_string()).unwrap();
        assert!(file.warnings.is_empty());
        assert_eq!(file.settings.processes["web"].port, Some(PORT.into()));
        assert_eq!(file.settings.processes["web"].temporary_folders, ["/var/lib"]);
    }

    #[test]
    fn kubernetes_expands_nothing_in_the_probe() {
        assert!(!PROBE.contains("$(") && !PROBE.contains("$$"));
    }

    #[test]
    fn the_name_of_an_image_adds_no_line_to_the_dockerfile() {
        assert!(image("registry.example.org:5000/postgres:17@sha256:00").is_ok());
        assert!(["", "a\nRUN b", "a AS b", "--platform=x"].iter().all(|text| image(text).is_err()));
    }
}
