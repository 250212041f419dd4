"""boto3 against Volley. First: eval "$(volley aws env)"."""

import time
from typing import Any

import boto3  # type: ignore[import-not-found, import-untyped, unused-ignore]

batch = boto3.client("batch")


def submit(name: str, script: str, **more: Any) -> str:
    job = batch.submit_job(jobName=name, jobQueue="boto", jobDefinition="boto", parameters={"script": script}, **more)
    return str(job["jobId"])


def await_status(job_id: str, *statuses: str) -> Any:
    while True:
        (job,) = batch.describe_jobs(jobs=[job_id])["jobs"]
        if job["status"] in statuses:
            return job
        time.sleep(0.1)


def main() -> None:
    resources = {"type": "EC2", "minvCpus": 0, "maxvCpus": 8, "subnets": []}
    environment = batch.create_compute_environment(computeEnvironmentName="boto", type="MANAGED", computeResources=resources)
    print(environment["computeEnvironmentName"])
    order = [{"order": 1, "computeEnvironment": environment["computeEnvironmentArn"]}]
    print(batch.create_job_queue(jobQueueName="boto", priority=1, computeEnvironmentOrder=order)["jobQueueName"])
    container = {
        "image": "host",
        "command": ["sh", "-c", "Ref::script"],
        "resourceRequirements": [{"type": "VCPU", "value": "0.25"}, {"type": "MEMORY", "value": "256"}],
    }
    print(batch.register_job_definition(jobDefinitionName="boto", type="container", containerProperties=container)["revision"])

    long = submit("long", "sleep 600")
    first = submit("first", "true", arrayProperties={"size": 3})
    second = submit("second", "true", arrayProperties={"size": 3}, dependsOn=[{"jobId": first, "type": "N_TO_N"}])
    rules = [{"onExitCode": "3", "action": "RETRY"}, {"onReason": "*", "action": "EXIT"}]
    flaky = submit(
        "flaky",
        "echo attempt $AWS_BATCH_JOB_ATTEMPT; [ $AWS_BATCH_JOB_ATTEMPT = 2 ] || exit 3",
        retryStrategy={"attempts": 3, "evaluateOnExit": rules},
    )
    slow = submit("slow", "sleep 600", timeout={"attemptDurationSeconds": 1})
    huge = submit("huge", "true", containerOverrides={"resourceRequirements": [{"type": "VCPU", "value": "4096"}]})

    batch.cancel_job(jobId=huge, reason="too large")
    await_status(long, "RUNNING")
    batch.terminate_job(jobId=long, reason="not needed")
    for job_id in (second, flaky, slow, huge, long):
        job = await_status(job_id, "SUCCEEDED", "FAILED")
        print(job["jobName"], job["status"], job.get("statusReason"), sep="\t")

    job = await_status(flaky, "SUCCEEDED", "FAILED")
    batch.tag_resource(resourceArn=job["jobArn"], tags={"team": "vision"})
    print(batch.list_tags_for_resource(resourceArn=job["jobArn"])["tags"]["team"])

    stream = job["container"]["logStreamName"]
    for event in boto3.client("logs").get_log_events(logGroupName="/aws/batch/job", logStreamName=stream)["events"]:
        print(event["message"])

    try:
        batch.submit_job(jobName="lost", jobQueue="missing", jobDefinition="boto")
    except batch.exceptions.ClientException as error:
        print(error.response["Error"]["Code"])


if __name__ == "__main__":
    main()
