#!/bin/sh
echo "the month closes with $1 yen on its last day"
