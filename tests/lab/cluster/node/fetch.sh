#!/bin/bash
# fetch.sh PYTHON_VERSION: downloads the programs of the cluster and of its images into $CLUSTER_DIR. Nothing is
# installed on the machine.
set -eu
cd "$CLUSTER_DIR"
export MAMBA_ROOT_PREFIX=$PWD/mamba CONDA_PKGS_DIRS=$PWD/mamba/pkgs
if [ ! -e fetched ]; then
  micromamba create -y -q -p "$PWD/programs" -c conda-forge kubernetes=1.34.3 kubernetes-helm=4.2.0 etcd=3.4.16 \
    coredns=1.8.4 cni-plugins=1.3.0 runc=1.4.1 >/dev/null
  apt-get -qq download containerd  # Debian keeps one version of it
  dpkg-deb -x containerd_*.deb containerd
  touch fetched
fi
if [ ! -e "fetched-$1" ]; then
  rm -rf contents
  micromamba create -y -q -p "$PWD/contents" -c conda-forge "python=$1" pip valkey-server=9.1.0 >/dev/null
  apt-get -qq download busybox-static patchelf
  for package in busybox-static_*.deb patchelf_*.deb; do dpkg-deb -x "$package" tools; done
  touch "fetched-$1"
fi
rm -rf mamba  # the programs have hard links to what they need of it
