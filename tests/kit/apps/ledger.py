"""An app with a SQLite database whose transactions keep the sum of all balances at zero.

ledger.py create FILE JOURNAL_MODE ROWS
ledger.py write FILE [PRAGMA | reconnect]    commits until it is killed, and fails if a commit does
ledger.py crash FILE                         commits once, and dies within a large transaction
ledger.py extend FILE                        adds what only this app's SQLite understands
ledger.py commits FILE                       prints the number of commits
ledger.py check FILE                         the same, if the database is whole
"""

import os
import random
import sqlite3
import sys
import time

verb, path, *options = sys.argv[1:]


def connect():
    db = sqlite3.connect(path, timeout=300, isolation_level=None)
    db.create_collation("backwards", lambda a, b: (a < b) - (a > b))
    db.create_function("twice", 1, lambda text: text * 2, deterministic=True)
    db.execute("PRAGMA synchronous = OFF")
    return db


def one(sql):
    return db.execute(sql).fetchall()[0][0]


def transfer():
    db.execute("BEGIN IMMEDIATE")
    rows = one("SELECT max(id) FROM accounts")
    for amount in [7, -7] * 5:
        change = "UPDATE accounts SET balance = balance + ?, tag = hex(randomblob(16)) WHERE id = ?"
        db.execute(change, (amount, random.randint(1, rows)))
    db.execute("INSERT INTO commits DEFAULT VALUES")
    db.execute("COMMIT")


db = connect()
if verb == "create":
    db.executescript(f"""
        PRAGMA journal_mode = {options[0]};
        CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance, tag, filler);
        CREATE TABLE commits (id INTEGER PRIMARY KEY);
        WITH RECURSIVE n(id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM n LIMIT {options[1]})
        INSERT INTO accounts SELECT id, 0, hex(randomblob(16)), zeroblob(300) FROM n;
        CREATE INDEX by_tag ON accounts (tag);
    """)
elif verb == "write":
    reconnects = options == ["reconnect"]
    if options and not reconnects:
        db.executescript(f"PRAGMA {options[0]}")
    transfer()
    print("writing", flush=True)
    while True:
        if reconnects:
            db.close()
        time.sleep(0.02)
        if reconnects:
            db = connect()
        transfer()
elif verb == "crash":
    transfer()
    db.executescript("PRAGMA cache_size = 5; BEGIN; UPDATE accounts SET balance = 1")
    os._exit(0)
elif verb == "extend":
    db.executescript("""
        CREATE TABLE words (word TEXT COLLATE backwards PRIMARY KEY) WITHOUT ROWID;
        CREATE TABLE notes (note CHECK (twice(note) != ''), doubled AS (twice(note)));
        CREATE INDEX by_function ON notes (twice(note));
        CREATE INDEX by_collation ON accounts (tag COLLATE backwards);
        INSERT INTO words VALUES ('a'), ('b');
        INSERT INTO notes VALUES ('a'), ('b');
        CREATE VIRTUAL TABLE search USING fts5(text, tokenize = porter);
        INSERT INTO search VALUES ('some words');
        PRAGMA writable_schema = ON;
        UPDATE sqlite_schema SET sql = replace(sql, 'porter', 'custom') WHERE name = 'search';
        INSERT INTO sqlite_schema VALUES ('table', 'v', 'v', 0, 'CREATE VIRTUAL TABLE v USING vec0(a float[4])');
    """)
else:
    if verb == "check":
        verdict = one("PRAGMA integrity_check(3)")
        assert verdict == "ok", verdict
        assert one("SELECT sum(balance) FROM accounts") == 0, "it has half of a transaction"
    print(one("SELECT count(*) FROM commits"))
db.close()
