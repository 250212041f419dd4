// SPDX-License-Identifier: Apache-2.0

//go:build !linux || !cgo

package gpu

import "log/slog"

// hasNVML says whether this program can ask the NVIDIA driver.
const hasNVML = false

// Open has no devices: this program was built without NVML, which needs Linux
// and cgo.
func Open(log *slog.Logger) Source {
	log.Info("no GPUs: this program was built without NVML (it needs Linux and CGO_ENABLED=1)")
	return None{}
}
