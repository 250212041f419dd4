# SPDX-License-Identifier: Apache-2.0
#
# Starts a coordinator. The first one creates the cluster, and leaves join tokens for the others in a Secret.
# Each has an admin's context, for `kubectl exec`.
set -eu -o pipefail
data=$HOME/coordinator
address=$POD.$DOMAIN:7480

retry() { until "$@"; do sleep 2; done; }
secret() { volley kubernetes-secret "$RELEASE-join" "$@"; }
has_token() { [ -n "$(secret "$POD.coordinator")" ]; }
join_cluster() { secret "$POD.coordinator" | volley coordinator join --data "$data" --name "$POD" --join "$ADDRESSES" --token -; }
log_in() { secret "$POD.admin" | volley login "$ADDRESSES" --token - --context default; }

# invite POD ROLE makes a token, which works once, unless the Secret has one.
invite() {
	token=$(secret "$1.$2") || return
	[ -n "$token" ] || volley token create --role "$2" --name "$1" --ttl 1d -o name | secret "$1.$2" --set
}

invite_all() {
	for i in $(seq 0 $((REPLICAS - 1))); do
		invite "$RELEASE-$i" coordinator && invite "$RELEASE-$i" admin || return
	done
}

# apply_pools follows the ConfigMap. $HOME/pools has what was applied.
apply_pools() {
	for script in /etc/volley/*.pool; do
		applied=$HOME/pools/${script##*/}
		if [ -e "$script" ] && ! cmp -s "$script" "$applied"; then
			cp "$script" /tmp/pool && sh /tmp/pool && cp /tmp/pool "$applied"
		fi
	done
	for applied in "$HOME"/pools/*.pool; do
		if [ -e "$applied" ] && [ ! -e "/etc/volley/${applied##*/}" ]; then
			volley pool rm "$(basename "$applied" .pool)"
			case $? in 0 | 4) rm "$applied" ;; esac
		fi
	done
}

maintain_cluster() {
	set +e
	volley context use default >/dev/null 2>&1 || retry log_in
	while :; do
		retry volley pool ls >/dev/null # any command renews the admin's certificate
		[ "$POD" != "$RELEASE-0" ] || apply_pools
		invite_all
		sleep 30
	done
}

mkdir -p "$HOME/pools"
chmod -R go= "$HOME" # for fsGroup, Kubernetes may have opened the keys to the group
if [ ! -d "$data/identity" ]; then
	# A first coordinator that has lost its volume must not create a second cluster.
	founded=$(retry secret "$RELEASE-1.coordinator")
	if [ "$POD" = "$RELEASE-0" ] && [ -z "$founded" ]; then
		echo used | secret "$POD.coordinator" --set
		echo used | secret "$POD.admin" --set
		volley coordinator init --data "$data" --name "$POD" --advertise "$address"
	else
		echo "joining with a token from the Secret $RELEASE-join"
		retry has_token
		retry join_cluster
	fi
fi
maintain_cluster &
exec volley coordinator --data "$data" --listen :7480 --advertise "$address" --gossip off "$@"
