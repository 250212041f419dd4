#!/bin/sh
# The AWS CLI against Volley. First: eval "$(volley aws env)"
set -eu
export AWS_DEFAULT_OUTPUT=text AWS_PAGER=

submit() {
  name=$1
  shift
  aws batch submit-job --job-name "$name" --job-queue cli --job-definition cli "$@" --query jobId
}

# await_status STATUS ID… waits until every job has a status that matches the pattern.
await_status() {
  pattern=$1
  shift
  while aws batch describe-jobs --jobs "$@" --query 'jobs[].[status]' | grep -Evq "$pattern"; do sleep 1; done
}

aws batch create-compute-environment --compute-environment-name cli --type MANAGED \
  --compute-resources type=EC2,minvCpus=0,maxvCpus=8 --query computeEnvironmentName
aws batch create-job-queue --job-queue-name cli --priority 1 \
  --compute-environment-order order=1,computeEnvironment=cli --query jobQueueName
aws batch register-job-definition --job-definition-name cli --type container --parameters script=true --query revision \
  --container-properties '{"image": "host", "command": ["sh", "-c", "Ref::script"],
    "resourceRequirements": [{"type": "VCPU", "value": "0.25"}, {"type": "MEMORY", "value": "256"}]}'

long=$(submit long --parameters 'script=sleep 600')
first=$(submit first --array-properties size=3)
second=$(submit second --array-properties size=3 --depends-on "jobId=$first,type=N_TO_N")
# shellcheck disable=SC2016 # the task's shell expands the variable
flaky=$(submit flaky --parameters '{"script": "echo attempt $AWS_BATCH_JOB_ATTEMPT; [ $AWS_BATCH_JOB_ATTEMPT = 2 ] || exit 3"}' \
  --retry-strategy 'attempts=3,evaluateOnExit=[{onExitCode=3,action=RETRY},{onReason=*,action=EXIT}]')
slow=$(submit slow --parameters 'script=sleep 600' --timeout attemptDurationSeconds=1)
huge=$(submit huge --container-overrides 'resourceRequirements=[{type=VCPU,value=4096}]')

aws batch cancel-job --job-id "$huge" --reason 'too large'
await_status RUNNING "$long"
aws batch terminate-job --job-id "$long" --reason 'not needed'
await_status 'SUCCEEDED|FAILED' "$second" "$flaky" "$slow" "$long"
aws batch describe-jobs --jobs "$second" "$flaky" "$slow" "$huge" "$long" --query 'jobs[].[jobName, status, statusReason]'

arn=$(aws batch describe-jobs --jobs "$flaky" --query 'jobs[0].jobArn')
aws batch tag-resource --resource-arn "$arn" --tags team=vision
aws batch list-tags-for-resource --resource-arn "$arn" --query tags.team

stream=$(aws batch describe-jobs --jobs "$flaky" --query 'jobs[0].container.logStreamName')
aws logs get-log-events --log-group-name /aws/batch/job --log-stream-name "$stream" --query 'events[].[message]'
