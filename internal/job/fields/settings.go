// SPDX-License-Identifier: Apache-2.0

package fields

import (
	"cmp"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/volley-batch/volley/internal/job/builtin"
	"github.com/volley-batch/volley/internal/job/queuelimits"
	"github.com/volley-batch/volley/internal/job/shellenv"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// DifferingSettings returns the keys, such as "grace" or "steps.train.checkpoint.every", in which a job that a user
// wants differs from a stored one. It compares all fields but those that the table exempts. Whether the two do the same
// work is for the coordinator's plan to say.
//
// The values of a secret are compared only if both specs have one, and the API returns none. So a client that has a
// plan should use its DifferingSettings, which the coordinator makes with this function and the values.
func DifferingSettings(stored, wanted *volleyv1.JobSpec) []string {
	was := queuelimits.AsSubmitted(stored)
	is := queuelimits.AsSubmitted(wanted)
	c := comparison{hadQueueValues: was != stored || is != wanted}
	c.compareJobs(was, is)
	return c.keys
}

// comparison collects keys, each once.
type comparison struct {
	keys []string
	// prefix is that of the step that is being compared, such as "steps.train.".
	prefix string
	// hadQueueValues: it is no longer known whether a job came with empty resources or with none.
	hadQueueValues bool
}

func (c *comparison) note(key string) {
	if !slices.Contains(c.keys, c.prefix+key) {
		c.keys = append(c.keys, c.prefix+key)
	}
}

func (c *comparison) compareJobs(stored, wanted *volleyv1.JobSpec) {
	for _, r := range rowsByMessage()["JobSpec"] {
		switch r.name {
		case "queue":
			if cmp.Or(stored.GetQueue(), builtin.Queue) != cmp.Or(wanted.GetQueue(), builtin.Queue) {
				c.note(r.key)
			}
		case "group": // without one, the coordinator chooses the submitter's first
			if wanted.GetGroup() != "" && wanted.GetGroup() != stored.GetGroup() {
				c.note(r.key)
			}
		case "resources":
			if !c.hadQueueValues || proto.Size(stored.GetResources())+proto.Size(wanted.GetResources()) > 0 {
				c.compareField(r, stored.ProtoReflect(), wanted.ProtoReflect(), "")
			}
		case "secrets":
			c.compareSecrets(stored.GetSecrets(), wanted.GetSecrets())
		default:
			c.compareField(r, stored.ProtoReflect(), wanted.ProtoReflect(), "")
		}
	}
}

func (c *comparison) compareSecrets(stored, wanted []*volleyv1.Secret) {
	was := valuesByName(stored)
	is := valuesByName(wanted)
	all := maps.Clone(was)
	maps.Copy(all, is)
	delete(all, shellenv.Secret) // it differs at each submit, and the plan compares the variables that count
	for _, name := range slices.Sorted(maps.Keys(all)) {
		old, wasThere := was[name]
		now, isThere := is[name]
		hasBothValues := old != "" && now != ""
		if wasThere != isThere || (hasBothValues && old != now) {
			c.note("secrets." + name)
		}
	}
}

func valuesByName(secrets []*volleyv1.Secret) map[string]string {
	values := make(map[string]string, len(secrets))
	for _, s := range secrets {
		values[s.GetName()] = s.GetValue()
	}
	return values
}

// compareField compares one field of two messages, which are in a field with the key outer.
func (c *comparison) compareField(r row, stored, wanted protoreflect.Message, outer string) {
	if r.has(planned | incidental) {
		return
	}
	f := stored.Descriptor().Fields().ByName(r.name)
	key := r.keyWithin(outer)
	was := stored.Get(f)
	is := wanted.Get(f)
	switch {
	case stored.Has(f) != wanted.Has(f):
		c.note(key)
	case !stored.Has(f):
	case f.Message() == nil:
		if !was.Equal(is) {
			c.note(key)
		}
	case !f.IsList():
		c.compareMessages(was.Message(), is.Message(), key)
	case was.List().Len() != is.List().Len():
		c.note(key)
	default:
		for i := range was.List().Len() {
			c.compareMessages(was.List().Get(i).Message(), is.List().Get(i).Message(), key)
		}
	}
}

func (c *comparison) compareMessages(stored, wanted protoreflect.Message, key string) {
	switch was := stored.Interface().(type) {
	case *volleyv1.JobSpec:
		is, _ := wanted.Interface().(*volleyv1.JobSpec)
		c.compareJobs(was, is)
		return
	case *volleyv1.FlowStep:
		if is, _ := wanted.Interface().(*volleyv1.FlowStep); is.GetName() != was.GetName() {
			c.note(key)
			return
		}
		defer func(outer string) { c.prefix = outer }(c.prefix)
		c.prefix += "steps." + was.GetName() + "."
	}
	for _, r := range rowsByMessage()[stored.Descriptor().Name()] {
		c.compareField(r, stored, wanted, key)
	}
}
