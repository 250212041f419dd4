// SPDX-License-Identifier: Apache-2.0

package devices

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/volley-batch/volley/worker/core"
	"github.com/volley-batch/volley/worker/gpu"
)

// Flags of a report, see LeaseReport.gpu_flags.
const (
	flagMemoryBusy = 1 << iota
	flagSplit
	flagUnmeasured
)

// ReportedUse converts the usage of an attempt to the units of a report. It leaves Millis, which is
// Assignment.DeviceMillis, at 0.
func ReportedUse(u *gpu.Usage) core.GPUUse {
	r := core.GPUUse{
		PeakMiB: u.PeakMemory >> 20, Millijoules: u.EnergyMilliJoules, UtilizationMilli: u.UtilizationMilli, SMMilli: u.SMActiveMilli,
		DRAMMilli: plusOne(u.DRAM), TensorMilli: plusOne(u.Tensor),
	}
	if !u.DRAM.Known && u.MemoryBusy.Known {
		r.DRAMMilli, r.Flags = plusOne(u.MemoryBusy), flagMemoryBusy
	}
	if u.Split {
		r.Flags |= flagSplit
	}
	if u.Samples == 0 {
		r.Flags |= flagUnmeasured
	}
	return r
}

// plusOne encodes thousandths so that 0 means not measured.
func plusOne(p gpu.Mean) uint32 {
	if !p.Known {
		return 0
	}
	return p.Milli + 1
}

// EventReason formats an event as the reason of an attempt: "GPU-…: XID 79: GPU has fallen off the bus".
func EventReason(e gpu.Event) string {
	text := e.Reason
	if xid := fmt.Sprintf("XID %d", e.XID); e.XID != 0 && !strings.HasPrefix(text, xid) {
		text = xid + ": " + text
	}
	if !e.Fails() {
		return text
	}
	return e.UUID + ": " + text
}

// outOfMemoryPhrases are how CUDA and the frameworks on it say that a device has no memory
// left, in lower case.
var outOfMemoryPhrases = [][]byte{
	[]byte("cuda out of memory"),
	[]byte("cuda_error_out_of_memory"),
	[]byte("cudaerrormemoryallocation"),
	[]byte("cuda error: out of memory"),
	[]byte("cuda driver error: out of memory"),
	[]byte("torch.outofmemoryerror"),
	[]byte("torch.cuda.outofmemoryerror"),
	[]byte("hip out of memory"),
	[]byte("oom when allocating"),
	[]byte("resource_exhausted: out of memory"),
	[]byte("cublas_status_alloc_failed"),
	[]byte("nccl error: out of memory"),
}

// OutOfMemoryLine finds the line in the output of a task that says that a device has no memory left;
// empty: there is none.
func OutOfMemoryLine(tail []byte) string {
	// Not bytes.ToLower: it changes the length of invalid UTF-8, and positions must be those of tail.
	lower := bytes.Clone(tail)
	for i, c := range lower {
		if 'A' <= c && c <= 'Z' {
			lower[i] += 'a' - 'A'
		}
	}
	for _, w := range outOfMemoryPhrases {
		i := bytes.LastIndex(lower, w)
		if i < 0 {
			continue
		}
		line := tail[bytes.LastIndexByte(tail[:i], '\n')+1:]
		line, _, _ = bytes.Cut(line, []byte("\n"))
		const maxBytes = 200
		return strings.ToValidUTF8(string(line[:min(len(line), maxBytes)]), "")
	}
	return ""
}
