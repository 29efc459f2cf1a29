<?php

require __DIR__ . '/connect.php';

database()->exec('CREATE TABLE IF NOT EXISTS notes (id serial PRIMARY KEY, title text, upload text, copy text)');
