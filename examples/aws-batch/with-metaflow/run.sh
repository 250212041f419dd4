#!/bin/sh
# Runs flow.py with its data in s3://$BUCKET/metaflow.
set -eu
cd "$(dirname "$0")"
export METAFLOW_BATCH_JOB_QUEUE=default METAFLOW_BATCH_CONTAINER_IMAGE="${IMAGE:-host}"
export METAFLOW_ECS_S3_ACCESS_IAM_ROLE=arn:aws:iam::123456789012:role/unused
export METAFLOW_DEFAULT_DATASTORE=s3 METAFLOW_DATASTORE_SYSROOT_S3="s3://$BUCKET/metaflow" METAFLOW_S3_ENDPOINT_URL="$AWS_ENDPOINT_URL_S3"
export METAFLOW_USER="${METAFLOW_USER:-example}"
python flow.py --no-pylint run
