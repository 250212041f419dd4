#!/bin/sh
echo "no rate is good enough: widen the range in model.yaml"
