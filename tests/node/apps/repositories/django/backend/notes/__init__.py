"""Notes with an uploaded file, of which a worker makes a copy in capitals."""
