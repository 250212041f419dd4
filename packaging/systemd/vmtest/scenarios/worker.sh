# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
#
# The worker's unit: kills, upgrades, limits and stops. The coordinator is root's, and has no store.

unit=/etc/systemd/system/volley-worker.service
data=/var/lib/volley-worker

# before_worker starts a coordinator for each scenario of this file.
before_worker() {
	mkdir -p /etc/volley
	volley coordinator init --data /root/coordinator --name c1 --advertise 127.0.0.1:7480 >/dev/null || fail init
	systemd-run --quiet --unit coordinator -p Type=notify /opt/test/volley coordinator --data /root/coordinator --gossip off || fail coordinator
	exec {gate}>gate
}

after_worker() {
	systemctl stop volley-worker user@1000 2>/dev/null
	pkill -KILL -f '^/usr/local/bin/volley supervisor'
	systemctl stop coordinator
	systemctl reset-failed
	rm -rf /var/lib/volley-worker /root/coordinator /root/.config/volley "$unit" "$unit.d" /run/systemd/system.control /etc/volley /etc/systemd/user/volley-worker.service
	systemctl daemon-reload
}

ctl() { systemctl "$@"; } # for the manager of the worker
main_pid() { ctl show --value -p MainPID volley-worker; }
supervisor_pid() { cat "$data/supervisor/pid"; }
scope_dir() { dirname "$(cgroup_of "$(supervisor_pid)")"; }
attachments() { grep -c 'agent attached' "$data/supervisor/log"; }
attached_after() { [ "$(attachments)" -gt "$1" ] && ctl is-active --quiet volley-worker; }
in_scope() { [[ $(cgroup_of "$(supervisor_pid)" 2>/dev/null) == */volley-tasks-*.scope/* ]] 2>/dev/null; }

# worker_flags prints the flags of a new worker.
worker_flags() {
	echo "--join 127.0.0.1:7480 --token $(/opt/test/volley token create --role worker -o name) --name $scenario" \
		'--notices none --gossip off --http off --cpus 8 --memory 4GiB'
}

# start_worker DIR [SETTING...] installs the program and the unit of DIR, and starts a new worker.
start_worker() {
	install "$1/volley" /usr/local/bin/volley
	install -m 644 "$1/volley-worker.service" "$unit"
	shift
	mkdir -p "$unit.d"
	printf '%s\n' '[Service]' "$@" >"$unit.d/test.conf"
	echo "VOLLEY_ARGS=$(worker_flags)" >/etc/volley/worker.env
	systemctl daemon-reload
	systemctl start volley-worker || fail 'the worker does not start'
}

# submit NAME TASKS SCRIPT submits a job with limits. Each start of a task adds a line to NAME.starts.
submit() {
	install -m 666 /dev/null "$1.starts"
	cat >"$1.yaml" <<-JOB
		name: $scenario-$1
		array: $2
		concurrency: 2
		resources: {cpu: 0.5, memory: 64MiB}
		run: |
		  echo \$VOLLEY_INDEX \$\$ >>/srv/$1.starts; $3
	JOB
	/opt/test/volley submit "$1.yaml" -o name >/dev/null || fail "submit $1"
}

# hold NAME TASKS [SCRIPT] starts tasks that wait for open_gate, and then run the script.
hold() {
	flock "$gate"
	submit "$1" "$2" "flock -s /srv/gate true; ${3:-}"
	await "start of $1" has_lines "$1.starts" "$2"
}
open_gate() { flock -u "$gate"; }
task_pid() { awk 'END {print $2}' "$1.starts"; }
hog='dd if=/dev/zero of=/dev/null bs=100M count=1'

# ran_once NAME TASKS checks that all tasks succeed, and that each has started once.
ran_once() {
	timeout 300 /opt/test/volley wait "$scenario-$1" >/dev/null 2>&1 || fail "job $1: $(/opt/test/volley results "$scenario-$1")"
	same "starts of $1" "$(cut -d' ' -f1 "$1.starts" | sort -n | xargs)" "$(seq 0 $(($2 - 1)) | xargs)"
	ok "$2 of $2 tasks of job $1 succeeded, each started once"
}

# out_of_memory NAME CAUSE checks that the task is killed for memory: for its own limit, or by the node.
out_of_memory() {
	timeout 90 /opt/test/volley wait "$scenario-$1" >/dev/null 2>&1
	local result cause=limit
	result=$(/opt/test/volley results "$scenario-$1" -o csv)
	[[ $result == *'out of memory'* || $result == *OutOfMemoryError* ]] || fail "job $1: $result"
	[[ $result != *'the node had none left'* ]] || cause=node
	same "cause in $result" "$cause" "$2"
	ok "the task of job $1 was killed for memory; cause: $2"
}

# crash HOW ends the worker's process, and waits until the next has taken over.
crash() {
	local pid before supervisor
	pid=$(main_pid) before=$(attachments) supervisor=$(supervisor_pid)
	case $1 in
	oom) oom_kill "$pid" ;;
	upgrade) install /opt/test/volley /usr/local/bin/volley && ctl reload volley-worker ;;
	upgrade+KILL) install /opt/test/volley /usr/local/bin/volley && kill -KILL "$pid" ;;
	*) kill "-$1" "$pid" ;;
	esac || fail "$1"
	await "worker after $1" attached_after "$before"
	same supervisor "$(supervisor_pid)" "$supervisor"
	ok "$1: worker $pid -> $(main_pid), supervisor $supervisor stays"
}

leftovers() {
	pgrep -af 'volley (worker|supervisor)|/srv/gate'
	find /sys/fs/cgroup -type d -name 'volley-*'
	ctl list-units --all --plain --no-legend 'volley-tasks-*'
}
nothing_left() { [ -z "$(leftovers)" ]; }

stop_worker() {
	ctl stop volley-worker || fail stop
	await 'end of all processes, cgroups and scopes' nothing_left
	ok 'stop leaves no process, cgroup or scope'
}

# survives_kill is the short form of scenario_kills.
survives_kill() {
	hold long 2
	hold hog 1 "$hog"
	crash KILL
	crash upgrade
	crash KILL
	ok "tasks are in $(scope_dir)"
	open_gate
	out_of_memory hog limit
	ran_once long 2
	stop_worker
}

scenario_kills() {
	# Stands for NVIDIA's program: it loads a module, which the unit forbids to the worker.
	printf '#!/bin/sh\nexec /sbin/modprobe dummy\n' | install /dev/stdin /usr/bin/nvidia-modprobe
	start_worker /opt/test
	rm /usr/bin/nvidia-modprobe
	[ -d /sys/module/dummy ] || fail 'ExecStartPre has loaded no module'
	ok 'ExecStartPre may load a kernel module'
	hold long 2
	hold hog 1 "$hog"
	submit short 40 'sleep 2'
	for how in KILL ABRT oom upgrade KILL QUIT upgrade+KILL oom KILL KILL KILL; do crash $how; done
	same restarts "$(ctl show --value -p NRestarts volley-worker)" 10
	ok "10 restarts, none failed; tasks are in $(scope_dir)"
	local pid
	pid=$(main_pid)
	submit victim 1 'exec sleep 1000'
	await 'start of victim' has_lines victim.starts 1
	oom_kill "$(task_pid victim)"
	out_of_memory victim node
	open_gate
	out_of_memory hog limit
	ran_once long 2
	ran_once short 40
	same 'worker after the OOM kills of tasks' "$(main_pid)" "$pid"

	hold again 1 && pid=$(task_pid again)
	ctl restart volley-worker || fail restart
	is_gone "/proc/$pid" || fail 'a task has survived the restart'
	await 'second start' has_lines again.starts 2
	ok 'restart stops a task, which runs again'
	stop_worker
}

scenario_limits() {
	start_worker /opt/test Slice=batch.slice MemoryMax=600M CPUQuota=90% TasksMax=500 AllowedCPUs=0 'IOReadBandwidthMax=/dev/nvme0n1 50M' \
		IPAddressDeny=192.0.2.0/24 SocketBindDeny=9999 DevicePolicy=closed 'DeviceAllow=/dev/ttyS0 rw'
	hold long 1
	# Its child has no mark in the environment by which a worker could find it.
	submit stray 1 'env -i setsid sleep 1234 & flock -s /srv/gate true'
	await 'stray process' pgrep -fx 'sleep 1234' >/dev/null
	local dir limits=(-p 'Slice,MemoryMax,CPUQuotaPerSecUSec,TasksMax,AllowedCPUs,IOReadBandwidthMax,IPAddressDeny,SocketBindDeny,DevicePolicy,DeviceAllow')
	dir=$(scope_dir)
	same 'limits of the scope' "$(ctl show "${limits[@]}" "${dir##*/}" | sort)" "$(ctl show "${limits[@]}" volley-worker | sort)"
	same memory.max "$(cat "$dir/memory.max")" $((600 << 20))
	ok "the scope has the limits of the unit: $(ctl show "${limits[@]}" "${dir##*/}" | xargs)"
	ctl set-property --runtime volley-worker MemoryMax=500M CPUQuota= IPAddressDeny= IPAddressDeny=198.51.100.0/24
	crash upgrade
	await 'new limit' has_value "$dir/memory.max" $((500 << 20))
	same 'limits of the scope' "$(ctl show "${limits[@]}" "${dir##*/}" | sort)" "$(ctl show "${limits[@]}" volley-worker | sort)"
	ok 'a reload passes changed limits on'
	ctl daemon-reload
	same 'memory.max of a task' "$(cat "$(cgroup_of "$(task_pid long)")/memory.max")" $((64 << 20))
	kill -KILL "$(main_pid)" "$(supervisor_pid)"
	await 'second start' has_lines long.starts 2
	await 'end of the old scope' is_gone "$dir"
	ok 'worker and supervisor killed: the old scope is emptied, tasks run again'
	stop_worker
}

# The manager of the machine makes no scope for a service that is not root's.
scenario_account() {
	start_worker /opt/test User=ann
	survives_kill
}

scenario_user() {
	install /opt/test/volley /usr/local/bin/volley
	data=/home/ann/worker
	mkdir -p /etc/systemd/user
	sed -e "s|/var/lib/volley-worker|$data|" -e '/^\(Protect\|State\|LimitNOFILE\)/d' /opt/test/volley-worker.service >/etc/systemd/user/volley-worker.service
	echo "VOLLEY_ARGS=$(worker_flags)" >/etc/volley/worker.env
	systemctl start user@1000
	ctl() { setpriv --reuid ann --regid ann --clear-groups env XDG_RUNTIME_DIR=/run/user/1000 systemctl --user "$@"; }
	ctl start volley-worker || fail 'the worker does not start'
	await 'scope' in_scope
	survives_kill
}

# As in a container: a cgroup of its own, and no systemd to be seen.
scenario_alone() {
	install /opt/test/volley /usr/local/bin/volley
	# shellcheck disable=SC2046,SC2016 # flags; a variable of systemd
	systemd-run --quiet --unit volley-worker -p Delegate=yes -p TemporaryFileSystem=/run/systemd -p 'ExecReload=/bin/kill -HUP $MAINPID' \
		volley worker --data "$data" $(worker_flags)
	hold hog 1 "$hog"
	crash upgrade
	ok "tasks are in $(scope_dir)"
	open_gate
	out_of_memory hog limit
	stop_worker
}

scenario_runner() {
	local out
	out=$(systemd-run --quiet --wait --pipe -p Delegate=yes /opt/test/runner.test -test.v -test.run '^TestHiddenNodes' 2>&1) || fail "$out"
	[[ $out == *'enforced by cgroup2'* && $out == *'programs at cgroups: <nil>'* ]] || fail "$out"
	ok 'the device filter of cgroup v2 hides device nodes'
}

# For the record: what the scope is for.
scenario_release() {
	[ -d /opt/test/release ] || skip 'no release'
	start_worker /opt/test/release
	hold long 1
	kill -KILL "$(main_pid)"
	await 'failure of the release' ctl is-failed --quiet volley-worker
	ok "the release does not come back: $(journalctl -o cat -u volley-worker | grep -m 1 219/CGROUP)"
}

scenario_upgrade() {
	[ -d /opt/test/release ] || skip 'no release'
	start_worker /opt/test/release
	hold old 2
	crash upgrade
	open_gate
	ran_once old 2
	await 'supervisor of the new program' in_scope
	ok 'the new program has taken over from the release, and keeps its unit'
	survives_kill
}

# It leaves its task running, and ../run looks for the task's last words.
scenario_shutdown() {
	start_worker /opt/test
	chmod 666 /dev/ttyS0
	submit last 1 "trap 'sleep 2; echo ok \ \ a task has its grace at the shutdown >/dev/ttyS0; exit' TERM; echo >>/srv/last.starts; sleep 1000 & wait"
	await 'start of the last task' has_lines last.starts 2
}
