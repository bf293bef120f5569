#!/bin/sh
# Usage: working-conf.sh MANAGED WORKING
#
# Run it as the server's user before each start. It copies the managed configuration to the working file that the server
# starts with and rewrites. Only what the sentinels have set is kept from the previous working file.
set -eu
managed=$1 working=$2
umask 077

kept='replicaof|slaveof'
if grep -qs ' unfenced=' "$working"; then # durable mode: the fence, and the values that it has replaced
    kept="$kept|min-replicas-to-write|min-replicas-max-lag|repl-ping-replica-period|proc-title-template"
fi
if [ -e "$working" ]; then
    awk -v kept="^($kept)\$" 'tolower($1) !~ kept' "$managed"
    awk -v kept="^($kept)\$" 'tolower($1) ~ kept' "$working"
else
    cat "$managed"
fi >"$working.new"
sync "$working.new"
mv "$working.new" "$working"
