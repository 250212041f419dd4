// SPDX-License-Identifier: Apache-2.0

//go:build linux && cgo

package gpu

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
)

// nvmlGPU is one GPU, which the instances of MIG share.
type nvmlGPU struct {
	device nvml.Device
	uuid   string
	index  int
	mig    bool
	// usesHostMemory: it has none of its own, as in a DGX Spark.
	usesHostMemory bool
	queries        querySet
	fields         []nvml.FieldValue
	// shared holds the values that apply to all instances of the GPU.
	shared Reading
	// rates holds the previous sample's counters, from which rates are computed.
	rates [rateCount]counterSample
	// answered and erred record whether any call of the current reading succeeded or failed. mute
	// counts consecutive readings in which all calls failed.
	answered, erred bool
	failedReadings  int
}

// read queries the values of the GPU as a whole.
func (g *nvmlGPU) read(at time.Time) {
	r := &g.shared
	*r = Reading{}
	g.answered, g.erred = false, false
	d := g.device
	if g.queries.isSupported(queryPower) {
		v, ret := d.GetPowerUsage()
		if g.checkResult(queryPower, ret) {
			r.Set(Power, uint64(v))
		}
	}
	if g.queries.isSupported(queryPowerLimit) {
		v, ret := d.GetEnforcedPowerLimit()
		if g.checkResult(queryPowerLimit, ret) {
			r.Set(PowerLimit, uint64(v))
		}
	}
	if g.queries.isSupported(queryEnergy) {
		v, ret := d.GetTotalEnergyConsumption()
		if g.checkResult(queryEnergy, ret) {
			r.Set(Energy, v)
		}
	}
	if g.queries.isSupported(queryTemperature) {
		v, ret := d.GetTemperature(nvml.TEMPERATURE_GPU)
		if g.checkResult(queryTemperature, ret) {
			r.Set(Temperature, uint64(v))
		}
	}
	if g.queries.isSupported(querySMClock) {
		v, ret := d.GetClockInfo(nvml.CLOCK_SM)
		if g.checkResult(querySMClock, ret) {
			r.Set(SMClock, uint64(v))
		}
	}
	if g.queries.isSupported(queryMemoryClock) {
		v, ret := d.GetClockInfo(nvml.CLOCK_MEM)
		if g.checkResult(queryMemoryClock, ret) {
			r.Set(MemoryClock, uint64(v))
		}
	}
	if g.queries.isSupported(queryReasons) {
		v, ret := d.GetCurrentClocksEventReasons()
		if g.checkResult(queryReasons, ret) {
			r.Set(ClockReasons, v)
		}
	}
	if g.queries.isSupported(queryRows) {
		corrected, uncorrected, pending, failed, ret := d.GetRemappedRows()
		if g.checkResult(queryRows, ret) {
			r.Set(RowsCorrected, uint64(corrected))
			r.Set(RowsUncorrected, uint64(uncorrected))
			r.Set(RowPending, bit(pending))
			r.Set(RowFailure, bit(failed))
		}
	}
	if !g.mig && g.queries.isSupported(queryUtilization) {
		v, ret := d.GetUtilizationRates()
		if g.checkResult(queryUtilization, ret) {
			r.Set(Utilization, uint64(v.Gpu)*10)
			r.Set(MemoryUtilization, uint64(v.Memory)*10)
		}
	}
	if !g.mig && g.queries.isSupported(queryComputeMode) {
		mode, ret := d.GetComputeMode()
		if g.queries.checkResult(queryComputeMode, ret, &r.Lost) { // a setting: the answer is no sign of life
			r.Set(ComputeMode, computeModes[mode])
		}
	}
	g.readFields(at)
	if g.failedReadings++; g.answered || !g.erred {
		g.failedReadings = 0
	}
	if g.failedReadings >= maxFailedReadings {
		r.Lost = true
	}
}

var computeModes = map[nvml.ComputeMode]uint64{
	nvml.COMPUTEMODE_EXCLUSIVE_THREAD:  ModeExclusive,
	nvml.COMPUTEMODE_EXCLUSIVE_PROCESS: ModeExclusive,
	nvml.COMPUTEMODE_PROHIBITED:        ModeProhibited,
}

// maxFailedReadings is after how many readings with nothing but errors a GPU counts as lost. For some GPUs
// that fall off the bus the driver returns only "unknown error".
const maxFailedReadings = 3

// checkResult is querySet.checkResult, and also notes the error by which a GPU asks for a reset.
func (g *nvmlGPU) checkResult(q query, ret nvml.Return) bool {
	ok := g.queries.checkResult(q, ret, &g.shared.Lost)
	switch {
	case ok:
		g.answered = true
	case ret == nvml.ERROR_RESET_REQUIRED:
		g.shared.Set(Recovery, max(1, g.shared.value[Recovery]))
	case g.queries.isSupported(q):
		g.erred = true
	}
	return ok
}

func bit(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}

// fieldMapping maps an NVML field to a Field. All are read in one call per GPU.
type fieldMapping struct {
	id    uint32
	scope uint32
	// field receives the value, or its rate of change if rate is set.
	field Field
	rate  rateOf
	// unit is the bytes per count, for rates.
	unit uint64
}

type rateOf uint8

const (
	noRate rateOf = iota
	ratePCIeTx
	ratePCIeRx
	rateNVLinkTx
	rateNVLinkRx
	rateCount
)

type counterSample struct {
	at    time.Time
	value uint64
}

const allLinks = math.MaxUint32

