// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/job/definition"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// propertiesOfJob returns the properties that a job was submitted with, after overrides. Their commands
// may still have Ref::name.
func propertiesOfJob(call *Call, spec *volleyv1.JobSpec) *jobProperties {
	var p jobProperties
	// A client of the native API may have stored any text.
	if text := spec.GetAws().GetJson(); text != "" && awsid.RunsAsOnAws(spec) && json.Unmarshal([]byte(text), &p) == nil {
		return &p
	}
	return propertiesOfSpec(call, spec)
}

// jobTemplate is what never changes of a job's detail, as JSON. It has nothing that depends on the region, and
// is not written to. Members begin with a comma. The zero value has none.
type jobTemplate struct {
	// members are those of the job and of all its tasks.
	members []byte
	// nodeProperties is that member of a multi-node job.
	nodeProperties []byte
	// warningTags begin its tags, without a comma. SDKs drop members that they do not know, and take reasons for errors.
	warningTags []byte
	// containers are in the order of their tasks.
	containers []containerTemplate
	// mainNode is the index of the task that decides a multi-node job.
	mainNode     uint64
	hasLimits    bool
	vcpusPerTask float64
}

// containerTemplate is the container of some tasks.
type containerTemplate struct {
	// firstTask is the first index that it is for.
	firstTask uint64
	// environment has the elements of that list, and members all others.
	environment, members []byte
	// ecsTask has the members of the task but its containers, and name is that of the container. It is nil unless
	// the job has ecsProperties.
	ecsTask []byte
	name    string
	// streamPrefix begins the names of its log streams. It is escaped.
	streamPrefix string
	// vcpus is what it asks for; 0: it does not say.
	vcpus float64
}

// runMembers are those of a container or an ECS task that jobWriter writes.
var runMembers = []string{"environment", "containers", "exitCode", "reason", "logStreamName", "taskArn", "containerInstanceArn", "networkInterfaces"}

func newJobTemplate(call *Call, job *volleyv1.Job, spec *volleyv1.JobSpec) *jobTemplate {
	ranks := uint64(max(spec.GetMultiNode().GetRanksPerNode(), 1))
	t := &jobTemplate{mainNode: uint64(spec.GetMultiNode().GetMainNode()) * ranks, hasLimits: len(spec.GetLimits()) > 0, vcpusPerTask: meanVCPUs(spec)}
	if job.GetHidden() {
		return t
	}
	p, parameters := propertiesOfJob(call, spec), definition.Merge(spec.GetOrigin().GetParameters(), nil)
	p.fillDefaults()
	for n, warning := range finding.Sentences(JobFindings(spec)) {
		t.warningTags = appendString(appendInt(t.warningTags, `,"volley:warning-`, uint64(n+1)), `":`, warning)
	}
	t.warningTags = bytes.TrimPrefix(t.warningTags, []byte(","))
	b := appendValue(nil, `,"parameters":`, parameters)
	b = appendValue(b, `,"propagateTags":`, p.PropagateTags != nil && *p.PropagateTags)
	b = appendValue(b, `,"platformCapabilities":`, append([]string{}, p.PlatformCapabilities...))
	b = appendValue(b, `,"retryStrategy":`, p.RetryStrategy)
	b = appendValue(b, `,"timeout":`, p.Timeout)
	b = appendValue(b, `,"schedulingPriority":`, p.SchedulingPriority)
	b = appendValue(b, `,"consumableResourceProperties":`, p.ConsumableResourceProperties)
	t.members = appendValue(b, `,"eksProperties":`, p.EksProperties)

	if p.NodeProperties == nil {
		t.containers = []containerTemplate{newContainerTemplate(job, nodeRange{Container: p.ContainerProperties, EcsProperties: p.EcsProperties}, parameters)}
		return t
	}
	t.nodeProperties = appendValue(nil, `,"nodeProperties":`, p.NodeProperties)
	spans, _ := p.NodeProperties.nodeSpans() // invalid properties have no nodes
	for _, s := range spans {
		c := newContainerTemplate(job, p.NodeProperties.NodeRangeProperties[s.index], parameters)
		c.firstTask = uint64(s.first) * ranks
		t.containers = append(t.containers, c)
	}
	return t
}

func newContainerTemplate(job *volleyv1.Job, r nodeRange, parameters map[string]string) containerTemplate {
	c := cmp.Or(r.firstContainer(), &containerProperties{})
	t := containerTemplate{name: c.Name, streamPrefix: escaped(logStreamPrefix(job, c.LogConfiguration.Options))}
	if resources, err := c.nativeResources(); err == nil {
		t.vcpus = float64(resources.GetCpuMilli()) / 1000
	}
	members := c.withEmptyLists()
	if bound := (&volleyv1.JobSpec{Aws: &volleyv1.AwsJob{}, Command: slices.Clone(c.Command)}); len(c.Command) > 0 && definition.Bind(bound, parameters) == nil {
		members["command"] = mustMarshal(bound.GetCommand())
	}
	if r.EcsProperties != nil && len(r.EcsProperties.TaskProperties) > 0 {
		t.ecsTask = appendMembers([]byte{}, r.EcsProperties.TaskProperties[0].members)
		delete(members, "volumes")
	}
	t.members = appendMembers(nil, members)
	if len(c.Environment) > 0 {
		list := mustMarshal(c.Environment)
		t.environment = list[1 : len(list)-1]
	}
	return t
}

func appendMembers(b []byte, o jsonObject) []byte {
	for _, key := range slices.Sorted(maps.Keys(o)) {
		if !slices.Contains(runMembers, key) {
			b = append(append(appendString(b, ",", key), ':'), o[key]...)
		}
	}
	return b
}

// meanVCPUs returns what a task of the job asks for. The nodes of a multi-node job may differ.
func meanVCPUs(spec *volleyv1.JobSpec) float64 {
	milli := slices.Repeat([]int64{spec.GetResources().GetCpuMilli()}, int(min(max(spec.GetMultiNode().GetNodes(), 1), maxNodes)))
	for _, g := range spec.GetMultiNode().GetGroups() {
		for node := int(g.GetFirst()); node < min(int(g.GetFirst()+g.GetCount()), len(milli)); node++ {
			milli[node] = cmp.Or(g.GetResources(), spec.GetResources()).GetCpuMilli()
		}
	}
	sum := 0.0
	for _, m := range milli {
		sum += float64(cmp.Or(m, 1000))
	}
	return sum / 1000 / float64(len(milli))
}

// containerOf returns the container of a task; an empty one if nothing is known of it.
func (t *jobTemplate) containerOf(index uint64) *containerTemplate {
	for n := len(t.containers) - 1; n >= 0; n-- {
		if t.containers[n].firstTask <= index {
			return &t.containers[n]
		}
	}
	return &containerTemplate{}
}

// size estimates its memory in bytes, with that of its place in a cache.
func (t *jobTemplate) size() int {
	const overhead = 200
	size := overhead + cap(t.members) + cap(t.warningTags) + cap(t.nodeProperties)
	for _, c := range t.containers {
		size += overhead + cap(c.environment) + cap(c.members) + cap(c.ecsTask) + len(c.streamPrefix)
	}
	return size
}
