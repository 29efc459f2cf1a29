<?php

require __DIR__ . '/connect.php';

// The image is stopped with this signal.
pcntl_async_signals(true);
pcntl_signal(SIGQUIT, fn () => exit());

$queue = queue();
while (true) {
    if ($job = $queue->blPop(['notes'], 2)) {
        $database = database();
        $select = $database->prepare('SELECT upload FROM notes WHERE id = ?');
        $select->execute([$job[1]]);
        $copy = store(strtoupper(file_get_contents(UPLOADS . '/' . basename($select->fetchColumn()))));
        $database->prepare('UPDATE notes SET copy = ? WHERE id = ?')->execute([$copy, $job[1]]);
        echo "copied $job[1]\n";
    }
}