var fieldMappings = []fieldMapping{
	{id: nvml.FI_DEV_MEMORY_TEMP, field: MemoryTemperature},
	{id: nvml.FI_DEV_ECC_SBE_VOL_TOTAL, field: ECCCorrected},
	{id: nvml.FI_DEV_ECC_DBE_VOL_TOTAL, field: ECCUncorrected},
	{id: nvml.FI_DEV_PCIE_REPLAY_COUNTER, field: PCIeReplays},
	{id: nvml.FI_DEV_GET_GPU_RECOVERY_ACTION, field: Recovery},
	// Four kinds of errors, which add up.
	{id: nvml.FI_DEV_NVLINK_CRC_FLIT_ERROR_COUNT_TOTAL, field: NVLinkErrors},
	{id: nvml.FI_DEV_NVLINK_CRC_DATA_ERROR_COUNT_TOTAL, field: NVLinkErrors},
	{id: nvml.FI_DEV_NVLINK_REPLAY_ERROR_COUNT_TOTAL, field: NVLinkErrors},
	{id: nvml.FI_DEV_NVLINK_RECOVERY_ERROR_COUNT_TOTAL, field: NVLinkErrors},
	// The calls for traffic over PCI Express measure for 20 ms each; counters
	// cost nothing.
	{id: nvml.FI_DEV_PCIE_COUNT_TX_BYTES, field: PCIeTx, rate: ratePCIeTx, unit: 1},
	{id: nvml.FI_DEV_PCIE_COUNT_RX_BYTES, field: PCIeRx, rate: ratePCIeRx, unit: 1},
	{id: nvml.FI_DEV_NVLINK_THROUGHPUT_DATA_TX, scope: allLinks, field: NVLinkTx, rate: rateNVLinkTx, unit: 1024},
	{id: nvml.FI_DEV_NVLINK_THROUGHPUT_DATA_RX, scope: allLinks, field: NVLinkRx, rate: rateNVLinkRx, unit: 1024},
}

func newFields() []nvml.FieldValue {
	fields := make([]nvml.FieldValue, len(fieldMappings))
	for i, u := range fieldMappings {
		fields[i] = nvml.FieldValue{FieldId: u.id, ScopeId: u.scope}
	}
	return fields
}

func (g *nvmlGPU) readFields(at time.Time) {
	if !g.queries.isSupported(queryFields) || len(g.fields) == 0 {
		return
	}
	for i := range g.fields {
		f := &g.fields[i]
		*f = nvml.FieldValue{FieldId: f.FieldId, ScopeId: f.ScopeId}
	}
	if !g.checkResult(queryFields, g.device.GetFieldValues(g.fields)) {
		return
	}
	refused := false
	for i := range g.fields {
		f := &g.fields[i]
		switch nvml.Return(f.NvmlReturn) {
		case nvml.SUCCESS:
			g.applyField(f, at)
		case nvml.ERROR_GPU_IS_LOST:
			g.shared.Lost = true
		case nvml.ERROR_NOT_SUPPORTED, nvml.ERROR_INVALID_ARGUMENT, nvml.ERROR_NO_PERMISSION:
			f.FieldId = 0
			refused = true
		}
	}
	if refused { // 0 is no field
		kept := g.fields[:0]
		for _, f := range g.fields {
			if f.FieldId != 0 {
				kept = append(kept, f)
			}
		}
		g.fields = kept
	}
}

func (g *nvmlGPU) applyField(f *nvml.FieldValue, at time.Time) {
	v, ok := fieldValue(f)
	if !ok {
		return
	}
	for _, u := range fieldMappings {
		switch {
		case u.id != f.FieldId:
		case u.rate == noRate:
			before, _ := g.shared.Get(u.field)
			if u.field == Recovery { // may also be set by checkResult
				v, before = max(v, before), 0
			}
			g.shared.Set(u.field, before+v)
			return
		case g.mig:
			return // traffic of the whole GPU cannot be attributed to an instance
		default:
			last := g.rates[u.rate]
			g.rates[u.rate] = counterSample{at, v}
			// Counters restart on overflow and when the driver is reloaded.
			if d := at.Sub(last.at).Seconds(); !last.at.IsZero() && d > 0 && v >= last.value {
				g.shared.Set(u.field, uint64(float64((v-last.value)*u.unit)/d))
			}
			return
		}
	}
}

// fieldValue decodes the union of C.
func fieldValue(f *nvml.FieldValue) (uint64, bool) {
	n := binary.NativeEndian
	switch nvml.ValueType(f.ValueType) {
	case nvml.VALUE_TYPE_DOUBLE:
		v := math.Float64frombits(n.Uint64(f.Value[:]))
		return uint64(v), v >= 0 && v < 1<<63
	case nvml.VALUE_TYPE_UNSIGNED_INT:
		return uint64(n.Uint32(f.Value[:])), true
	case nvml.VALUE_TYPE_UNSIGNED_LONG, nvml.VALUE_TYPE_UNSIGNED_LONG_LONG:
		return n.Uint64(f.Value[:]), true
	case nvml.VALUE_TYPE_SIGNED_LONG_LONG:
		v := int64(n.Uint64(f.Value[:]))
		return uint64(v), v >= 0
	case nvml.VALUE_TYPE_SIGNED_INT:
		v := int32(n.Uint32(f.Value[:]))
		return uint64(v), v >= 0
	case nvml.VALUE_TYPE_UNSIGNED_SHORT:
		return uint64(n.Uint16(f.Value[:])), true
	}
	return 0, false
}
