#!/usr/bin/env bash
# cluster.sh DIR: runs a single-node Kubernetes with Tandem's images until its standard input ends.
#
# The cluster has its own network, mount and PID namespaces and no route out; the machine gets no bridge, firewall rule
# or changed sysctl. DIR has the logs, the kubeconfig, and the id of a process inside:
#
#   nsenter -t "$(cat DIR/pid)" -n kubectl --kubeconfig DIR/kubeconfig get pods
#
# If OLD_TREE names another checkout that is built, its images get the tag old.
#
# It needs root, `make build`, Debian's docker.io and iproute2, and on PATH what `make kubernetes` installs.
set -euo pipefail

node_ip=10.244.0.1
pod_range=10.244.0.0/24
service_range=10.96.0.0/24
volumes=40

# await WHAT COMMAND...: repeats the command until it succeeds.
await() {
  local what=$1 end=$((SECONDS + 180))
  shift
  until "$@" >await.log 2>&1; do
    ((SECONDS < end)) || { echo "$what did not start: $(cat await.log); see the logs in $dir" >&2 && exit 1; }
    sleep 0.5
  done
}

daemon() { "$@" >"$1.log" 2>&1 </dev/null & }

isolate() {
  local path setting
  for path in /run /var/log /var/lib /usr/libexec /opt /etc/docker; do
    if [[ -d $path ]]; then mount -t tmpfs tmpfs "$path"; fi
  done
  # These hold for the whole machine. The kubelet insists on its values, so it gets plain files that have them.
  for path in /proc/sys/{kernel,vm,fs}; do mount --bind -o ro "$path" "$path"; done
  for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    path=$(mktemp /run/sysctl.XXXXXX)
    echo "${setting#*=}" >"$path"
    mount --bind "$path" "/proc/sys/${setting%=*}"
  done
  mount --make-rshared /
  ip link set lo up
  ip link add cni0 type bridge
  ip link set cni0 address 02:00:00:00:00:01 up # else the address changes as pods come and go
  ip address add "$node_ip/24" dev cni0
  ip route add "$service_range" dev cni0
}

start_runtime() {
  mkdir cni
  cat >cni/pods.conflist <<EOF
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{
  "type": "bridge", "bridge": "cni0", "isGateway": true, "hairpinMode": true,
  "ipam": {"type": "host-local", "subnet": "$pod_range", "routes": [{"dst": "0.0.0.0/0"}]}}]}
EOF
  cat >containerd.toml <<EOF
version = 2
root = "$dir/data/containerd"
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "localhost/pause:1"
  restrict_oom_score_adj = true
  disable_apparmor = true
[plugins."io.containerd.grpc.v1.cri".cni]
  bin_dir = "$(dirname "$(command -v cnitool)")/../lib/cni"
  conf_dir = "$dir/cni"
EOF
  daemon containerd --config containerd.toml
  await containerd ctr version
}

load_images() {
  export DOCKER_HOST=unix:///run/docker.sock DOCKER_CONFIG=$dir/data/docker-client
  unset DOCKER_BUILDKIT DOCKER_CONTEXT
  daemon dockerd --containerd /run/containerd/containerd.sock --data-root "$dir/data/docker" \
    --bridge none --iptables=false
  local engine=$! images image
  await dockerd docker info
  if [[ -n ${OLD_TREE-} ]]; then
    images=(broker storage configsync proxy)
    make -C "$OLD_TREE" -o build images SERVICES="${images[*]}"
    for image in "${images[@]}"; do docker tag "tandem/$image" "tandem/$image:old"; done
  fi
  make -C "$checkout" -o build images
  tar -C data -c pause | docker import -c 'ENTRYPOINT ["/pause"]' - localhost/pause:1
  mapfile -t images < <(docker images --filter dangling=false --format '{{.Repository}}:{{.Tag}}')
  docker save "${images[@]}" | ctr -n k8s.io images import -
  kill "$engine"
}

