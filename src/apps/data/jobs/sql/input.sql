-- Becomes the owner, and hands JSON to the statements that follow. It is in none of them, since a server logs the text
-- of a statement that fails.
SELECT set_config('role', :role, true), set_config('bko.input', convert_from(decode(:'input', 'hex'), 'UTF8'), true)
\g /dev/null
