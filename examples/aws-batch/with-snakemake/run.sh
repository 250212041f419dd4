#!/bin/sh
# Runs the Snakefile with its files in s3://$BUCKET/snakemake.
set -eu
cd "$(dirname "$0")"
export SNAKEMAKE_STORAGE_S3_ACCESS_KEY="$AWS_ACCESS_KEY_ID" SNAKEMAKE_STORAGE_S3_SECRET_KEY="$AWS_SECRET_ACCESS_KEY"
snakemake --jobs 2 --executor aws-batch --container-image "${IMAGE:-host}" \
  --aws-batch-region "$AWS_REGION" --aws-batch-job-queue default --aws-batch-job-role arn:aws:iam::123456789012:role/unused \
  --default-storage-provider s3 --default-storage-prefix "s3://$BUCKET/snakemake" --storage-s3-endpoint-url "$AWS_ENDPOINT_URL_S3"
python -c 'import boto3, os
total = boto3.client("s3").get_object(Bucket=os.environ["BUCKET"], Key="snakemake/total.txt")["Body"].read()
print("sum of squares:", int(total))'
