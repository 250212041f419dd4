// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/definition"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// overridesOfNativeDefinition translates a request for a definition that was registered from a job file. The job runs as
// it would after `volley submit --definition`, with its placeholders, files and sweep: see awsid.RunsAsOnAws.
func overridesOfNativeDefinition(call *Call, d *volleyv1.Definition, r *submitJobRequest) (*definition.Overrides, error) {
	spec := proto.CloneOf(d.GetSpec())
	if o := r.NodeOverrides; o != nil && (o.NumNodes != nil || len(o.NodePropertyOverrides) > 0) {
		return nil, clientError("nodeOverrides cannot be used: job definition %s is from a job file. Use parameters, or register it through this endpoint", definition.ID(d))
	}
	// It refuses the overrides that do not fit the type.
	if _, err := propertiesOfSpec(call, spec).withOverrides(&r.jobOverrides); err != nil {
		return nil, err
	}
	if err := overrideJobSettings(call, spec, &r.jobOverrides); err != nil {
		return nil, err
	}
	o := cmp.Or(r.ContainerOverrides, &containerOverrides{})
	if err := overrideResources(spec, o); err != nil {
		return nil, err
	}
	overrides := &definition.Overrides{Settings: spec}
	for _, word := range o.Command {
		overrides.Command = append(overrides.Command, definition.Escape(word))
	}
	return overrides, overrideEnvironment(call, overrides, d, o.Environment)
}

// overrideJobSettings applies the overrides that are not about the container.
func overrideJobSettings(call *Call, spec *volleyv1.JobSpec, o *jobOverrides) error {
	// They are checked and translated as those of any job.
	const memoryMiB = 1024
	standIn := &jobProperties{Type: "container", ContainerProperties: newContainerProperties(containerFields{Image: "any", Vcpus: new(int32(1)), Memory: new(int32(memoryMiB))})}
	p, err := standIn.withOverrides(&jobOverrides{
		RetryStrategy: o.RetryStrategy, Timeout: o.Timeout, SchedulingPriorityOverride: o.SchedulingPriorityOverride,
		ConsumableResourcePropertiesOverride: o.ConsumableResourcePropertiesOverride,
	})
	if err != nil {
		return err
	}
	given, err := p.jobSpec(call, spec.GetName())
	if err != nil {
		return err
	}
	spec.Retry, spec.TimeoutMs = cmp.Or(given.GetRetry(), spec.GetRetry()), cmp.Or(given.GetTimeoutMs(), spec.GetTimeoutMs())
	if o.SchedulingPriorityOverride != nil {
		spec.Priority = given.GetPriority()
	}
	// The limits of a job file may guard a server. An override must not take them away.
	spec.Limits = mergeByKey(spec.GetLimits(), given.GetLimits(), (*volleyv1.LimitUse).GetName)
	return nil
}

func overrideResources(spec *volleyv1.JobSpec, o *containerOverrides) error {
	given, err := newContainerProperties(containerFields{Vcpus: o.Vcpus, Memory: o.Memory, ResourceRequirements: o.ResourceRequirements}).nativeResources()
	if err != nil {
		return err
	}
	r := cmp.Or(spec.GetResources(), &volleyv1.Resources{})
	r.CpuMilli, r.MemoryBytes = cmp.Or(given.GetCpuMilli(), r.GetCpuMilli()), cmp.Or(given.GetMemoryBytes(), r.GetMemoryBytes())
	if slices.ContainsFunc(o.ResourceRequirements, func(q resourceRequirement) bool { return q.Type == "GPU" }) {
		if r.Gpu = given.GetGpu(); r.GetGpu() == 0 {
			r.GpuRequest = nil
		}
	}
	spec.Resources = r
	return nil
}

// overrideEnvironment also takes from the overrides what `volley submit` takes from its own environment: the values
// of the definition's secrets and passed variables. Those that the settings have are left to the coordinator.
func overrideEnvironment(call *Call, o *definition.Overrides, d *volleyv1.Definition, given []keyValuePair) error {
	values := make(map[string]string, len(given))
	for _, e := range given {
		values[e.Name] = e.Value
	}
	isPattern := func(name string) bool { return strings.Contains(name, "*") } // which may match nothing
	needed, isSecret := slices.DeleteFunc(slices.Clone(d.GetPassEnv()), isPattern), map[string]bool{}
	for _, s := range o.Settings.GetSecrets() {
		s.Value, isSecret[s.GetName()] = values[s.GetName()]
		needed = append(needed, s.GetName())
	}
	for _, name := range needed {
		if _, ok := values[name]; !ok && !hasTaskVariable(call.Settings, name) {
			return clientError("Job definition %s needs a value for the variable %s: add it to containerOverrides.environment, or store it with `volley aws set`", definition.ID(d), name)
		}
	}
	o.Settings.Secrets = slices.DeleteFunc(o.Settings.Secrets, func(s *volleyv1.Secret) bool { return !isSecret[s.GetName()] })
	for _, e := range given {
		if !isSecret[e.Name] {
			o.Env = append(o.Env, &volleyv1.EnvVar{Name: e.Name, Value: definition.Escape(e.Value)})
		}
	}
	o.Env = mergeByKey(o.Settings.GetEnv(), o.Env, (*volleyv1.EnvVar).GetName) // variables keep their places
	return nil
}

// hasTaskVariable reports whether the settings have a variable or a secret of that name.
func hasTaskVariable(settings *volleyv1.AwsSettings, name string) bool {
	return slices.ContainsFunc(settings.GetTaskEnv(), func(e *volleyv1.EnvVar) bool { return e.GetName() == name }) ||
		slices.ContainsFunc(settings.GetTaskSecrets(), func(s *volleyv1.Secret) bool { return s.GetName() == name })
}
