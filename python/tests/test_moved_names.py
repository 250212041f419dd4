# SPDX-License-Identifier: Apache-2.0
"""Names that have moved within the package. The digests and the pickle are those of 0.4.0."""

import pytest

import volley
from volley._batches.map_batches import _to_loader
from volley._failure import Failure
from volley._pickling import loads
from volley._survey import Survey

pytestmark = pytest.mark.quick

RELEASED_NAMES = """Batch Executor ItemError Job JobFailed Permit Plot Progress RemoteError RemoteTraceback Results Stopped VolleyError
checkpoint_dir commit items job limit map map_batches optimize report run submit sweep"""


def test_map_over_batches_keeps_its_identity() -> None:
    assert Survey().digest([_to_loader(abs, len, None)]).hex()[:16] == "3b930401faba6ce0"


def test_function_that_refers_to_public_names_keeps_its_identity() -> None:
    values = [getattr(volley, name) for name in RELEASED_NAMES.split()]
    assert Survey().digest(values * 2).hex()[:16] == "54c63818aa2e7fe1"


def test_stored_pickle_loads() -> None:
    failure, error = loads(
        b"\x80\x05\x95h\x00\x00\x00\x00\x00\x00\x00]\x94(\x8c\x10volley._pickling\x94\x8c\x07Failure\x94\x93\x94(\x8c\rValueError: x\x94"
        b"\x8c\x00\x94C\x00\x94h\x06t\x94\x81\x94\x8c\x0evolley._errors\x94\x8c\tJobFailed\x94\x93\x94\x8c\x01y\x94\x85\x94R\x94e."
    )
    assert type(failure) is Failure and failure.summary == "ValueError: x"
    assert type(error) is volley.JobFailed and str(error) == "y"
