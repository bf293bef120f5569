#!/bin/bash
# fetch.sh: brings the programs of the cluster into $CLUSTER_DIR. Nothing is installed on the machine.
set -eu
cd "$CLUSTER_DIR"
if [ -e fetched ]; then exit; fi
export MAMBA_ROOT_PREFIX=$PWD/mamba CONDA_PKGS_DIRS=$PWD/mamba/pkgs
micromamba create -y -q -p "$PWD/programs" -c conda-forge kubernetes=1.34.3 kubernetes-helm=4.2.0 etcd=3.4.16 coredns=1.8.4 \
  cni-plugins=1.3.0 runc=1.4.1 >/dev/null
rm -r mamba  # what the programs need of it is linked
apt-get -qq download containerd  # Debian keeps one version of it
dpkg-deb -x containerd_*.deb containerd
touch fetched
