# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
#
# An NFS server on the loopback address.

# nfs_homes exports /export with root_squash, and mounts it on /nfs, where nina and noah have their
# homes. /nfs2 is the same with caches of its own, as another machine would see it.
nfs_homes() {
	! mountpoint -q /nfs || return 0
	# A server that grants delegations would let one mount keep what the other has changed.
	sysctl -q fs.leases-enable=0
	mkdir -p /export/home /nfs /nfs2 /etc/nfs.conf.d
	install -d -m 700 -o nina -g nina /export/home/nina
	install -d -m 700 -o noah -g noah /export/home/noah
	echo '/export 127.0.0.1(rw,fsid=0,root_squash,no_subtree_check)' >/etc/exports
	printf '[nfsd]\nvers3=n\ngrace-time=10\nlease-time=90\n' >/etc/nfs.conf.d/test.conf
	systemctl start nfs-server || fail 'the NFS server does not start'
	local dir
	for dir in /nfs /nfs2; do
		mount -t nfs4 -o nosharecache 127.0.0.1:/ "$dir" || fail "mount $dir"
	done
}

# nfs_calls prints how many calls the server has answered.
nfs_calls() { awk '$1 == "rpc" {print $2}' /proc/net/rpc/nfsd; }
