// SPDX-License-Identifier: Apache-2.0

package definition

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Overrides are what a submitter changes in a definition. Commands and variables are templates: see [Escape].
type Overrides struct {
	// Settings is a copy of the definition's spec with the submitter's resources, retries, tags and the like.
	Settings *volleyv1.JobSpec
	// Command, unless it is empty, replaces the command or script.
	Command []string
	// Env and Secrets replace variables and secrets of their names. The last of a name counts, and a secret wins.
	Env        []*volleyv1.EnvVar
	Secrets    []*volleyv1.Secret
	Parameters map[string]string
	// AsOnAWS allows unknown and missing parameters, and replaces Ref::name in Env too.
	AsOnAWS bool
}

// NewJob makes a job of a definition, and changes neither argument. The job's image may have a name only, and
// secrets that are not overridden have no values.
func NewJob(d *volleyv1.Definition, o Overrides) (*volleyv1.JobSpec, error) {
	spec, values := proto.CloneOf(o.Settings), Merge(d.GetParameters(), o.Parameters)
	spec.Origin = &volleyv1.Origin{Definition: ID(d)}
	if len(o.Command) > 0 {
		spec.Command, spec.Run = slices.Clone(o.Command), ""
	}
	variables := proto.CloneOf(&volleyv1.JobSpec{Env: o.Env, Secrets: o.Secrets})
	if o.AsOnAWS {
		setVariables(spec, variables)
		return spec, Bind(spec, values)
	}
	// The checks come first, since they look for the references that Bind replaces.
	err := cmp.Or(CheckKnown(spec, d.GetParameters(), o.Parameters), CheckComplete(spec, values), Bind(spec, values))
	setVariables(spec, variables)
	return spec, err
}

func setVariables(spec, given *volleyv1.JobSpec) {
	last := map[string]proto.Message{}
	for _, v := range given.GetEnv() {
		last[v.GetName()] = v
	}
	for _, s := range given.GetSecrets() {
		last[s.GetName()] = s
	}
	isReplaced := func(name string, m proto.Message) bool { return last[name] != nil && last[name] != m }
	spec.Env = slices.DeleteFunc(append(spec.Env, given.GetEnv()...), func(v *volleyv1.EnvVar) bool { return isReplaced(v.GetName(), v) })
	spec.Secrets = slices.DeleteFunc(append(spec.Secrets, given.GetSecrets()...), func(s *volleyv1.Secret) bool { return isReplaced(s.GetName(), s) })
}

// Escape returns what to put into a command or variable of a spec without JobSpec.aws, so that tasks get the text
// with its braces. Bind still replaces Ref::name in it.
func Escape(text string) string { return sharding.EscapeTemplate(text) }
