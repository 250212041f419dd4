#!/bin/sh
# Removes the mirrors' copies once the release is out.
if [ -e out/shipped ]; then rm -rf out/mirror-*; fi
