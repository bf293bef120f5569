#!/bin/bash
# up.sh: starts the cluster, and waits until its node is ready. It ends with the process that holds the other end of the
# descriptor $CLUSTER_HELD, or with down.sh where there is none.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
run=$CLUSTER_DIR/run
rm -rf "$run"
mkdir -p "$run/log"
# A cgroup of our own below the one in which this shell is, for each controller.
cat >"$run/start.sh" <<'END'
mapfile -t groups </proc/self/cgroup  # all at once: it changes below
for line in "${groups[@]}"; do
  IFS=: read -r _ names path <<<"$line"
  case $names in
    name=systemd) names=systemd ;;
    cpu|cpuacct|cpuset|memory|devices|freezer|blkio|pids) ;;
    *) continue ;;
  esac
  group=/sys/fs/cgroup/$names${path%/}/trio-sentinel-cluster-$$
  mkdir -p "$group"
  if [ "$names" = cpuset ]; then
    cat "$group/../cpuset.cpus" >"$group/cpuset.cpus"
    cat "$group/../cpuset.mems" >"$group/cpuset.mems"
  fi
  # It is some thirty processes, and would otherwise get the time of one.
  if [ "$names" = cpu ]; then echo $((1024 * CLUSTER_SHARES)) >"$group/cpu.shares"; fi
  echo $$ >"$group/cgroup.procs"
  echo "$group" >>"$CLUSTER_DIR/run/cgroups"
done
exec unshare --net --mount --pid --fork --cgroup --ipc --uts --mount-proc bash "$1"
END
setsid nohup bash "$run/start.sh" "$here/process-1.sh" >"$run/log/start" 2>&1 </dev/null &
parent=$!
until [ "$(cat /proc/$parent/comm)" = unshare ] && child=$(cat /proc/$parent/task/$parent/children) && [ -n "$child" ]; do
  sleep 0.1
done
echo $child >"$run/pid"
until [ -e "$run/ready" ]; do
  if [ ! -e "/proc/${child% }" ]; then
    tail -n 5 "$run"/log/*
    exit 1
  fi
  sleep 0.5
done
