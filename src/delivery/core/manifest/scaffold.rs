//! The files of a new package. Pure.

use super::{ROOT, Runtime};
use crate::api::{API_VERSION, Mode};

const PYTHON_IMAGE: &str = r#"FROM docker.io/library/python:3.13-slim
COPY main.py /app/
USER 65532
ENTRYPOINT ["python", "-u", "/app/main.py"]
"#;

const PYTHON: &str = r#"import os

# DK_STORE_DSN_WAREHOUSE has the store's address and password. Do not print it.
print("writing to a store of type", os.environ["DK_STORE_TYPE_WAREHOUSE"])
"#;

const GO_IMAGE: &str = r#"FROM docker.io/library/golang:1.26 AS build
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/root/.cache CGO_ENABLED=0 go build -o /transform .

FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /transform /
USER 65532
ENTRYPOINT ["/transform"]
"#;

const GO: &str = "package main

import (
\t\"fmt\"
\t\"os\"
)

func main() {
\t// DK_STORE_DSN_WAREHOUSE has the store's address and password. Do not print it.
\tfmt.Println(\"writing to a store of type\", os.Getenv(\"DK_STORE_TYPE_WAREHOUSE\"))
}
";

const STORE: &str = "apiVersion: datakit.infoblox.dev/v1alpha1
kind: Store
metadata:
  name: warehouse
# This file is not packaged. Each cell has its own Store of this name.
spec:
  connector: postgres
  connection:
    host: db.example.com
    database: warehouse
  secrets:
    username: ${USERNAME}
    password: ${PASSWORD}
";

const DATASET: &str = "apiVersion: datakit.infoblox.dev/v1alpha1
kind: DataSet
metadata:
  name: results
spec:
  store: warehouse
  table: public.results
";

/// What a new package shall be.
#[derive(Clone, Debug)]
pub struct Scaffold {
    /// Its name, a DNS label.
    pub name: String,
    /// Its team or domain, a DNS label.
    pub namespace: String,
    /// What its code is made with.
    pub runtime: Runtime,
    /// How it runs.
    pub mode: Mode,
}

impl Scaffold {
    /// Paths and contents. `dk.yaml` is last, so that an interrupted run can be repeated.
    pub fn files(&self) -> Vec<(&'static str, String)> {
        let Self { name, namespace, runtime, mode } = self;
        let module = format!("module {namespace}/{name}\n\ngo 1.26\n");
        let (runtime, mut files) = match runtime {
            Runtime::GenericPython => ("generic-python", vec![("Dockerfile", PYTHON_IMAGE), ("main.py", PYTHON)]),
            Runtime::GenericGo => ("generic-go", vec![("Dockerfile", GO_IMAGE), ("main.go", GO), ("go.mod", &module)]),
            Runtime::Cloudquery => ("cloudquery", Vec::new()),
            Runtime::Dbt => ("dbt", Vec::new()),
        };
        let mut root = format!("apiVersion: {API_VERSION}\nkind: Transform\n");
        root += &format!("metadata:\n  name: {name:?}\n  namespace: {namespace:?}\n  version: 0.1.0\n");
        root += &format!("spec:\n  runtime: {runtime}\n  mode: {}\n", mode.as_str());
        if *mode == Mode::Semantic {
            files = vec![("semantic/model.yaml", "cubes: []\n")];
        } else {
            root += &format!("  image: ${{REGISTRY}}/images/{namespace}/{name}:${{VERSION}}\n");
            root += "  outputs:\n    - dataset: results\n";
            files.extend([("dataset/results.yaml", DATASET), ("store/warehouse.yaml", STORE)]);
            files.push((".dockerignore", ".git\n**/.env*\nstore\n"));
        }
        files.push((ROOT, &root));
        files.into_iter().map(|(path, content)| (path, content.to_owned())).collect()
    }
}
