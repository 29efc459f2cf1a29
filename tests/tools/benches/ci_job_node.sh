#!/bin/bash
# The bench ci_job_node builds the same projects as ci_job.
exec "$(dirname "$0")/ci_job.sh" "$@"
