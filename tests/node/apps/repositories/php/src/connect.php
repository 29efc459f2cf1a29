<?php

const UPLOADS = '/var/www/uploads';

function database(): PDO
{
    $address = sprintf('pgsql:host=%s;port=%s;dbname=%s', getenv('DB_HOST'), getenv('DB_PORT'), getenv('DB_DATABASE'));
    return new PDO($address, getenv('DB_USERNAME'), getenv('DB_PASSWORD'));
}

function queue(): Redis
{
    $redis = new Redis();
    $redis->connect(getenv('REDIS_HOST'));
    $redis->auth(getenv('REDIS_PASSWORD'));
    return $redis;
}

/** Returns the path at which nginx serves the new file. */
function store(string $content): string
{
    $name = bin2hex(random_bytes(8)) . '.txt';
    if (file_put_contents(UPLOADS . "/$name", $content) === false) {
        throw new RuntimeException('cannot write to ' . UPLOADS);
    }
    return "/uploads/$name";
}
