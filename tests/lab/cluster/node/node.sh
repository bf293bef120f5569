#!/bin/bash
# node.sh NAME ADDRESS SUBNET: what runs on each node: containers, kubelet, and the rules that lead Services to pods.
set -u
NAME=$1; IP=$2; SUBNET=$3; H=$CLUSTER_DIR; R=$H/run; N=$R/$NAME
log() { n=$NAME-$1; shift; { "$@"; echo "$1 has ended: $?"; } >$R/log/$n 2>&1 & }
# What one kubelet finds below its root is its own, so each gets another one.
for c in cpu cpuacct cpuset memory devices freezer blkio pids systemd; do mkdir -p /sys/fs/cgroup/$c/$NAME; done
for f in cpus mems; do cat /sys/fs/cgroup/cpuset/cpuset.$f >/sys/fs/cgroup/cpuset/$NAME/cpuset.$f; done

mkdir -p $N/cni
cat >$N/containerd.toml <<Y
version = 2
root = "$N/containerd"
state = "/run/containerd"
disabled_plugins = ["io.containerd.snapshotter.v1.btrfs", "io.containerd.snapshotter.v1.zfs", "io.containerd.snapshotter.v1.devmapper", "io.containerd.snapshotter.v1.aufs"]
[grpc]
  address = "/run/containerd/containerd.sock"
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "localhost/pause:1"
  restrict_oom_score_adj = true
  disable_apparmor = true
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "$H/programs/lib/cni"
    conf_dir = "$N/cni"
  [plugins."io.containerd.grpc.v1.cri".containerd]
    snapshotter = "overlayfs"
    default_runtime_name = "runc"
    [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
      runtime_type = "io.containerd.runc.v2"
      [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
        BinaryName = "$H/programs/bin/runc"
        SystemdCgroup = false
Y
cat >$N/cni/10-pods.conflist <<Y
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "ptp", "mtu": 1500,
  "ipam": {"type": "host-local", "dataDir": "$N/cni-ips", "ranges": [[{"subnet": "$SUBNET"}]], "routes": [{"dst": "0.0.0.0/0"}]}}]}
Y
log containerd containerd --config $N/containerd.toml
(until ctr version; do sleep 0.3; done; for i in $H/images/*.tar; do ctr -n k8s.io images import $i; done) >$R/log/$NAME-images 2>&1 & images=$!
cat >$N/kubelet.yaml <<Y
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: false}, webhook: {enabled: true}, x509: {clientCAFile: $R/pki/ca.crt}}
authorization: {mode: AlwaysAllow}
cgroupDriver: cgroupfs
cgroupRoot: /$NAME
clusterDNS: [10.90.0.1]
clusterDomain: cluster.local
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
failSwapOn: false
featureGates: {KubeletInUserNamespace: true}   # else it must be able to set sysctls of the machine
oomScoreAdj: 0
resolvConf: $R/resolv.conf
volumePluginDir: $N/flex
imageGCHighThresholdPercent: 100
evictionHard: {nodefs.available: 1%, imagefs.available: 1%, memory.available: 100Mi}
Y
cat >$N/proxy.yaml <<Y
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
clientConnection: {kubeconfig: $R/super-admin.conf}
mode: nftables
clusterCIDR: 10.91.0.0/16
hostnameOverride: $NAME
oomScoreAdj: 0
conntrack: {maxPerCore: 0, min: 0, tcpEstablishedTimeout: 0s, tcpCloseWaitTimeout: 0s}
Y
export KUBECONFIG=$R/super-admin.conf
until kubectl get --raw /readyz >/dev/null 2>&1; do sleep 0.3; done
(kubeadm init phase kubeconfig kubelet --kubeconfig-dir $N --cert-dir $R/pki --node-name $NAME --apiserver-advertise-address 10.90.0.1 \
  --kubernetes-version v1.34.3) >$R/log/$NAME-kubeadm 2>&1
wait $images
log kubelet kubelet --config $N/kubelet.yaml --kubeconfig $N/kubelet.conf --root-dir $N/kubelet --node-ip $IP --hostname-override $NAME
log proxy kube-proxy --config $N/proxy.yaml
until kubectl wait --for=condition=Ready node/$NAME --timeout=60s >/dev/null 2>&1; do sleep 0.5; done
