# SPDX-License-Identifier: Apache-2.0
"""Writes scikit-learn's copy of the UCI handwritten digits (E. Alpaydin and C. Kaynak, CC BY 4.0) to the folder data."""

from pathlib import Path

import numpy as np
from sklearn.datasets import load_digits

rows = np.column_stack(load_digits(return_X_y=True))
Path("data").mkdir(exist_ok=True)
np.savetxt("data/train.csv", rows[:1000], "%d", ",")
np.savetxt("data/test.csv", rows[1000:], "%d", ",")
