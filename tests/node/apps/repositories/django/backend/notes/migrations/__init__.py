"""Django finds migrations only in a package that has this file."""
