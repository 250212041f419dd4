#!/bin/sh
rm -f out/shipped
