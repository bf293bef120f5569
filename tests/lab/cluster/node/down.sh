#!/bin/bash
# down.sh: ends the first process of the cluster, and with it all others. Then removes its cgroups.
run=$CLUSTER_DIR/run
pid=$(cat "$run/pid") || exit 0
kill -9 "$pid"
while [ -e "/proc/$pid" ]; do sleep 0.2; done
sleep 1
while read -r group; do find "$group" -depth -type d -exec rmdir {} +; done <"$run/cgroups"
rm "$run/pid"
