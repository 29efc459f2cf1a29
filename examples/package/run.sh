#!/bin/sh
# Sums orders by day. Creates sample orders if there are none.
set -eu

# psql takes a DSN only as an argument, which the node's process list shows. So the password
# moves from postgresql://USER:PASSWORD@HOST to the environment. A database library needs none of this.
dsn=$DK_STORE_DSN_WAREHOUSE
address=${dsn#*://}
case ${address%%/*} in *:*@*)
    login=${address%%@*}
    dsn=postgresql://${login%%:*}@${address#*@}
    rest=${login#*:}
    export PGPASSWORD="${rest%%\%*}"
    while [ "$rest" != "${rest#*%??}" ]; do
        rest=${rest#*%}
        # The dot keeps a line break.
        byte=$(printf '%b.' "\\0$(printf %o "0x${rest%"${rest#??}"}")")
        rest=${rest#??}
        PGPASSWORD=$PGPASSWORD${byte%.}${rest%%\%*}
    done
esac

records=$(psql "$dsn" --no-psqlrc --quiet --tuples-only --no-align --set ON_ERROR_STOP=1 <<'SQL'
CREATE TABLE IF NOT EXISTS orders (id, day, cents) AS
    VALUES (1, date '2026-01-01', 1200), (2, date '2026-01-01', 800), (3, date '2026-01-02', 500);
CREATE TABLE IF NOT EXISTS daily_totals (day date PRIMARY KEY, cents bigint NOT NULL);
INSERT INTO daily_totals SELECT day, sum(cents) FROM orders GROUP BY day
    ON CONFLICT (day) DO UPDATE SET cents = excluded.cents;
SELECT count(*) FROM daily_totals;
SQL
)

echo "wrote $records daily totals"
# The controller copies this number into the status of the run.
echo "{\"records\":$records}" >/dev/termination-log
