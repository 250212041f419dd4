#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
# Stands in for the commands of OpenPBS, by links of their names. Jobs are directories beside the links.
cd "${0%/*}" || exit
shopt -s nullglob
fail() { echo "${0##*/}: $2" >&2; exit "$1"; }
case ${0##*/} in
qsub)
	state=R
	while getopts hVN:r:S:j:o:l:q:A: option; do
		case $option in
		h) state=H ;;
		N) name=$OPTARG ;;
		l) [[ $OPTARG =~ select=([0-9]+) ]] && export CHUNKS=${BASH_REMATCH[1]} ;;
		q) [ "$OPTARG" != full ] || fail 38 "would exceed queue full's per-user limit" ;;
		A) fail 159 'Unauthorized Request' ;;
		\?) exit 2 ;;
		esac
	done
	id=$$.server
	mkdir $id && cat >$id/script && echo "$name $state" >$id/job
	[ $state = H ] || { setsid bash -c "bash $id/script; rm -r $id" &>/dev/null & echo $! >$id.group; }
	echo $id
	;;
qselect)
	for id in *.server; do
		if read -r name _ <"$id/job" && [ "${4:-$name}" = "$name" ]; then echo "$id"; fi
	done
	;;
qstat)
	case $1 in
	-B) printf 'Server: server\n    default_queue = workq\n\n' ;;
	-Q) printf 'Queue: %s\n    queue_type = Execution\n    resources_max.walltime = 02:00:00\n\n' "$3" ;;
	-f)
		for id in "${@:2}"; do
			read -r name state <"$id/job" || { gone=$id; continue; }
			printf 'Job Id: %s\n    Job_Name = %s\n    job_state = %s\n' "$id" "$name" "$state"
			printf '    comment = Not Running: Insufficient am\n\tount of resource: ncpus\n    estimated.start_time = Tue Jan  1 10:00:00 2036\n\n'
		done
		[ -z "$gone" ] || fail 153 "Unknown Job Id $gone"
		;;
	esac
	;;
qdel)
	rm -r "$1" || fail 153 "Unknown Job Id $1"
	[ ! -e "$1.group" ] || kill -- "-$(<"$1.group")" || true
	;;
pbsnodes) printf '%s\n     state = free\n     resources_available.mem = 16777216kb\n     resources_available.ncpus = 8\n\n' n1 n2 ;;
pbsdsh)
	for _ in $(seq "$CHUNKS"); do "${@:2}" & done
	wait
	;;
esac
