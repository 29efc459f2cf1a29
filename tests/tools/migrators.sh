#!/bin/bash
# Builds goose and golang-migrate for tests and benchmarks, with their drivers for PostgreSQL and ClickHouse only.
set -euo pipefail
export GOBIN=${BKO_CACHE:-$HOME/.cache/bko}/bin CGO_ENABLED=0
[ -x "$GOBIN/migrate" ] ||
    go install -trimpath -ldflags='-s -w' -tags postgres,clickhouse github.com/golang-migrate/migrate/v4/cmd/migrate@v4.20.1
[ -x "$GOBIN/goose" ] ||
    go install -trimpath -ldflags='-s -w' -tags no_azuresql,no_libsql,no_mssql,no_mysql,no_sqlite3,no_vertica,no_ydb \
        github.com/pressly/goose/v3/cmd/goose@v3.30.1
