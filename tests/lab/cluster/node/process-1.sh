#!/bin/bash
# The first process of the cluster's namespaces (network, mounts, processes, cgroups). up.sh starts it.
set -u
S=$(cd "$(dirname "$0")" && pwd); H=$CLUSTER_DIR; R=$H/run; IP=10.90.0.1
export PATH=$H/programs/bin:$H/containerd/usr/bin:$PATH
if [ -n "${CLUSTER_HELD:-}" ]; then
  trap exit TERM
  (read -r -u "$CLUSTER_HELD"; kill 1) &
fi
mount --make-rprivate /
mount -t sysfs sysfs /sys; mount -t tmpfs -o mode=755 cgroups /sys/fs/cgroup
for c in cpu cpuacct cpuset memory devices freezer blkio pids; do mkdir /sys/fs/cgroup/$c; mount -t cgroup -o $c cgroup /sys/fs/cgroup/$c; done
mkdir /sys/fs/cgroup/systemd; mount -t cgroup -o none,name=systemd cgroup /sys/fs/cgroup/systemd   # kubelet asks for it
# Nothing here may change a sysctl of the machine; those of the network belong to this namespace.
mount --bind /proc/sys /proc/sys; mount -o remount,bind,ro /proc/sys
mount --bind /proc/sys/net /proc/sys/net; mount -o remount,bind,rw /proc/sys/net
# kubelet insists on these values. It sees them here; the kernel keeps its own.
for v in kernel/panic=10 kernel/panic_on_oops=1 vm/overcommit_memory=1 vm/panic_on_oom=0; do
  f=$R/sysctl-${v%%=*}; mkdir -p ${f%/*}; echo ${v#*=} >$f; mount --bind $f /proc/sys/${v%%=*}
done
mount -t tmpfs -o mode=755 run /run; mkdir -p /run/netns /run/lock
mkdir -p $R/{var,etc}-{up,work}
mount -t overlay -o lowerdir=/var,upperdir=$R/var-up,workdir=$R/var-work var /var
mount -t overlay -o lowerdir=/etc,upperdir=$R/etc-up,workdir=$R/etc-work etc /etc
mount --make-rshared /
ip link set lo up; ip link add node0 type veth peer name node0p; ip link set node0p up; ip addr add $IP/24 dev node0; ip link set node0 up; ip route add default dev node0
echo 1 >/proc/sys/net/ipv4/ip_forward
echo "127.0.0.1 localhost" >/etc/hosts; echo "$IP node1" >>/etc/hosts; echo "nameserver $IP" >/etc/resolv.conf; : >$R/resolv.conf

cat >$R/kubeadm.yaml <<Y
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: $IP, bindPort: 6443}
nodeRegistration: {name: node1, criSocket: unix:///run/containerd/containerd.sock}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.34.3
certificatesDir: $R/pki
networking: {serviceSubnet: 10.96.0.0/16, podSubnet: 10.91.0.0/16}
Y
log() { n=$1; shift; { "$@"; echo "$1 has ended: $?"; } >$R/log/$n 2>&1 & }
log etcd etcd --data-dir $R/etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 \
  --listen-peer-urls http://127.0.0.1:2380 --initial-advertise-peer-urls http://127.0.0.1:2380 --initial-cluster default=http://127.0.0.1:2380 --unsafe-no-fsync
(kubeadm init phase certs all --config $R/kubeadm.yaml && kubeadm init phase kubeconfig all --kubeconfig-dir $R --config $R/kubeadm.yaml) >$R/log/kubeadm 2>&1
log apiserver kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $IP --secure-port 6443 --client-ca-file $R/pki/ca.crt \
  --tls-cert-file $R/pki/apiserver.crt --tls-private-key-file $R/pki/apiserver.key \
  --kubelet-client-certificate $R/pki/apiserver-kubelet-client.crt --kubelet-client-key $R/pki/apiserver-kubelet-client.key \
  --kubelet-preferred-address-types InternalIP --service-account-issuer https://kubernetes.default.svc.cluster.local \
  --service-account-key-file $R/pki/sa.pub --service-account-signing-key-file $R/pki/sa.key --service-cluster-ip-range 10.96.0.0/16 \
  --authorization-mode Node,RBAC --feature-gates SizeBasedListCostEstimate=false --enable-admission-plugins NodeRestriction --allow-privileged

bash $S/node.sh node1 $IP 10.91.0.0/17 >$R/log/node1 2>&1 & nodes=$!
if [ "$CLUSTER_NODES" = 2 ]; then
  unshare --net --mount --uts bash $S/second.sh >$R/log/node2 2>&1 & nodes="$nodes $!"
  until [ "$(readlink /proc/$!/ns/net)" != "$(readlink /proc/$$/ns/net)" ]; do sleep 0.1; done
  ip link add cable1 type veth peer name cable2 netns $!; ip link set cable1 up
  ip route add 10.90.0.2 dev cable1 src $IP; ip route add 10.91.128.0/17 via 10.90.0.2
fi

# As kubeadm 1.34 sets it up: names of the cluster are not cached. Before, and in some other clusters, they were: then
# CLUSTER_CACHE is "cache 30".
cat >$R/Corefile <<Y
.:53 {
  bind $IP
  errors
  kubernetes cluster.local in-addr.arpa ip6.arpa {
    kubeconfig $R/super-admin.conf kubernetes-super-admin@kubernetes
    pods insecure
    fallthrough in-addr.arpa ip6.arpa
    ttl 30
  }
  ${CLUSTER_CACHE:-}
}
Y
export KUBECONFIG=$R/super-admin.conf
until kubectl get --raw /readyz >/dev/null 2>&1; do sleep 0.3; done
log controllers kube-controller-manager --kubeconfig $R/super-admin.conf --service-account-private-key-file $R/pki/sa.key --root-ca-file $R/pki/ca.crt \
  --use-service-account-credentials --leader-elect=false
log scheduler kube-scheduler --kubeconfig $R/scheduler.conf --leader-elect=false
log api kubectl proxy --port 8001   # for polling: a kubectl for each request costs more than the pods do
log dns coredns -conf $R/Corefile
# There is no provisioner: each scenario creates its own volumes.
kubectl apply -f - >$R/log/volumes 2>&1 <<Y
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
Y
wait $nodes
touch $R/ready
while :; do wait; sleep 5; done
