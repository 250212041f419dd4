#!/bin/sh
# Loads the good rows only.
mkdir -p out
grep -E ',[0-9]+$' "in/$1.csv" > "out/$1.csv"
