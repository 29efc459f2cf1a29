# Runs in the new image beside the live server, and only reads the disk.
running=$(postgres --version | sed 's/^[^0-9]*\([0-9]*\).*/\1/')
value=apps.addons.images.postgres.$TO
[ "$running" = "$TO" ] || fail "the image for version $TO has PostgreSQL $running: correct the value $value"
stored=$(cat "$PGDATA/PG_VERSION")
[ "$stored" = "$FROM" ] || fail "the data is of PostgreSQL $stored, and not of $FROM"

# In an image without pg_config, the copy finds a missing extension.
if shared=$(pg_config --sharedir 2>/dev/null); then
  for name in $EXTENSIONS; do
    [ -f "$shared/extension/$name.control" ] ||
      fail "the image of PostgreSQL $TO lacks the extension $name: name one that has it in the value $value"
  done
fi

# The dump and the copy may each be as large as the data, and the copy needs a write-ahead log. A tenth of the disk stays
# free, because it may be the node's.
data=$(du -sk "$PGDATA/base" 2>/dev/null | cut -f 1)
size=$(df -Pk "$PGDATA" | { read -r _ && read -r _ size _ && echo "$size"; })
free=$(df -Pk "$PGDATA" | { read -r _ && read -r _ _ _ free _ && echo "$((free / 1024))"; })
needed=$(((2 * data + size / 10) / 1024 + 192))
[ "$free" -ge "$needed" ] ||
  fail "copying $((data / 1024)) MiB of data needs $needed MiB of disk space, and $free MiB are free: free some, or raise --storage"
