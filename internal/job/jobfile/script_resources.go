// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/batchscript"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// taskShare is the part of a script's request that one task has.
type taskShare struct{ nodes, ranks int64 }

// shareOfTask is one node, but on the user's own machine one task stands for all.
func shareOfTask(r batchscript.Request, place scriptPlace) taskShare {
	if place == onOwnMachine {
		return taskShare{int64(r.Nodes), int64(r.Ranks)}
	}
	return taskShare{1, int64(r.RanksPerNode)}
}

// listResources returns the keys below `resources` for a request. Setting.Typed is only the name of an option.
func listResources(r batchscript.Request, place scriptPlace) []Setting {
	share := shareOfTask(r, place)
	settings := []Setting{{"--cpus-per-task", "resources.cpu", fmt.Sprint(share.ranks * int64(r.CPUsPerRank))}}
	if r.MemoryPerNode > 0 {
		settings = append(settings, Setting{"--mem", "resources.memory", fmt.Sprint(share.nodes*r.MemoryPerNode, "MiB")})
	}
	gpus := share.nodes * int64(r.GPUsPerNode)
	switch {
	case gpus > 0 && r.GPUType != "" && place != onOwnMachine:
		model := strconv.Quote(strings.ReplaceAll(r.GPUType, "_", " "))
		settings = append(settings, Setting{"--gres", "resources.gpu", fmt.Sprintf("{count: %d, model: %s}", gpus, model)})
	case gpus > 0:
		settings = append(settings, Setting{"--gres", "resources.gpu", fmt.Sprint(gpus)})
	}
	if r.Exclusive {
		settings = append(settings, Setting{"--exclusive", "resources.exclusive", "true"})
	}
	return settings
}

// cutToFit lowers the CPUs and the memory of a script's job to those of a machine. With less, the script may need
// longer, so its time limit goes too. It returns nil if the job fits.
func cutToFit(spec *volleyv1.JobSpec, machine *volleyv1.Resources) *volleyv1.Finding {
	r := spec.GetResources()
	var cuts []string
	if most := machine.GetCpuMilli(); most > 0 && r.GetCpuMilli() > most {
		cuts = append(cuts, fmt.Sprintf("%g of the %g CPUs", float64(most)/1000, float64(r.GetCpuMilli())/1000))
		r.CpuMilli = most
	}
	if most := machine.GetMemoryBytes(); most > 0 && r.GetMemoryBytes() > most {
		cuts = append(cuts, fmt.Sprintf("%s of the %s of memory", render.Bytes(most), render.Bytes(r.GetMemoryBytes())))
		r.MemoryBytes = most
	}
	if len(cuts) == 0 {
		return nil
	}
	message := "on this machine the script gets " + strings.Join(cuts, " and ") + " that it asks for"
	if spec.GetTimeoutMs() > 0 {
		message += ", so --time only warns, and no --signal is sent"
	}
	spec.BatchScript.IsCutToFit = true
	spec.TimeoutMs = 0
	return finding.ScriptCutToFit.New("", message)
}

// listGrantedOptions returns the options in which a job differs from its script's request, after a cut or an override.
// The script's variables then say what it has.
func listGrantedOptions(r batchscript.Request, place scriptPlace, granted *volleyv1.Resources) batchscript.Options {
	share := shareOfTask(r, place)
	options := batchscript.Options{}
	if cpus := max(granted.GetCpuMilli()/1000/share.ranks, 1); cpus != int64(r.CPUsPerRank) {
		options["--cpus-per-task"] = fmt.Sprint(cpus)
	}
	if mebibytes := (granted.GetMemoryBytes() >> 20) / share.nodes; mebibytes != r.MemoryPerNode {
		options["--mem"] = fmt.Sprint(mebibytes)
	}
	if gpus := granted.GetGpu() / share.nodes; gpus != int64(r.GPUsPerNode) {
		options["--gpus-per-node"] = fmt.Sprint(gpus)
	}
	return options
}
