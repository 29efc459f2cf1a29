<?php

require __DIR__ . '/connect.php';

header('Content-Type: application/json');
if ($_SERVER['REQUEST_METHOD'] === 'POST') {
    $insert = database()->prepare('INSERT INTO notes (title, upload) VALUES (?, ?) RETURNING *');
    $insert->execute([$_GET['title'], store(file_get_contents('php://input'))]);
    $note = $insert->fetch(PDO::FETCH_ASSOC);
    queue()->rPush('notes', $note['id']);
    http_response_code(201);
    echo json_encode($note);
} else {
    echo json_encode(database()->query('SELECT * FROM notes ORDER BY id')->fetchAll(PDO::FETCH_ASSOC));
}
