// SPDX-License-Identifier: Apache-2.0

//go:build linux && cgo

package gpu

import (
	"math"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
)

// gpmReader alternates between two GPM samples of a unit; metrics are computed over the time between
// them.
type gpmReader struct {
	lib               nvml.Interface
	current, previous nvml.GpmSample
	filled            bool
	get               nvml.GpmMetricsGetType
}

// gpmMetrics maps GPM metrics to fields.
var gpmMetrics = []struct {
	id     nvml.GpmMetricId
	field  Field
	factor float64
	// Of a whole GPU only.
	whole bool
}{
	// Percent becomes thousandths.
	{nvml.GPM_METRIC_GRAPHICS_UTIL, GraphicsActive, 10, false},
	{nvml.GPM_METRIC_SM_UTIL, SMActive, 10, false},
	{nvml.GPM_METRIC_SM_OCCUPANCY, SMOccupancy, 10, false},
	{nvml.GPM_METRIC_ANY_TENSOR_UTIL, Tensor, 10, false},
	{nvml.GPM_METRIC_DRAM_BW_UTIL, DRAM, 10, false},
	// MiB per second become bytes.
	{nvml.GPM_METRIC_PCIE_TX_PER_SEC, PCIeTx, 1 << 20, true},
	{nvml.GPM_METRIC_PCIE_RX_PER_SEC, PCIeRx, 1 << 20, true},
	{nvml.GPM_METRIC_NVLINK_TOTAL_TX_PER_SEC, NVLinkTx, 1 << 20, true},
	{nvml.GPM_METRIC_NVLINK_TOTAL_RX_PER_SEC, NVLinkRx, 1 << 20, true},
}

// read fills in the metrics since the previous call. The first call yields none.
func (g *gpmReader) read(u *nvmlUnit, r *Reading) {
	if g == nil {
		return
	}
	var ret nvml.Return
	if u.instance >= 0 {
		ret = g.current.MigGet(u.gpu.device, u.instance)
	} else {
		ret = g.current.Get(u.gpu.device)
	}
	if ret == nvml.ERROR_GPU_IS_LOST {
		r.Lost = true
	}
	if ret != nvml.SUCCESS {
		g.filled = false
		return
	}
	if g.filled {
		g.get.Sample1, g.get.Sample2 = g.previous, g.current
		if g.lib.GpmMetricsGet(&g.get) == nvml.SUCCESS {
			g.fillReading(r)
		}
	}
	g.filled = true
	g.current, g.previous = g.previous, g.current
}

func (g *gpmReader) fillReading(r *Reading) {
	for i := range g.get.NumMetrics {
		m := &g.get.Metrics[i]
		if nvml.Return(m.NvmlReturn) != nvml.SUCCESS || math.IsNaN(m.Value) || m.Value < 0 {
			continue
		}
		for _, use := range gpmMetrics {
			if uint32(use.id) == m.MetricId {
				r.Set(use.field, uint64(math.Round(m.Value*use.factor)))
			}
		}
	}
}

func (g *gpmReader) close() {
	if g != nil {
		_, _ = g.current.Free(), g.previous.Free()
	}
}
