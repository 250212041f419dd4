#!/bin/sh
# Writes the 20 parts of a release to a mirror, unless $DOWN names it.
set -e
case "$DOWN" in *"$1"*) echo "mirror $1 does not answer" >&2; exit 1 ;; esac
mkdir -p "out/mirror-$1"
for part in $(seq 0 19); do echo "part $part" > "out/mirror-$1/$part"; done
