# SPDX-License-Identifier: Apache-2.0
"""CPython's tests of concurrent.futures, run on volley.Executor: `make test-python-futures`.

It needs an interpreter, 3.11.5 or later, that was installed with test.test_concurrent_futures.
"""

import os
import tempfile
import unittest

from isolation import isolated_process
from test.test_concurrent_futures import executor, test_as_completed, test_init, test_shutdown, test_wait, util

import volley


class Executor(volley.Executor):
    """The tests count on five workers, whatever the machine has."""

    def __init__(self, max_workers, **options):
        super().__init__(max_workers, cpu=min(1, os.cpu_count() / 5), **options)


class Base(util.ExecutorMixin, util.BaseTestCase):
    executor_type = Executor


class Started(Base):
    def setUp(self):
        super().setUp()
        processes = set()
        while len(processes) < self.worker_count:  # some tests count on an immediate start
            processes.add(self.executor.submit(os.getpid).result())


class Calls(executor.ExecutorTest, test_wait.WaitTests, test_as_completed.AsCompletedTests, Started):
    pass


class Shutdown(test_shutdown.ExecutorShutdownTest, Base):
    # These import the class by its name from concurrent.futures, in a new interpreter.
    test_interpreter_shutdown = test_submit_after_interpreter_shutdown = test_hang_gh83386 = None


class Initializer(test_init.InitializerMixin, Base):
    pass


class FailingInitializer(test_init.FailingInitializerMixin, Base):
    pass


if __name__ == "__main__":
    with isolated_process(), tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        unittest.main()
