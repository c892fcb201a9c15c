#!/usr/bin/env bash
# Runs a Kubernetes cluster of one node whose pods really run, until standard input ends: node.sh EMPTY_FOLDER
# It prints "ready" once `FOLDER/run COMMAND...` works. Needs root, cgroup v1, KUBE_BIN, and what image.sh needs.
#
# The node has its own network, mount, pid, uts, ipc and cgroup namespaces. Its network has no link to the outside,
# and it changes no interface, route, firewall rule or sysctl of the host. When its process 1, boot.sh, ends, the
# kernel ends all its other processes and drops its mounts and its network. Only the cgroups are left to remove.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
folder=$(readlink -f "${1:?usage: $0 EMPTY_FOLDER}")
cache=${XDG_CACHE_HOME:-$HOME/.cache}/quotaapi
packages=(containerd runc containernetworking-plugins busybox-static
    nftables libnftables1 libnftnl11 libxtables12 libjansson4 libedit2)
# Debian's Prometheus can't discover pods.
conda_packages=(coredns prometheus=2.34.0)
tools=$cache/node-tools-$(cksum <<<"${packages[*]} ${conda_packages[*]}" | cut -d' ' -f1)
export CONTROLLERS="cpu cpuacct cpuset memory devices freezer blkio pids"

# The packages are unpacked, because installing them would start containerd on the host.
fetch_tools() (
    mkdir -p "$tools" && cd "$tools"
    apt-get download -qq -o APT::Sandbox::User=root "${packages[@]}"
    for file in ./*.deb; do dpkg --extract "$file" . && rm "$file"; done
    micromamba create --quiet --yes --prefix "$tools/conda" --channel conda-forge "${conda_packages[@]}"
    touch complete
)

# Each is below the caller's cgroup, whose limits still apply.
create_cgroups() {
    local controller parent
    for controller in $CONTROLLERS; do
        parent=/sys/fs/cgroup/$controller$(sed -n "s/^[0-9]*:$controller://p" /proc/self/cgroup)
        cgroups+=("$parent/quotaapi-node")
        mkdir -p "${cgroups[-1]}"
        case $controller in
        # By default the whole node would get as much CPU as one process beside it.
        cpu) echo 4096 >"${cgroups[-1]}/cpu.shares" ;;
        cpuset) cp "$parent"/cpuset.{cpus,mems} "${cgroups[-1]}" ;;
        esac
    done
}

clean_up() {
    rm -f "$folder/run"
    find "${cgroups[@]}" -depth -type d -exec rmdir {} +
}

mkdir -p "$cache" "$folder"/{lib/images,log}
exec 8>"$cache/node.lock"
flock --nonblock 8 || { echo "$0: another node is running" >&2; exit 1; }
[[ -e $tools/complete ]] || fetch_tools >&2 </dev/null
"$here/image.sh" save "$folder/lib/images" "$tools/bin/busybox" </dev/null
# The downloads are done, and the node couldn't reach a proxy.
unset http_proxy https_proxy all_proxy HTTP_PROXY HTTPS_PROXY ALL_PROXY
ln -s "$tools" "$folder/lib/tools"
cp -r "$here/config" "$folder/lib"
case ${NODE_IP_FAMILY:=IPv4} in
IPv4) export NODE_IP=10.250.0.1 POD_RANGE=10.244.0.0/22 SERVICE_RANGE=10.96.0.0/16 ;;
IPv6) export NODE_IP=fd00:250::1 POD_RANGE=fd00:244::/64 SERVICE_RANGE=fd00:96::/112 ;;
*) echo "$0: NODE_IP_FAMILY must be IPv4 or IPv6" >&2; exit 2 ;;
esac
sed -i "s|NODE_IP|$NODE_IP|; s|POD_RANGE|$POD_RANGE|; s|SERVICE_RANGE|$SERVICE_RANGE|" "$folder"/lib/config/*
export PATH=${KUBE_BIN:?}:$PATH

cgroups=()
trap clean_up EXIT
create_cgroups
(
    pid=$BASHPID
    for cgroup in "${cgroups[@]}"; do echo "$pid" >"$cgroup/cgroup.procs"; done
    cat >"$folder/run" <<END
#!/bin/sh
# Runs a command on the node, as the cluster's administrator.
unset http_proxy https_proxy all_proxy HTTP_PROXY HTTPS_PROXY ALL_PROXY
export PATH="$PATH:$tools/usr/bin" KUBECONFIG=/var/lib/super-admin.conf KUBECACHEDIR=/var/lib/kubectl CONTROLLERS="$CONTROLLERS"
exec nsenter --net=/proc/$pid/ns/net --mount=/proc/$pid/ns/mnt --pid=/proc/$pid/ns/pid_for_children --wdns="\$PWD" "\$@"
END
    chmod +x "$folder/run"
    exec unshare --net --mount --propagation private --uts --ipc --cgroup --pid --fork --kill-child --mount-proc \
        "$here/boot.sh" "$folder"
)
