# SPDX-License-Identifier: Apache-2.0
# What runs on a host, in any POSIX shell. With $with_sizes, items are measured.

export LC_ALL=C # for the ranges in patterns
hex2='[0-9a-f][0-9a-f]'
hex8=$hex2$hex2$hex2$hex2
base32x4='[a-z2-7][a-z2-7][a-z2-7][a-z2-7]'
random12=$base32x4$base32x4$base32x4
upper2='[A-Z2-7][A-Z2-7]'
upper8=$upper2$upper2$upper2$upper2
random26=$upper8$upper8$upper8$upper2
newline='
'
measured=$newline
user_cache=${XDG_CACHE_HOME:-$HOME/.cache}

is_ours() { [ ! -L "$1" ] && [ -O "$1" ]; }
is_number() { case $1 in '' | *[!0-9]*) return 1 ;; esac; }
finds_any() { [ -n "$(find "$@" | head -n 1)" ]; }

# finds_none PATH TEST... is false if a listing fails, since a folder that cannot be read may hold anything.
finds_none() { [ ! -e "$1" ] || [ -z "$({ find "$@" || echo failed; } | head -n 1)" ]; }

# has_only FOLDER PATTERN... is true if each entry of the folder has one of these names, or the folder is missing.
has_only() {
	folder=$1
	shift
	[ -e "$folder" ] || return 0
	[ -d "$folder" ] && [ -x "$folder" ] || return
	for pattern; do
		shift
		set -- "$@" ! -name "$pattern"
	done
	finds_none "$folder" -mindepth 1 -maxdepth 1 "$@"
}

# is_from_mkdirtemp PATH PREFIX is true for a private folder whose name is the prefix and a number.
is_from_mkdirtemp() { is_number "${1##*/"$2"}" && finds_any "$1" -prune -type d ! -perm -040; }

# report_item KIND PROJECT STATUS PATH. A path may be reported again for another project.
report_item() {
	is_ours "$4" || return 0
	case $4 in *"$newline"*) return ;; esac
	kibibytes=0
	case $measured in
	*"$newline$4$newline"*) ;;
	*) [ -z "$with_sizes" ] || { kibibytes=$(du -sk "$4" | cut -f 1) && measured=$measured$4$newline; } ;;
	esac
	answer item "$1" "$2" "$3" "$kibibytes" "$4"
}

# report_folder KIND PROJECT STATUS PATH PATTERN... The patterns are the names that Volley makes in the folder.
report_folder() {
	kind=$1 owner=$2 status=$3 item=$4
	shift 4
	[ "$status" = live ] || has_only "$item" "$@" || status=foreign
	report_item "$kind" "$owner" "$status" "$item"
}

# report_task_files KIND PATH KEPT_PATH PATTERN...
report_task_files() {
	is_ours "$2" || return 0
	owner=${3##*/volley-kept-} status=
	case $owner in *-*) owner=${owner%%-*} ;; *) owner= ;; esac
	for job in "$2"/work/[0-9]*; do finds_none "$job" -type f || status=left; done
	has_only "$2/work" '[0-9]*' '.*' || status=foreign
	read -r pid <"$2/pid" && print_arguments "$pid" | grep -q ' worker ' && status=live
	kind=$1 item=$2
	shift 3
	report_folder "$kind" "$owner" "$status" "$item" "$@"
}

survey_kept() {
	for path in "$1"/volley-kept-$random12 "$1"/volley-kept-$hex8$hex2$hex2-$random12; do
		# Without a project, as earlier releases made it, the name may be any word of twelve letters.
		case $path in */volley-kept-$random12) [ -f "$path/summary.json" ] || [ -f "$path/pending" ] || continue ;; esac
		report_task_files task-files "$path" "$path" work notes pending summary.json ".part-$random26"
	done
}

survey_temporary() {
	survey_kept "$1"
	for path in "$1"/volley-launched-$hex8-[0-9]* "$1"/volley-launched-$random26; do
		case $path in */volley-launched-$random26) ;; *) is_number "${path##*/volley-launched-$hex8-}" || continue ;; esac
		report_task_files worker "$path" "$(readlink "$path/kept")" '*'
	done
	for path in "$1"/volley-$hex8$hex2-*; do
		[ -S "$path" ] && report_item temporary '' '' "$path"
		[ -f "$path/pid" ] && report_folder temporary '' '' "$path" pid log worker.sh coordinator
	done
	for path in "$1"/volley-environment-[0-9]*; do # ours have only files whose names are long numbers
		is_from_mkdirtemp "$path" volley-environment- || continue
		finds_none "$path" -mindepth 1 ! \( -type f -name '?????*' ! -name '*[!0-9]*' \) && report_item temporary '' '' "$path"
	done
	for path in "$1"/volley-[0-9]*; do # a user may choose such a name too, but ours have only sockets or one link
		is_from_mkdirtemp "$path" volley- || continue
		finds_none "$path" -mindepth 1 ! -type s ! \( -type l -name t \) && report_item temporary '' '' "$path"
	done
	report_item locks '' '' "$1/.volley-gpus-$(id -u)"
}

