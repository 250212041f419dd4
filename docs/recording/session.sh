#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
# The commands that `make recording` records for the README. They run in a temporary folder, so that nothing is done before.
set -e
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
mkdir "$dir/examples"
cp -R examples/digits "$dir/examples"
ln -s "$PWD/bin" "$dir/bin"
cd "$dir"

# show_and_run clears the screen, shows a command as if typed, runs it, and leaves time to read.
show_and_run() {
	printf '\033[H\033[2J$ %s\n' "$1"
	sleep 1
	sh -c "$1"
	sleep 5
}

show_and_run "bin/volley run examples/digits/sweep.yaml"
show_and_run "bin/volley run examples/digits/sweep.yaml --set 'sweep.params.hidden=[16, 32, 64]'"
