#!/usr/bin/env bash
# Process 1 of the node. node.sh starts it in new namespaces, and it ends with its standard input: boot.sh FOLDER
set -euo pipefail
# Outside those namespaces it would change the host.
[[ $$ -eq 1 && $(ip -oneline link | wc -l) -eq 1 ]] || { echo "$0: run node.sh instead" >&2; exit 1; }
folder=$1
address=$NODE_IP
tools=/var/lib/tools
export PATH=$tools/usr/bin:$tools/usr/sbin:$tools/conda/bin:$PATH
export KUBECONFIG=/var/lib/super-admin.conf KUBECACHEDIR=/var/lib/kubectl

mount_file_systems() {
    mount -t tmpfs tmpfs /run
    mount --bind "$folder/lib" /var/lib
    mount --bind "$folder/log" /var/log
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

create_network() {
    hostname node
    ip link set lo up
    # A bridge without ports. The route leads nowhere, but a Service's address needs one before it is translated.
    ip link add nowhere up type bridge
    if [[ $address == *:* ]]; then
        # Without this, a new address can't be used for its first second or two.
        echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad
        ip address add "$address/64" dev nowhere nodad
        ip -6 route add default dev nowhere
        echo 1 >/proc/sys/net/ipv6/conf/all/forwarding
        echo 1 >/proc/sys/net/bridge/bridge-nf-call-ip6tables
    else
        ip address add "$address/24" dev nowhere
        ip route add default dev nowhere
        echo 1 >/proc/sys/net/ipv4/ip_forward
        echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables
    fi
}

start() { "$@" >"/var/log/$1" 2>&1 </dev/null & }

retry() {
    local deadline=$((SECONDS + 300))
    until "$@" >>/var/log/boot 2>&1 </dev/null; do
        ((SECONDS < deadline)) || { echo "$0: '$*' still fails; see $folder/log" >&2; exit 1; }
        sleep 1
    done
}

start_control_plane() {
    kubeadm init phase certs all --config /var/lib/config/kubeadm.yaml >>/var/log/boot
    kubeadm init phase kubeconfig all --config /var/lib/config/kubeadm.yaml --kubeconfig-dir /var/lib >>/var/log/boot
    cd /var/lib/pki
    start etcd --data-dir=/var/lib/etcd --logger=zap --log-level=error
    start kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address="$address" \
        --service-cluster-ip-range="$SERVICE_RANGE" --authorization-mode=Node,RBAC --client-ca-file=ca.crt \
        --tls-cert-file=apiserver.crt --tls-private-key-file=apiserver.key --kubelet-preferred-address-types=InternalIP \
        --kubelet-client-certificate=apiserver-kubelet-client.crt --kubelet-client-key=apiserver-kubelet-client.key \
        --service-account-issuer=https://kubernetes.default.svc.cluster.local \
        --service-account-key-file=sa.pub --service-account-signing-key-file=sa.key \
        --proxy-client-cert-file=front-proxy-client.crt --proxy-client-key-file=front-proxy-client.key \
        --requestheader-client-ca-file=front-proxy-ca.crt --requestheader-allowed-names=front-proxy-client \
        --requestheader-username-headers=X-Remote-User --requestheader-group-headers=X-Remote-Group \
        --requestheader-extra-headers-prefix=X-Remote-Extra-
    retry kubectl get --raw /readyz
    # For `kubectl logs` and `kubectl exec`.
    retry kubectl create clusterrolebinding kubelet-api --clusterrole=system:kubelet-api-admin --user=kube-apiserver-kubelet-client
    start kube-controller-manager --kubeconfig=/var/lib/controller-manager.conf --leader-elect=false --secure-port=0 \
        --use-service-account-credentials --service-account-private-key-file=sa.key --root-ca-file=ca.crt \
        --flex-volume-plugin-dir=/var/lib/kubelet/volume-plugins
    start kube-scheduler --kubeconfig=/var/lib/scheduler.conf --leader-elect=false --secure-port=0
    start coredns -conf /var/lib/config/Corefile
}

start_node() {
    start containerd --config /var/lib/config/containerd.toml
    local archive
    for archive in /var/lib/images/*; do
        retry ctr --namespace k8s.io images import "$archive"
        rm "$archive"
    done
    # The zeros keep it from setting sysctls of the host. The libraries are for nft.
    LD_LIBRARY_PATH=$tools/usr/lib/$(uname -m)-linux-gnu start kube-proxy --kubeconfig="$KUBECONFIG" \
        --proxy-mode=nftables --bind-address="$address" --cluster-cidr="$POD_RANGE" --oom-score-adj=0 --conntrack-max-per-core=0 \
        --conntrack-tcp-timeout-established=0 --conntrack-tcp-timeout-close-wait=0
    start kubelet --kubeconfig=/var/lib/kubelet.conf --config=/var/lib/config/kubelet.yaml --node-ip="$address"
    retry kubectl wait --for=condition=Ready node/node --timeout=10s
}

mount_file_systems
create_network
start_control_plane
start_node
echo ready
while read -r _; do :; done
