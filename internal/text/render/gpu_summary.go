// SPDX-License-Identifier: Apache-2.0

package render

import (
	"fmt"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// GPUUse is, for example, "2h10m held, 87% busy, peak memory 31 GiB". It is empty for nil.
func GPUUse(g *volleyv1.GpuSummary) string {
	if g == nil {
		return ""
	}
	text := Duration(time.Duration(g.GetGpuMs())*time.Millisecond) + " held"
	if g.GetEstimated() {
		text = "about " + text
	}
	if g.BusyMilli == nil {
		return text + ", load not measured"
	}
	text += ", " + optionalPercent(g.BusyMilli) + " busy"
	switch busy := float64(g.GetBusyMilli()) / 1000; {
	case busy < idleLoad:
		text += " (idle)"
	case busy < starvedLoad:
		text += " (mostly waiting for the host)"
	}
	if g.GetPeakMemoryBytes() > 0 {
		text += ", peak memory " + Bytes(g.GetPeakMemoryBytes())
	}
	if o := g.GetOutlier(); o != nil {
		text += fmt.Sprintf("; rank %d%s is probably the slowest: %s busy, the others %s",
			o.GetRank(), onNode(o.GetNode()), optionalPercent(&o.BusyMilli), optionalPercent(&o.OthersBusyMilli))
	}
	return text
}

func onNode(name string) string {
	if name == "" {
		return ""
	}
	return " on " + Clean(name)
}
