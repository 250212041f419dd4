// SPDX-License-Identifier: Apache-2.0

package gpu

import (
	"os"
	"path/filepath"
)

// OtherVendorAdvice says how tasks can use a GPU of AMD or Apple, which Volley does not detect; empty: the machine has
// none, or one of NVIDIA too. Its files are below root, and platform is as "darwin/arm64".
func OtherVendorAdvice(root, platform string, getenv func(string) string) string {
	_, err := os.Stat(filepath.Join(root, "dev/kfd")) // ROCm's driver
	hasAMD := err == nil || getenv("ROCR_VISIBLE_DEVICES") != "" || getenv("HIP_VISIBLE_DEVICES") != ""
	switch {
	case platform == "darwin/arm64":
		return "Volley does not assign Apple's GPU, and every task can use it: remove `gpu` from `resources`, and set `concurrency: 1` to let tasks take turns"
	case hasAMD && CountInstalled(root) == 0:
		return "Volley does not detect AMD's GPUs: remove `gpu` from `resources`, and every task can use them all; " +
			"or submit to `volley coordinator` with `ROCR_VISIBLE_DEVICES=0,1 volley worker --gpus 2`, which gives each task its own"
	}
	return ""
}
