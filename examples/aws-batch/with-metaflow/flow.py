"""A flow whose steps run as AWS Batch jobs, three of them side by side."""

from typing import Any

from metaflow import FlowSpec, batch, step  # type: ignore[import-not-found, import-untyped, unused-ignore]


class Squares(FlowSpec):
    @step
    def start(self) -> None:
        self.numbers = [1, 2, 3]
        self.next(self.square, foreach="numbers")

    @batch(cpu=1, memory=1024)
    @step
    def square(self) -> None:
        self.result = self.input**2
        self.next(self.add)

    @batch(cpu=1, memory=1024)
    @step
    def add(self, inputs: Any) -> None:
        self.total = sum(i.result for i in inputs)
        self.next(self.end)

    @step
    def end(self) -> None:
        print("sum of squares:", self.total)


if __name__ == "__main__":
    Squares()
