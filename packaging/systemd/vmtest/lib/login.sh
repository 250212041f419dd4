# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
#
# Ordinary logins. The homes of ann and bob are on the local disk; those of nina and noah need nfs_homes.

# login USER COMMAND runs a line of bash in a new session of PAM and logind, in the user's home.
login() { runuser --login "$1" --command "$2" </dev/null; }

# exits STATUS USER COMMAND is login with a check of the status. It leaves all that was printed in $out.
exits() {
	local status=0
	out=$(login "$2" "$3" 2>&1) || status=$?
	[ "$status" = "$1" ] || fail "$3: status $status, want $1: $out"
}

# put USER FILE writes its input to a file below the user's home.
put() {
	# shellcheck disable=SC2016 # for the inner shell
	setpriv --reuid "$1" --regid "$1" --clear-groups sh -c 'mkdir -p "${1%/*}" && cat >"$1"' sh "$(home_of "$1")/$2" || fail "put $2"
}
home_of() { getent passwd "$1" | cut -d: -f6; }

# without_user_systemd USER gives later logins a session, but no systemd of the user, as on many clusters.
without_user_systemd() {
	local manager
	manager=user@$(id -u "$1").service
	systemctl stop "$manager" 2>/dev/null
	systemctl mask --quiet --runtime "$manager"
}

# allow_ssh USER lets the user log in to this machine with ssh, under any name of it.
allow_ssh() {
	systemctl start ssh || fail 'sshd does not start'
	printf '%s\n' 'HostName 127.0.0.1' 'StrictHostKeyChecking accept-new' 'KexAlgorithms curve25519-sha256' 'LogLevel error' | put "$1" .ssh/config
	exits 0 "$1" 'ssh-keygen -q -t ed25519 -N "" -f .ssh/id_ed25519 && cp .ssh/id_ed25519.pub .ssh/authorized_keys'
}

# end_logins ends all that users have left running, and empties their homes.
end_logins() {
	local user uid
	for user in ann:1000 bob:1001 nina:1002 noah:1003; do
		uid=${user#*:} user=${user%:*}
		[ ! -e "/var/lib/systemd/linger/$user" ] || loginctl disable-linger "$user"
		if [ -d "/sys/fs/cgroup/user.slice/user-$uid.slice" ]; then
			echo 1 >"/sys/fs/cgroup/user.slice/user-$uid.slice/cgroup.kill"
			systemctl stop "user-$uid.slice"
		fi
		[ ! -L "/run/systemd/system/user@$uid.service" ] || systemctl unmask --quiet --runtime "user@$uid.service"
		[ ! -d "/home/$user" ] || find "/home/$user" -mindepth 1 -delete
		[ ! -d "/nfs/home/$user" ] || setpriv --reuid "$uid" --regid "$uid" --clear-groups env -C / find "/nfs/home/$user" -mindepth 1 -delete
	done
	systemctl reset-failed
}
