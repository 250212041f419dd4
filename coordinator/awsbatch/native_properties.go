// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"cmp"
	"math"
	"slices"
	"strconv"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// propertiesOfSpec describes a job or definition that was made from a job file, as far as AWS has words
// for it. The result is for showing: jobSpec does not give the same job back.
func propertiesOfSpec(call *Call, spec *volleyv1.JobSpec) *jobProperties {
	p := &jobProperties{Type: "container", RetryStrategy: retryStrategyOf(spec.GetRetry())}
	if ms := spec.GetTimeoutMs(); ms > 0 {
		p.Timeout = &jobTimeout{AttemptDurationSeconds: new(roundUpTo32(ms, 1000))}
	}
	if spec.GetPriority() != 0 {
		p.SchedulingPriority = new(spec.GetPriority())
	}
	m := spec.GetMultiNode()
	if m == nil {
		p.ContainerProperties = containerOfSpec(call, spec, nil)
		return p
	}
	nodes := &nodeProperties{NumNodes: int(m.GetNodes()), MainNode: int(m.GetMainNode())}
	// Later groups win whatever their width, so the ranges are written without overlaps.
	groups := make([]*volleyv1.NodeGroup, min(m.GetNodes(), maxNodes))
	for _, g := range m.GetGroups() {
		for node := int(g.GetFirst()); node < min(int(g.GetFirst())+int(g.GetCount()), len(groups)); node++ {
			groups[node] = g
		}
	}
	for first, end := 0, 1; first < len(groups); end++ {
		if end == len(groups) || groups[end] != groups[first] {
			nodes.NodeRangeProperties = append(nodes.NodeRangeProperties, nodeRange{
				TargetNodes: strconv.Itoa(first) + ":" + strconv.Itoa(end-1), Container: containerOfSpec(call, spec, groups[first]),
			})
			first = end
		}
	}
	p.Type, p.NodeProperties = "multinode", nodes
	return p
}

// containerOfSpec describes the tasks of a job, or of its group g unless that is nil.
func containerOfSpec(call *Call, spec *volleyv1.JobSpec, g *volleyv1.NodeGroup) *containerProperties {
	c := spec.GetContainer()
	f := containerFields{
		Image: cmp.Or(c.GetImage().GetName(), call.Settings.GetHostImage()), User: c.GetUser(), ReadonlyRootFilesystem: c.GetReadOnly(),
		Command:         spec.GetCommand(),
		LinuxParameters: linuxParameters{SharedMemorySize: roundUpTo32(c.GetSharedMemoryBytes(), mebibyte)},
	}
	if len(g.GetCommand()) > 0 {
		f.Command = g.GetCommand()
	} else if run := cmp.Or(g.GetRun(), spec.GetRun()); run != "" {
		f.Command = []string{"/bin/sh", "-c", run}
	}
	for _, e := range slices.Concat(spec.GetEnv(), g.GetEnv()) {
		f.Environment = append(f.Environment, keyValuePair{Name: e.GetName(), Value: e.GetValue()})
	}
	r := cmp.Or(g.GetResources(), spec.GetResources())
	f.ResourceRequirements = []resourceRequirement{{"VCPU", strconv.FormatFloat(float64(cmp.Or(r.GetCpuMilli(), 1000))/1000, 'f', -1, 64)}}
	if r.GetMemoryBytes() > 0 {
		f.ResourceRequirements = append(f.ResourceRequirements, resourceRequirement{"MEMORY", strconv.Itoa(int(roundUpTo32(r.GetMemoryBytes(), mebibyte)))})
	}
	if r.GetGpu() > 0 {
		f.ResourceRequirements = append(f.ResourceRequirements, resourceRequirement{"GPU", strconv.FormatInt(r.GetGpu(), 10)})
	}
	for i, m := range c.GetMounts() {
		if m.GetSizeBytes() > 0 {
			f.LinuxParameters.Tmpfs = append(f.LinuxParameters.Tmpfs, tmpfs{ContainerPath: m.GetTarget(), Size: roundUpTo32(m.GetSizeBytes(), mebibyte)})
			continue
		}
		name := "volume" + strconv.Itoa(i)
		f.Volumes = append(f.Volumes, volume{Name: name, Host: volumeHost{SourcePath: m.GetSource()}})
		f.MountPoints = append(f.MountPoints, mountPoint{SourceVolume: name, ContainerPath: m.GetTarget(), ReadOnly: m.GetReadOnly()})
	}
	return newContainerProperties(f)
}

// roundUpTo32 returns n in whole units, as one of AWS's integers.
func roundUpTo32(n, unit int64) int32 {
	return int32(min(n/unit+min(n%unit, 1), math.MaxInt32))
}
