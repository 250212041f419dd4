#!/bin/sh
# Publishes the release, and fails halfway if $DOWN names the shop.
date > out/shipped
case "$DOWN" in *shop*) echo "the shop does not answer" >&2; exit 1 ;; esac
