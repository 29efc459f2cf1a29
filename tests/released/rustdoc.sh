#!/bin/sh
# Lets a stable rustdoc write JSON. If cargo had the variable too, it would compile the dependencies again.
RUSTC_BOOTSTRAP=1 exec rustdoc "$@"
