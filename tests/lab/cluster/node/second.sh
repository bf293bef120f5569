#!/bin/bash
# second.sh: a second machine for the cluster: namespaces of its own, and a cable to the first one, which plugs it in.
set -u
N=$CLUSTER_DIR/run/node2
mount --make-rprivate /
mount -t tmpfs -o mode=755 run /run; mkdir -p /run/netns /run/lock $N/{up,work}
mount -t overlay -o lowerdir=/var,upperdir=$N/up,workdir=$N/work var /var
mount --make-rshared /
until ip link set cable2 up 2>/dev/null; do sleep 0.1; done
ip link set lo up; ip addr add 10.90.0.2/32 dev cable2; ip route add 10.90.0.1 dev cable2; ip route add default via 10.90.0.1
echo 1 >/proc/sys/net/ipv4/ip_forward
exec bash "$(dirname "$0")/node.sh" node2 10.90.0.2 10.91.128.0/17
