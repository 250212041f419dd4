# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
#
# What scenarios check and wait with.

ok() { printf 'ok   %4ss  %s\n' "$SECONDS" "$*"; }

# skip ends the scenario without a failure.
skip() {
	echo "skip $*"
	exit 0
}

# fail ends the scenario.
fail() {
	echo "FAIL $*"
	journalctl --no-pager -o short-monotonic --since "@$scenario_start" | grep -v 'target\|socket\|runtime.dir' | tail -n 50
	tail -v -n 20 /var/lib/volley-worker/supervisor/log /home/*/worker/supervisor/log {,/export}/home/*/project/.volley/background.log 2>/dev/null
	systemd-cgls --no-pager -l | grep -v → | cut -c -150
	exit 1
}

# await WHAT COMMAND... waits until the command succeeds.
await() {
	local what=$1 end=$((SECONDS + 90))
	shift
	until "$@"; do
		((SECONDS < end)) || fail "no $what"
		sleep 0.5
	done
}

same() { [ "$2" = "$3" ] || fail "$1: $2, want $3"; }
contains() { [[ $2 == *"$3"* ]] || fail "$1 lacks '$3': $2"; }
lacks() { [[ $2 != *"$3"* ]] || fail "$1 has '$3': $2"; }
has_lines() { [ "$(wc -l <"$1")" -ge "$2" ]; }
has_value() { [ "$(cat "$1")" = "$2" ]; }
is_gone() { [ ! -e "$1" ]; }
cgroup_of() { echo "/sys/fs/cgroup$(cut -d: -f3 "/proc/$1/cgroup")"; }

# oom_kill PID has the kernel's OOM killer choose that process.
oom_kill() {
	echo 1000 >"/proc/$1/oom_score_adj"
	echo f >/proc/sysrq-trigger
}
