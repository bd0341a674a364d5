# The cluster's name and paths. Sourced by `up`, `down`, `enter`, `load`, `run` and `kind/run`.
# shellcheck shell=bash disable=SC2034

# Clusters with different names can run at once. They share no address, process or file.
NAME=${ORION_CLUSTER:-orion-e2e}
# A name that ends in a dash and a number could collide with a node of another cluster.
[[ $NAME =~ ^[a-z][-a-z0-9]{0,20}$ && ! $NAME =~ -[0-9]+$ ]] || { echo "ORION_CLUSTER: $NAME is no name for a cluster" >&2; exit 1; }
# Paths of sockets must stay short.
RUN=/var/tmp/$NAME
NODES=${ORION_NODES:-3}

# Network namespaces: the control plane's, with the bridge, and one for each node.
HOST=10.100.0.1
API=https://$HOST:6443
SERVICES=10.96.0.0/16
PODS=10.244.0.0/16
node_ip() { echo "10.100.0.$((10 + $1))"; }
in_control() { nsenter --net="/run/netns/$NAME" "$@"; }
in_node() { local node=$1; shift; nsenter --net="/run/netns/$NAME-$node" "$@"; }

# Cgroups: `daemons`, and the pods below `nodeN`. v2 has one hierarchy, and v1 has one for each controller.
CGROUPS=/sys/fs/cgroup
if [[ -e $CGROUPS/cgroup.controllers ]]; then
  cgroup_trees() { echo "$CGROUPS"; }
  PIDS=$CGROUPS/$NAME
else
  cgroup_trees() { for tree in "$CGROUPS"/*/; do [[ ! -e $tree/cgroup.procs ]] || echo "${tree%/}"; done; }
  PIDS=$CGROUPS/pids/$NAME
fi
# Prints the process ids of the cluster, if it is running.
pids() { [[ ! -d $PIDS ]] || find "$PIDS" -name cgroup.procs -exec cat {} + 2>/dev/null; }

# In microseconds. The decimal separator depends on the locale, so all non-digits are removed.
BEGAN=${EPOCHREALTIME//[!0-9]/}
say() {
  local tenths=$(((${EPOCHREALTIME//[!0-9]/} - BEGAN) / 100000))
  printf '%4d.%d s  %s\n' $((tenths / 10)) $((tenths % 10)) "$*" >&2
}
