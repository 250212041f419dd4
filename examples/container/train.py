# SPDX-License-Identifier: Apache-2.0
"""Train a support vector machine on the digits that scikit-learn ships, and write results.json."""

import argparse
import json
import platform
from pathlib import Path

import sklearn
from sklearn.datasets import load_digits
from sklearn.svm import SVC


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--c", type=float, required=True, help="penalty for errors")
    parser.add_argument("--gamma", type=float, required=True, help="coefficient of the kernel")
    args = parser.parse_args()

    images, digits = load_digits(return_X_y=True)
    # The last quarter validates, and is never trained on.
    split = len(digits) * 3 // 4
    model = SVC(C=args.c, gamma=args.gamma).fit(images[:split], digits[:split])
    results = {
        "accuracy": round(model.score(images[split:], digits[split:]), 4),
        "sklearn": sklearn.__version__,
        "system": platform.freedesktop_os_release()["PRETTY_NAME"],
    }
    Path("results.json").write_text(json.dumps(results))


if __name__ == "__main__":
    main()
