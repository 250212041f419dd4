// SPDX-License-Identifier: Apache-2.0

package api

import (
	"math"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Bounds of a task's resource request, the same as in the job file.
const (
	maxGPU     = 4096
	minShare   = 10
	wholeShare = 1000
	maxModel   = 128
)

var migRE = regexp.MustCompile(`^([1-9]c\.)?[1-9]g\.[1-9][0-9]{0,3}gb(\+[a-z0-9.]{1,16}){0,2}$`)

// checkTaskResources validates the resource request of the job's tasks.
func checkDevices(spec *volleyv1.JobSpec) error {
	return resources("resources", spec.GetResources(), spec.GetSpace() != nil)
}

func resources(field string, r *volleyv1.Resources, array bool) error {
	for _, f := range []struct {
		name       string
		value, max int64
	}{
		{"cpu_milli", r.GetCpuMilli(), math.MaxInt64},
		{"memory_bytes", r.GetMemoryBytes(), math.MaxInt64},
		{"gpu", r.GetGpu(), maxGPU},
		{"gpu_request.memory_bytes", r.GetGpuRequest().GetMemoryBytes(), math.MaxInt64},
	} {
		if err := inRange(field+"."+f.name, f.value, f.max); err != nil {
			return err
		}
	}
	g := r.GetGpuRequest()
	if g == nil {
		return nil
	}
	field += ".gpu_request"
	share := g.GetShareMilli()
	switch {
	case r.GetGpu() == 0:
		return invalid("%s says what the GPUs of a task are, but resources.gpu is 0: give it 1 or more", field)
	case share != 0 && (share < minShare || share > wholeShare):
		return invalid("%s.share_milli %d must be from %d to %d, or 0 for a whole device", field, share, minShare, wholeShare)
	case len(g.GetModel()) > maxModel || !utf8.ValidString(g.GetModel()) || strings.ContainsFunc(g.GetModel(), unicode.IsControl):
		return invalid("%s.model %q must be at most %d bytes of text: words of the device's name", field, clip(g.GetModel()), maxModel)
	case g.GetMigProfile() != "" && !migRE.MatchString(g.GetMigProfile()):
		return invalid("%s.mig_profile %q is no profile such as 1g.18gb", field, clip(g.GetMigProfile()))
	case g.GetMigProfile() != "" && (g.GetAuto() || share != 0 && share != wholeShare):
		return invalid("%s.mig_profile %s is a part of a GPU already: it takes no share_milli and no auto", field, g.GetMigProfile())
	case g.GetMigProfile() != "" && g.GetMemoryBytes() != 0:
		return invalid("%s.mig_profile %s says how much memory it has: it takes no memory_bytes", field, g.GetMigProfile())
	case g.GetAuto() && !array:
		return invalid("%s.auto learns from the first tasks of an array, and this is none: give it a share_milli", field)
	case g.GetAuto() && (r.GetGpu() != 1 || share != 0 || g.GetMemoryBytes() != 0):
		return invalid("%s.auto finds out the share and memory of one GPU: it takes gpu = 1, no share_milli and no memory_bytes", field)
	}
	return nil
}

func checkPlacement(spec *volleyv1.JobSpec) error {
	p := spec.GetPlacement()
	for _, f := range []struct{ field, value string }{{"pool", p.GetPool()}, {"zone", p.GetZone()}} {
		if f.value != "" && !nameRE.MatchString(f.value) {
			return invalid("placement.%s %q: 1 to 128 letters, digits, '-', '_' and '.', beginning with a letter or digit", f.field, clip(f.value))
		}
	}
	if _, ok := volleyv1.PlacementStrategy_name[int32(p.GetStrategy())]; !ok {
		return invalid("placement.strategy %s is not known", p.GetStrategy())
	}
	return labelList("placement.labels", p.GetLabels())
}

// checkMultiNode validates a multi-node job, and the program, environment and
// resources of each of its groups.
func checkRanks(spec *volleyv1.JobSpec) error {
	m := spec.GetMultiNode()
	if m == nil {
		return nil
	}
	if err := sharding.CheckRanks(spec); err != nil {
		return invalid("%s", err)
	}
	for n, g := range m.GetGroups() {
		field := sharding.GroupField(n)
		if err := checkProgram(field, g.GetCommand(), g.GetRun()); err != nil {
			return err
		}
		if err := checkEnv(field, g.GetEnv()); err != nil {
			return err
		}
		if err := resources(field+"resources", g.GetResources(), false); err != nil {
			return err
		}
	}
	return nil
}
