// SPDX-License-Identifier: Apache-2.0

package queuelimits

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// setting is one value of a job that a queue may limit.
type setting struct {
	key       string // as in a job file
	limit     int    // position in the result of Of
	value     *int64
	fromQueue *bool
}

// settingsOf points into the spec. A group of nodes without resources has those of the job.
func settingsOf(spec *volleyv1.JobSpec) []setting {
	list := []setting{{"timeout", timeout, &spec.TimeoutMs, &spec.TimeoutFromQueue}}
	add := func(key string, r *volleyv1.Resources) {
		list = append(list, setting{key + ".memory", memory, &r.MemoryBytes, &r.MemoryFromQueue}, setting{key + ".disk", disk, &r.DiskBytes, &r.DiskFromQueue})
	}
	add("resources", cmp.Or(spec.GetResources(), &volleyv1.Resources{}))
	for i, group := range spec.GetMultiNode().GetGroups() {
		if group.GetResources() != nil {
			add(fmt.Sprintf("multiNode.groups[%d].resources", i), group.GetResources())
		}
	}
	return list
}

func hasValuesFromQueue(spec *volleyv1.JobSpec) bool {
	has := func(r *volleyv1.Resources) bool { return r.GetMemoryFromQueue() || r.GetDiskFromQueue() }
	return spec.GetTimeoutFromQueue() || has(spec.GetResources()) ||
		slices.ContainsFunc(spec.GetMultiNode().GetGroups(), func(g *volleyv1.NodeGroup) bool { return has(g.GetResources()) })
}

// fillIn replaces the messages in spec that it changes, since other specs may share them.
func fillIn(q *volleyv1.Queue, spec *volleyv1.JobSpec) {
	spec.Resources = cmp.Or(proto.CloneOf(spec.GetResources()), &volleyv1.Resources{})
	spec.MultiNode = proto.CloneOf(spec.GetMultiNode())
	for _, s := range settingsOf(spec) {
		if *s.value == 0 || *s.fromQueue {
			*s.value = Of(q)[s.limit].Implied()
			*s.fromQueue = *s.value != 0
		}
	}
	if proto.Size(spec.GetResources()) == 0 {
		spec.Resources = nil
	}
}

// Apply gives a new job the values that it lacks, and refuses it if one is above its maximum. q may be nil.
func Apply(q *volleyv1.Queue, spec *volleyv1.JobSpec) error {
	if spec.GetFlow() == nil && (AreSet(q) || hasValuesFromQueue(spec)) {
		fillIn(q, spec)
	}
	return CheckMaxima(q, spec)
}

// CheckMaxima refuses a job that is above a maximum, or has no value where there is one.
func CheckMaxima(q *volleyv1.Queue, spec *volleyv1.JobSpec) error {
	if spec.GetFlow() != nil || !AreSet(q) {
		return nil
	}
	for _, s := range settingsOf(spec) {
		if l := Of(q)[s.limit]; l.Max != 0 && (*s.value == 0 || *s.value > l.Max) {
			return fmt.Errorf("queue %q allows a %s of at most %s, and the job has %s", q.GetName(), s.key, l.FormatValue(l.Max), l.FormatValue(*s.value))
		}
	}
	return nil
}

// CheckTimeout is CheckMaxima for the new timeout of a job, in milliseconds. q may be nil.
func CheckTimeout(q *volleyv1.Queue, ms int64) error {
	if l := Of(q)[timeout]; l.Max != 0 && (ms == 0 || ms > l.Max) {
		return fmt.Errorf("queue %q allows a timeout of at most %s, and the job would have %s", q.GetName(), l.FormatValue(l.Max), l.FormatValue(ms))
	}
	return nil
}

// DescribeGiven lists the values that a job has from its queue; empty: it has none.
func DescribeGiven(spec *volleyv1.JobSpec) string {
	if !hasValuesFromQueue(spec) {
		return ""
	}
	var given []string
	for _, s := range settingsOf(spec) {
		if *s.fromQueue {
			given = append(given, s.key+" "+Of(nil)[s.limit].FormatValue(*s.value))
		}
	}
	return strings.Join(given, ", ")
}

// HaveSameValues reports whether two jobs agree in all that a queue can limit.
func HaveSameValues(a, b *volleyv1.JobSpec) bool {
	return slices.EqualFunc(settingsOf(a), settingsOf(b), func(x, y setting) bool { return *x.value == *y.value })
}

// AsSubmitted returns a job without the values that its queue has given it. The result shares memory with spec.
func AsSubmitted(spec *volleyv1.JobSpec) *volleyv1.JobSpec {
	if !hasValuesFromQueue(spec) {
		return spec
	}
	own := &volleyv1.JobSpec{}
	for field, value := range spec.ProtoReflect().Range {
		own.ProtoReflect().Set(field, value)
	}
	fillIn(nil, own)
	return own
}
