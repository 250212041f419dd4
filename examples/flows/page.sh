#!/bin/sh
echo "to whoever is on call: $*"
