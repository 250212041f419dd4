"""Three steps with Airflow's BatchOperator. The definition `greet` is ../greet.yaml."""

from airflow.providers.amazon.aws.operators.batch import BatchOperator  # type: ignore[import-not-found, import-untyped, unused-ignore]
from airflow.sdk import DAG  # type: ignore[import-not-found, import-untyped, unused-ignore]

with DAG("greetings") as dag:
    common = {"job_queue": "default", "job_definition": "greet"}
    first = BatchOperator(task_id="first", job_name="first", parameters={"who": "Airflow"}, awslogs_enabled=True, **common)
    array = BatchOperator(task_id="array", job_name="array", array_properties={"size": 4}, **common)
    last = BatchOperator(
        task_id="last",
        job_name="last",
        container_overrides={"command": ["sh", "-c", "echo goodbye $WHO"], "environment": [{"name": "WHO", "value": "Airflow"}]},
        awslogs_enabled=True,
        **common,
    )
    first >> array >> last
