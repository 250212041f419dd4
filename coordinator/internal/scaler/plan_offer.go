// SPDX-License-Identifier: Apache-2.0

package scaler

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/scheduler"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxPlannedGPUs bounds the devices of a machine whose size follows from a job file.
const maxPlannedGPUs = 64

// machineKind predicts the worker of an offer: from one that has joined, or else from what the provider says.
type machineKind struct {
	offer *volleyv1.Offer
	pool  *poolPlan
	// plain and withGPUs cache the workers for tasks without and with GPUs, where nothing had to be guessed.
	plain, withGPUs *state.Worker
	// machines counts those that exist or are planned. refusal is from PoolInput.Refused.
	machines  int64
	refusal   string
	isRefused bool
}

func newSampleKey(offer *volleyv1.Offer, wantsGPUs bool) sampleKey {
	return sampleKey{cmp.Or(offer.GetInstanceType(), offer.GetName()), offer.GetResizable() && wantsGPUs}
}

// predictWorker returns the largest worker that the offer gives. What nobody knows is taken to be just enough
// for one slot; isGuess says that the first worker has to show it.
func (k *machineKind) predictWorker(need *scheduler.Need) (w *state.Worker, isGuess bool) {
	shape, _ := need.Shape()
	cached := &k.plain
	if shape.GPU > 0 {
		cached = &k.withGPUs
	}
	if *cached != nil && !k.offer.GetFixedImage() {
		return *cached, false
	}
	offer, asked := k.offer, k.pool.Settings.GetProvider().GetSize()
	sample := k.pool.memory.samples[newSampleKey(offer, shape.GPU > 0)]
	size, least := offer.GetSize(), sizeForSlots(need, 1)
	hello := &volleyv1.Hello{
		Name: offer.GetName(), Pool: k.pool.Settings.GetName(), Zone: cmp.Or(k.pool.zone, offer.GetZone(), sample.GetZone(), sample.GetMachine().GetZone()),
		Labels: slices.Concat(k.pool.labels, sample.GetLabels()), KnowsRecords: true, KnowsGpuNumbers: true, KnowsAwsJobs: true, KnowsFormat8: true, KnowsFormat9: true,
	}
	if offer.GetFixedImage() {
		hello.Images = &volleyv1.ImageSupport{IsPod: true, PodImage: launchImageOf(need.Job.Spec)}
	} else {
		hello.Images, hello.Platform = sample.GetImages(), sample.GetPlatform()
	}
	if sample != nil && !offer.GetResizable() {
		hello.Capacity, hello.Devices = sample.GetCapacity(), sample.GetDevices()
		*cached = state.PlannedWorker(hello)
		return *cached, false
	}
	// A provider that has looked at the machine would have seen GPUs.
	knowsGPUs := size.GetGpu() > 0 || offer.GetInstanceType() != "" || size.GetCpuMilli() > asked.GetCpuMilli() || size.GetMemoryBytes() > asked.GetMemoryBytes()
	hello.Capacity = &volleyv1.Resources{CpuMilli: cmp.Or(size.GetCpuMilli(), least.GetCpuMilli()), MemoryBytes: cmp.Or(size.GetMemoryBytes(), least.GetMemoryBytes()), Gpu: size.GetGpu()}
	if !knowsGPUs {
		hello.Capacity.Gpu = min(least.GetGpu(), maxPlannedGPUs)
	}
	isGuess = !offer.GetResizable() && !proto.Equal(hello.GetCapacity(), size)
	device := &volleyv1.Device{Name: offer.GetGpuModel(), MemoryBytes: offer.GetGpuMemoryBytes()}
	if len(sample.GetDevices()) > 0 {
		device = sample.GetDevices()[0]
	}
	knowsDevice := hello.Capacity.GetGpu() == 0 || shape.GPU == 0 || device.GetName() != "" || sample != nil
	if !knowsDevice {
		device = &volleyv1.Device{Name: shape.Model, MemoryBytes: shape.DeviceMemory, MigProfile: shape.Profile}
		isGuess = isGuess || proto.Size(device) > 0
	}
	for i := range min(hello.Capacity.GetGpu(), maxPlannedGPUs) {
		hello.Devices = append(hello.Devices, &volleyv1.Device{Uuid: strconv.FormatInt(i, 10), Name: device.GetName(), MemoryBytes: device.GetMemoryBytes(), MigProfile: device.GetMigProfile()})
	}
	w = state.PlannedWorker(hello)
	if knowsGPUs && knowsDevice && size.GetCpuMilli() > 0 && size.GetMemoryBytes() > 0 {
		*cached = w
	}
	return w, isGuess
}

// sizeForSlots returns the smallest machine with whole CPUs and GPUs that has so many slots.
func sizeForSlots(need *scheduler.Need, slots uint64) *volleyv1.Resources {
	shape, perSlot := need.Shape()
	tasks := perSlot * int64(slots)
	size := &volleyv1.Resources{CpuMilli: divideUp(tasks*shape.CPUMilli, 1000) * 1000, MemoryBytes: tasks * shape.Memory}
	if shape.GPU > 0 {
		size.Gpu = shape.GPU * divideUp(tasks, int64(state.WholeDevice/shape.Share))
	}
	return size
}

func divideUp[N int64 | uint64](a, b N) N { return (a + b - 1) / b }

// readPlaceFlags returns the zone and the labels that arguments of `volley worker` set.
func readPlaceFlags(args []string) (zone string, labels []*volleyv1.Label) {
	for i, arg := range args {
		flag, value, hasValue := strings.Cut(arg, "=")
		if rest, isShort := strings.CutPrefix(arg, "-l"); isShort {
			flag, value, hasValue = "--label", strings.TrimPrefix(rest, "="), rest != ""
		}
		if !hasValue && i+1 < len(args) {
			value = args[i+1]
		}
		switch flag {
		case "--zone":
			zone = value
		case "--label":
			key, value, _ := strings.Cut(value, "=")
			labels = append(labels, &volleyv1.Label{Key: key, Value: value})
		}
	}
	return zone, labels
}
