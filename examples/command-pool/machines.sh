#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# A cloud whose machines are processes of this host. Put your cloud's commands into the three cases.
set -eu
machines=${XDG_CACHE_HOME:-$HOME/.cache}/$VOLLEY_POOL_TAG
mkdir -p "$machines"
cd "$machines"

# A machine has the id of its launch among its arguments.
is_running() { ps -ww -o args= -p "$2" | grep -qF "$1"; }

case $1 in
start)
	boot_script=$(cat) # it has the token: keep it out of command lines
	for _ in $(seq "$VOLLEY_MACHINES"); do
		printf '%s\n' "$boot_script" | sh -s "$VOLLEY_LAUNCH" >/dev/null 2>&1 &
		echo $! >>"$VOLLEY_LAUNCH"
	done
	;;
list)
	for launch in *; do
		for pid in $(cat "$launch" 2>/dev/null); do
			if is_running "$launch" "$pid"; then echo "$launch started"; else echo "$launch ended"; fi
		done
	done
	;;
end)
	for pid in $(cat "$VOLLEY_LAUNCH"); do
		if is_running "$VOLLEY_LAUNCH" "$pid"; then kill "$pid"; fi
	done
	rm -f "$VOLLEY_LAUNCH"
	;;
esac
