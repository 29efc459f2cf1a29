#!/bin/bash
# The peers of the bench `migrations` are those of the tests.
set -euo pipefail
exec "$(dirname "$0")/../migrators.sh"
