# shellcheck shell=bash
# What the first node (boot.sh) and the workers (worker.sh) have in common.
tools=/var/lib/tools
export PATH=$tools/usr/bin:$tools/usr/sbin:$tools/conda/bin:$PATH
export KUBECONFIG=/var/lib/super-admin.conf KUBECACHEDIR=/var/lib/kubectl

start() { "$@" >>"/var/log/$1" 2>&1 </dev/null & }

retry() {
    local deadline=$((SECONDS + 300))
    until "$@" >>/var/log/boot 2>&1 </dev/null; do
        ((SECONDS < deadline)) || { echo "$0: '$*' still fails; see the node's logs" >&2; exit 1; }
        sleep 1
    done
}

mount_kernel_file_systems() {
    # These sysctls are the host's. kubelet insists on some values, so it is shown plain files that have them.
    mount --bind -o ro /proc/sys/kernel /proc/sys/kernel
    mount --bind -o ro /proc/sys/vm /proc/sys/vm
    local setting file controller
    for setting in vm/{overcommit_memory=1,panic_on_oom=0} \
        kernel/{panic=10,panic_on_oops=1,keys/root_maxkeys=1000000,keys/root_maxbytes=25000000}; do
        file=$(mktemp --tmpdir=/run)
        echo "${setting#*=}" >"$file"
        mount --bind "$file" "/proc/sys/${setting%=*}"
    done
    # Mounted anew, /sys shows only the node's interfaces and cgroups.
    umount --recursive /sys
    mount -t sysfs -o ro sysfs /sys
    mount -t tmpfs tmpfs /sys/fs/cgroup
    for controller in $CONTROLLERS; do mount --mkdir -t cgroup -o "$controller" cgroup "/sys/fs/cgroup/$controller"; done
    mount --make-rshared /
}

# start_node ADDRESS RANGE_OF_ALL_PODS
start_node() {
    local address=$1 all_pods=$2 archive
    start containerd --config /var/lib/config/containerd.toml
    retry ctr version
    for archive in /var/lib/images/*; do
        [[ -e $archive ]] || continue
        retry ctr --namespace k8s.io images import "$archive"
        rm "$archive"
    done
    # The zeros keep it from setting sysctls of the host. The libraries are for nft.
    LD_LIBRARY_PATH=$tools/usr/lib/$(uname -m)-linux-gnu start kube-proxy --kubeconfig="$KUBECONFIG" \
        --proxy-mode=nftables --bind-address="$address" --cluster-cidr="$all_pods" --oom-score-adj=0 --conntrack-max-per-core=0 \
        --conntrack-tcp-timeout-established=0 --conntrack-tcp-timeout-close-wait=0
    start kubelet --kubeconfig=/var/lib/kubelet.conf --config=/var/lib/config/kubelet.yaml --node-ip="$address"
}
