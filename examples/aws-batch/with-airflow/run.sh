#!/bin/sh
# Runs dag.py once, without an Airflow server.
set -eu
cd "$(dirname "$0")"
export AIRFLOW_HOME="$PWD/.airflow" AIRFLOW__CORE__DAGS_FOLDER="$PWD" AIRFLOW__CORE__LOAD_EXAMPLES=false
volley definition register ../greet.yaml
airflow db migrate >/dev/null
airflow dags test greetings