start_control_plane() {
  local token
  token=$(openssl rand -hex 16)
  echo "$token,admin,admin,system:masters" >tokens.csv
  openssl genrsa -out accounts.key 2048
  daemon etcd --data-dir /var/lib/etcd
  daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $node_ip --cert-dir certs \
    --token-auth-file tokens.csv --service-cluster-ip-range $service_range --service-account-issuer https://kubernetes \
    --service-account-key-file accounts.key --service-account-signing-key-file accounts.key \
    --kubelet-preferred-address-types InternalIP
  cat >kubeconfig <<EOF
apiVersion: v1
kind: Config
clusters: [{name: own, cluster: {server: "https://$node_ip:6443", certificate-authority: $dir/certs/apiserver.crt}}]
users: [{name: own, user: {token: "$token"}}]
contexts: [{name: own, context: {cluster: own, user: own}}]
current-context: own
EOF
  await kube-apiserver kubectl get --raw /readyz
  daemon kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 \
    --service-account-private-key-file accounts.key --root-ca-file certs/apiserver.crt
  daemon kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
}

start_node() {
  cat >kubelet.yaml <<EOF
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupsPerQOS: false
enforceNodeAllocatable: []
failSwapOn: false
oomScoreAdj: 0
featureGates: {KubeletInUserNamespace: true}
imageGCHighThresholdPercent: 100
evictionHard: {nodefs.available: 1%}
podLogsDir: $dir/pods
resolvConf: ""
clusterDNS: [$node_ip]
clusterDomain: cluster.local
EOF
  cat >Corefile <<EOF
.:53 {
  bind $node_ip
  kubernetes cluster.local {
    kubeconfig $dir/kubeconfig own
  }
}
EOF
  daemon kubelet --kubeconfig kubeconfig --config kubelet.yaml --hostname-override node --node-ip $node_ip \
    --root-dir "$dir/data/kubelet"
  daemon kube-proxy --kubeconfig kubeconfig --hostname-override node --conntrack-max-per-core 0 --oom-score-adj 0
  daemon coredns -conf Corefile
  await kubelet kubectl wait --for condition=Ready node/node --timeout 5s
}

# Local volumes belong to root, as a new disk does, until the kubelet applies a pod's fsGroup.
print_volumes() {
  cat <<EOF
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
EOF
  for i in $(seq $volumes); do
    mkdir -p "data/volumes/$i"
    cat <<EOF
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: local-$i}
spec:
  storageClassName: local
  capacity: {storage: 100Gi}
  accessModes: [ReadWriteOnce]
  local: {path: $dir/data/volumes/$i}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}
EOF
  done
}

# inside is the first process of the PID namespace: when it ends, the kernel ends all others.
inside() {
  export KUBECONFIG=$dir/kubeconfig KUBECACHEDIR=$dir/data/kubectl
  cd "$dir"
  isolate
  start_runtime
  start_control_plane
  load_images
  start_node
  print_volumes | kubectl create -f - >/dev/null
  echo "the cluster is ready"
  cat >/dev/null
}

container_cgroups() { find /sys/fs/cgroup -maxdepth 3 -type d -path '*/k8s.io*' | sort; }

# clean_up removes what outlasts the namespaces, but for the logs. A cgroup that is in use cannot be removed.
clean_up() {
  comm -13 <(echo "$cgroups_before") <(container_cgroups) | sort -r | xargs -r rmdir || true
  rm -rf --one-file-system "$dir/data"
}

dir=$(realpath -m "${1:?usage: cluster.sh DIR}")
checkout=$(realpath "$(dirname "$0")/../../..")
if [[ ${2-} == inside && $$ == 1 ]]; then
  inside
  exit
fi
for program in containerd ctr runc dockerd docker iptables ip openssl etcd kubelet coredns cnitool; do
  command -v $program >/dev/null || { echo "$program is missing: see the head of $0" >&2 && exit 1; }
done
unshare --net --mount --pid --fork true || { echo "a cluster of its own needs root" >&2 && exit 1; }
mkdir -m 700 "$dir" "$dir/data"
cgroups_before=$(container_cgroups)
trap clean_up EXIT
CGO_ENABLED=0 go build -C "$checkout" -o "$dir/data/pause" ./deploy/e2e/kubernetes/pause
(
  echo $BASHPID >"$dir/pid"
  exec unshare --net --mount --pid --fork --mount-proc --kill-child "$0" "$dir" inside
)