# survey_host_cache PATH PROJECT. A worker on another machine touches its holder each minute, and counts for an hour.
survey_host_cache() {
	status=
	for entries in files data archives envs; do has_only "$1/$entries" "$hex8$hex8*" '.part-*' || status=foreign; done
	finds_none "$1/.holders" -mindepth 1 -maxdepth 1 -mmin -60 ! -name "$(uname -n)@*" || status=live
	report_folder cache "$2" "$status" "$1" files data archives envs downloads tasks '.*'
}

survey_user_cache() {
	for path in "$1"/volley/bin/$hex8$hex8$hex8; do report_folder program '' '' "$path" volley 'volley.??????' '.nfs*'; done
	status=
	finds_any "$1/volley/pilots" -name '*.id' -mtime -30 && status=live
	pilot=volley-$hex8$hex2-*
	report_folder pilots '' "$status" "$1/volley/pilots" "$pilot.sh" "$pilot.log" "$pilot.id" '.nfs*'
	report_folder digests '' '' "$1/volley/environments" "*$hex8$hex8" "$hex8$hex8.json" images 'images-[0-9]' '.part-*'
	survey_kept "$1/volley-tasks"
}

# survey_note PATH reads what NoteUse has written. A note counts as long as the cache keeps unused entries.
survey_note() {
	is_ours "$1" || return 0
	name=${1##*/} status=elsewhere
	project=${name%%@*}
	case $name in *@@* | *"@$(uname -n)@"*) status= ;; esac
	finds_any "$1" -mtime +30 && project= status=
	report_item note "$project" "$status" "$1"
	while read -r key place; do
		case $key:$place in
		host-cache:/*/host-cache) survey_host_cache "$place" "$project" ;;
		user-cache:/*) survey_user_cache "$place" ;;
		temporary:/var/tmp) ;; # it is surveyed anyway
		temporary:/*) survey_temporary "$place" ;;
		esac
	done <"$1"
}

# survey_states ROOT. In place of its project, a state has the certificate from which that follows.
survey_states() {
	for state in "$1"/*-$hex8* "$1"/.*-$hex8*; do
		case $state in *-$hex8) ;; *) is_number "${state##*-$hex8-}" || continue ;; esac
		[ -f "$state/lock" ] || continue
		status=
		[ -e "$state/token" ] && status=live
		report_item state "$(grep -v -e ----- "$state/coordinator/launched/ca.pem" | tr -d '\n')" "$status" "$state"
	done
	for note in "$1"/projects/*@*@$hex8; do survey_note "$note"; done
}

print_arguments() { tr '\0\n' '  ' <"/proc/$1/cmdline" || ps -ww -o args= -p "$1"; }

survey_processes() {
	if [ -d /proc/self ]; then
		for path in /proc/[0-9]*; do [ -O "$path" ] && echo "${path#/proc/}"; done
	else
		ps -U "$(id -u)" -o pid=
	fi | while read -r pid; do
		arguments=$(print_arguments "$pid")
		program=${arguments%% *}
		case ${program##*/}:$arguments in
		*/volley/bin/$hex8$hex8$hex8/volley\ * | *' worker --launch '* | volley*:"$program detached "*) answer pool-process "$pid" ;;
		volley*) answer process "$pid" ;;
		esac
	done
}

survey_home() {
	survey_states "$HOME/.local/state/volley"
	case $XDG_STATE_HOME in /*) survey_states "$XDG_STATE_HOME/volley" ;; esac
	survey_user_cache "$user_cache"
	survey_user_cache "$HOME/Library/Caches"
	survey_host_cache "$user_cache/volley/host-cache" ''
	case $VOLLEY_CACHE_DIR in /*) survey_host_cache "$VOLLEY_CACHE_DIR/host-cache" '' ;; esac
}

survey_host() {
	survey_home
	for parent in /tmp /var/tmp /dev/shm ${TMPDIR:+"$TMPDIR"}; do survey_temporary "$parent"; done
	survey_processes
} 2>/dev/null

# remove_item PATH also removes the folders that Volley has made around it, if they are empty now.
remove_item() {
	# Only folders are made writable: a file may be a hard link into the user's own cache of uv.
	find "$1" -type d ! -perm -700 -exec chmod u+rwx {} \; 2>/dev/null
	rm -rf "$1" || exit
	parent=${1%/*}
	while is_made_by_volley "$parent" && rmdir "$parent" 2>/dev/null; do parent=${parent%/*}; done
}

is_made_by_volley() {
	case $1 in
	*/volley | */volley/bin | */volley/projects | */volley-tasks | "$HOME/.cache" | "$HOME/.local" | "$HOME/.local/state") ;;
	*) return 1 ;;
	esac
}

# remove_empty_folders is for the one that stays when the tasks of an allocation have left nothing.
remove_empty_folders() { rmdir "$user_cache/volley-tasks" "$HOME/.cache" 2>/dev/null; }
