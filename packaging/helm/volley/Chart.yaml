apiVersion: v2
name: volley
description: Coordinators of Volley, a runner for batch jobs, and pools that start workers as pods
# Set by `make dist`.
version: 0.0.0-dev
