#!/bin/sh
# Loads the sales of a day. Exit status 3: a row is bad.
set -e
awk -F, 'NR > 1 && $2 !~ /^[0-9]+$/ { print "line " NR ": not an amount: " $2; exit 3 }' "in/$1.csv" >&2
mkdir -p out
tail -n +2 "in/$1.csv" > "out/$1.csv"
