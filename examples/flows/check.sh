#!/bin/sh
# Some mirror must have this part whole.
grep -qx "part $1" out/mirror-*/"$1"
