// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const maxSchedulingPriority = 9999

// jobProperties are the members of a job definition that say how its jobs run. Requests and responses embed
// it. What a client has left out is nil, and is left out again.
type jobProperties struct {
	Type                         string                        `json:"type,omitzero"`
	ContainerProperties          *containerProperties          `json:"containerProperties,omitzero"`
	NodeProperties               *nodeProperties               `json:"nodeProperties,omitzero"`
	EcsProperties                *ecsProperties                `json:"ecsProperties,omitzero"`
	EksProperties                jsonObject                    `json:"eksProperties,omitzero"`
	RetryStrategy                *retryStrategy                `json:"retryStrategy,omitzero"`
	Timeout                      *jobTimeout                   `json:"timeout,omitzero"`
	SchedulingPriority           *int32                        `json:"schedulingPriority,omitzero"`
	PlatformCapabilities         []string                      `json:"platformCapabilities,omitzero"`
	PropagateTags                *bool                         `json:"propagateTags,omitzero"`
	ConsumableResourceProperties *consumableResourceProperties `json:"consumableResourceProperties,omitzero"`
}

// jobOverrides are the members of SubmitJob that change the properties of its definition.
type jobOverrides struct {
	ContainerOverrides                   *containerOverrides           `json:"containerOverrides,omitzero"`
	NodeOverrides                        *nodeOverrides                `json:"nodeOverrides,omitzero"`
	EcsPropertiesOverride                *ecsPropertiesOverride        `json:"ecsPropertiesOverride,omitzero"`
	EksPropertiesOverride                jsonObject                    `json:"eksPropertiesOverride,omitzero"`
	RetryStrategy                        *retryStrategy                `json:"retryStrategy,omitzero"`
	Timeout                              *jobTimeout                   `json:"timeout,omitzero"`
	SchedulingPriorityOverride           *int32                        `json:"schedulingPriorityOverride,omitzero"`
	PropagateTags                        *bool                         `json:"propagateTags,omitzero"`
	ConsumableResourcePropertiesOverride *consumableResourceProperties `json:"consumableResourcePropertiesOverride,omitzero"`
}

type jobTimeout struct {
	AttemptDurationSeconds *int32 `json:"attemptDurationSeconds,omitzero"`
}

// withOverrides returns the properties of a job. It does not change p, but shares parts with it.
func (p *jobProperties) withOverrides(o *jobOverrides) (_ *jobProperties, err error) {
	out := *p
	// Clients send empty overrides whatever the definition is.
	hasContainer := o.ContainerOverrides != nil && !o.ContainerOverrides.isEmpty()
	switch {
	case hasContainer && p.NodeProperties != nil:
		return nil, clientError("Container overrides cannot be used with a multi-node job definition: use nodeOverrides")
	case hasContainer && p.ContainerProperties == nil:
		return nil, clientError("Container overrides need a job definition with containerProperties: use ecsPropertiesOverride or eksPropertiesOverride")
	case o.NodeOverrides != nil && (o.NodeOverrides.NumNodes != nil || len(o.NodeOverrides.NodePropertyOverrides) > 0) && p.NodeProperties == nil:
		return nil, clientError("Node overrides need a job definition of the type multinode")
	case o.EcsPropertiesOverride != nil && len(o.EcsPropertiesOverride.TaskProperties) > 0 && p.EcsProperties == nil:
		return nil, clientError("ecsPropertiesOverride needs a job definition with ecsProperties")
	case len(o.EksPropertiesOverride) > 0 && p.EksProperties == nil:
		return nil, clientError("eksPropertiesOverride needs a job definition with eksProperties")
	case hasContainer:
		out.ContainerProperties = p.ContainerProperties.withOverrides(o.ContainerOverrides)
	case p.NodeProperties != nil:
		out.NodeProperties, err = p.NodeProperties.withOverrides(o.NodeOverrides)
	case p.EcsProperties != nil:
		out.EcsProperties, err = p.EcsProperties.withOverrides(o.EcsPropertiesOverride)
	}
	if s := o.RetryStrategy; s != nil && (s.Attempts != nil || len(s.EvaluateOnExit) > 0) {
		out.RetryStrategy = s
	}
	if o.Timeout != nil && o.Timeout.AttemptDurationSeconds != nil {
		out.Timeout = o.Timeout
	}
	out.SchedulingPriority = cmp.Or(o.SchedulingPriorityOverride, p.SchedulingPriority)
	out.PropagateTags = cmp.Or(o.PropagateTags, p.PropagateTags)
	out.ConsumableResourceProperties = cmp.Or(o.ConsumableResourcePropertiesOverride, p.ConsumableResourceProperties)
	return &out, err
}

// containerOf returns the container of a node, which is 0 unless the job has several. It is nil for eksProperties.
func (p *jobProperties) containerOf(node int) *containerProperties {
	if p.NodeProperties == nil {
		return nodeRange{Container: p.ContainerProperties, EcsProperties: p.EcsProperties}.firstContainer()
	}
	if r := p.NodeProperties.rangeOf(node); r != nil {
		return r.firstContainer()
	}
	return nil
}

// allRanges returns the job's own container as a range, and its node ranges.
func (p *jobProperties) allRanges() []nodeRange {
	own := nodeRange{Container: p.ContainerProperties, EcsProperties: p.EcsProperties, EksProperties: p.EksProperties}
	return append([]nodeRange{own}, cmp.Or(p.NodeProperties, &nodeProperties{}).NodeRangeProperties...)
}

// fillDefaults adds what AWS describes although it was not sent. p must share nothing with other properties.
func (p *jobProperties) fillDefaults() {
	for _, r := range p.allRanges() {
		if r.Container != nil {
			r.Container.members = r.Container.withEmptyLists()
		}
		for i, task := range cmp.Or(r.EcsProperties, &ecsProperties{}).TaskProperties {
			r.EcsProperties.TaskProperties[i].members = task.members.withDefault("[]", "volumes")
			for _, c := range task.Containers {
				if c != nil {
					c.members = c.withEmptyLists()
					delete(c.members, "volumes")
				}
			}
		}
	}
	if c := p.ContainerProperties; c != nil && slices.Contains(p.PlatformCapabilities, "FARGATE") {
		const member = "fargatePlatformConfiguration"
		c.members[member] = mustMarshal(c.members.objectAt(member).withDefault(`"LATEST"`, "platformVersion"))
	}
}

func (p *jobProperties) warnings(call *Call) []*volleyv1.Finding {
	c := p.containerOf(0)
	return findWarnings(string(mustMarshal(p)), situation{onHost: c != nil && c.Image == call.Settings.GetHostImage()})
}

// jobSpec validates the properties and returns their job, for a definition or a submit. The caller adds
// queue, array, dependencies and tags, and replaces the parameters in the commands.
//
// The image has only its name, and the command may be empty: the coordinator resolves both when the job is
// submitted, see AwsJob. What Volley cannot do is accepted, as AWS accepts it, and becomes AwsJob.start_error.
func (p *jobProperties) jobSpec(call *Call, name string) (spec *volleyv1.JobSpec, err error) {
	if err := p.checkShape(); err != nil {
		return nil, err
	}
	if p.NodeProperties != nil {
		spec, err = multiNodeSpec(p.NodeProperties)
	} else {
		spec, err = containerSpec(nodeRange{Container: p.ContainerProperties, EcsProperties: p.EcsProperties, EksProperties: p.EksProperties})
	}
	if err != nil {
		return nil, err
	}
	if r := spec.GetResources(); p.ContainerProperties != nil && p.NodeProperties == nil {
		if r.GetMemoryBytes() == 0 {
			return nil, clientError("containerProperties must contain memory, or MEMORY in resourceRequirements")
		}
		if r.GetCpuMilli() == 0 {
			return nil, clientError("containerProperties must contain vcpus, or VCPU in resourceRequirements")
		}
	}
	spec.Name, spec.Aws.IdPrefix, spec.Aws.Region = name, call.JobPrefix, call.Region
	if spec.Retry, err = p.RetryStrategy.nativeRetry(call.Settings); err != nil {
		return nil, err
	}
	if spec.Limits, err = p.ConsumableResourceProperties.limitUses(); err != nil {
		return nil, err
	}
	if spec.GetMultiNode() != nil && len(spec.GetLimits()) > 0 {
		spec.Limits, spec.Aws.StartError = nil, cmp.Or(spec.GetAws().GetStartError(), noConsumablesForNodes)
	}
	if p.Timeout != nil && p.Timeout.AttemptDurationSeconds != nil {
		if spec.TimeoutMs = int64(*p.Timeout.AttemptDurationSeconds) * 1000; spec.GetTimeoutMs() <= 0 {
			return nil, clientError("timeout.attemptDurationSeconds must be at least 1, got %d", *p.Timeout.AttemptDurationSeconds)
		}
	}
	if p.SchedulingPriority != nil {
		if spec.Priority = *p.SchedulingPriority; spec.GetPriority() < 0 || spec.GetPriority() > maxSchedulingPriority {
			return nil, clientError("schedulingPriority must be between 0 and %d, got %d", maxSchedulingPriority, spec.GetPriority())
		}
	}
	return spec, nil
}

// StartError returns why every job of a definition would fail to start, or "". request is that of
// RegisterJobDefinition; it is left to that operation to refuse a bad one.
func StartError(call *Call, request []byte) string {
	var p jobProperties
	if json.Unmarshal(request, &p) != nil {
		return ""
	}
	spec, _ := p.jobSpec(call, "")
	return strings.TrimPrefix(spec.GetAws().GetStartError(), cannotStart)
}

func (p *jobProperties) checkShape() error {
	switch {
	case p.Type != "container" && p.Type != "multinode":
		return clientError("type must be container or multinode, got %.40q", p.Type)
	case p.Type == "multinode" && p.NodeProperties == nil:
		return clientError("nodeProperties must be provided for the type multinode")
	case p.Type == "container" && p.NodeProperties != nil:
		return clientError("nodeProperties cannot be used with the type container")
	}
	for _, platform := range p.PlatformCapabilities {
		if platform != "EC2" && platform != "FARGATE" && platform != "MANAGED_INSTANCES" {
			return clientError("platformCapabilities must be EC2, FARGATE or MANAGED_INSTANCES, got %.40q", platform)
		}
	}
	return nil
}

// containerSpec returns the job that runs the one container of r.
func containerSpec(r nodeRange) (spec *volleyv1.JobSpec, err error) {
	spec = &volleyv1.JobSpec{Aws: &volleyv1.AwsJob{}}
	c := r.Container
	switch hasContainer, hasECS, hasEKS := c != nil, r.EcsProperties != nil, r.EksProperties != nil; {
	case !hasContainer && !hasECS && !hasEKS:
		return nil, clientError("one of containerProperties, ecsProperties and eksProperties must be provided")
	case hasContainer && (hasECS || hasEKS) || hasECS && hasEKS:
		return nil, clientError("only one of containerProperties, ecsProperties and eksProperties can be provided")
	case hasEKS:
		spec.Aws.StartError = cannotStart + "Volley runs no Kubernetes pods: use containerProperties instead of eksProperties"
		return spec, nil
	case hasECS:
		list, err := r.EcsProperties.containers()
		if err != nil {
			return nil, err
		}
		if c = list[0]; len(list) > 1 {
			spec.Aws.StartError = fmt.Sprintf("%sthe task has %d containers, and Volley runs one: start the other programs from its command", cannotStart, len(list))
		}
	}
	if what := c.unsupportedReason(); what != "" && spec.GetAws().GetStartError() == "" {
		spec.Aws.StartError = cannotStart + what
	}
	spec.Command, spec.Env, spec.Aws.Ulimits = slices.Clone(c.Command), c.nativeEnv(), c.nativeUlimits()
	if given := c.RuntimePlatform.CPUArchitecture; given != "" {
		architecture, err := parseEnum("runtimePlatform.cpuArchitecture", given, "X86_64", "ARM64")
		if err != nil {
			return nil, err
		}
		spec.Aws.Platform = map[string]string{"X86_64": "linux/amd64", "ARM64": "linux/arm64"}[architecture]
	}
	spec.GraceMs = int64(max(c.StopTimeout, 0)) * 1000
	if spec.Container, err = c.nativeContainer(); err != nil {
		return nil, err
	}
	if spec.Resources, err = c.nativeResources(); err != nil {
		return nil, err
	}
	spec.Aws.SecretSources, err = c.secretSources()
	return spec, err
}

// cannotStart is how ECS begins the reason of a container that it could not start.
const cannotStart = "CannotStartContainerError: "

const noConsumablesForNodes = cannotStart + "Volley has no consumable resources for multi-node jobs: remove consumableResourceProperties"

// multiNodeSpec returns a job with a node group for each run of nodes that have the same range.
func multiNodeSpec(p *nodeProperties) (*volleyv1.JobSpec, error) {
	spans, err := p.nodeSpans()
	if err != nil {
		return nil, err
	}
	ranges := make([]*volleyv1.JobSpec, len(p.NodeRangeProperties))
	for i, r := range p.NodeRangeProperties {
		if ranges[i], err = containerSpec(r); err != nil {
			return nil, clientError("the node range %.40q: %v", r.TargetNodes, err)
		}
	}
	shareLargestSettings(ranges)
	main := ranges[spans[slices.IndexFunc(spans, func(s nodeSpan) bool { return p.MainNode < s.end })].index]
	spec := &volleyv1.JobSpec{
		Aws: proto.CloneOf(main.GetAws()), Container: proto.CloneOf(main.GetContainer()), Resources: proto.CloneOf(main.GetResources()), GraceMs: main.GetGraceMs(),
		// So that it runs on a laptop too. The coordinator takes ShareWorkers back if it has enough workers.
		MultiNode: &volleyv1.MultiNode{Nodes: uint32(p.NumNodes), MainNode: uint32(p.MainNode), End: volleyv1.GangEnd_GANG_END_MAIN, ShareWorkers: true},
	}
	for _, s := range spans {
		r := ranges[s.index]
		spec.MultiNode.Groups = append(spec.MultiNode.Groups, &volleyv1.NodeGroup{
			First: uint32(s.first), Count: uint32(s.end - s.first),
			Command: slices.Clone(r.GetCommand()), Env: r.GetEnv(), Resources: r.GetResources(),
		})
		spec.Aws.StartError = cmp.Or(spec.GetAws().GetStartError(), r.GetAws().GetStartError())
		if c := p.NodeRangeProperties[s.index].ConsumableResourceProperties; c != nil && len(c.ConsumableResourceList) > 0 {
			spec.Aws.StartError = cmp.Or(spec.GetAws().GetStartError(), noConsumablesForNodes)
		}
		if what := jobWideDifference(main, r); what != "" && spec.GetAws().GetStartError() == "" {
			spec.Aws.StartError = cannotStart + "the node ranges differ in " + what + ", which Volley has once for a job: give all ranges the same"
		}
	}
	return spec, nil
}

// shareLargestSettings gives all node ranges the most that one asks for, where more does no harm.
func shareLargestSettings(ranges []*volleyv1.JobSpec) {
	for _, r := range ranges {
		for _, other := range ranges {
			if r.GetContainer() != nil {
				r.Container.SharedMemoryBytes = max(r.GetContainer().GetSharedMemoryBytes(), other.GetContainer().GetSharedMemoryBytes())
			}
			r.GraceMs, r.Aws.Platform = max(r.GetGraceMs(), other.GetGraceMs()), cmp.Or(r.GetAws().GetPlatform(), other.GetAws().GetPlatform())
			for _, m := range r.GetContainer().GetMounts() {
				mounts := other.GetContainer().GetMounts()
				if i, found := slices.BinarySearchFunc(mounts, m, compareTargets); found && m.GetSizeBytes() > 0 {
					m.SizeBytes = max(m.GetSizeBytes(), mounts[i].GetSizeBytes())
				}
			}
		}
	}
}

func compareTargets(a, b *volleyv1.Mount) int { return cmp.Compare(a.GetTarget(), b.GetTarget()) }

// jobWideDifference names a setting in which two node ranges differ although node groups cannot, or returns "".
func jobWideDifference(a, b *volleyv1.JobSpec) string {
	switch {
	case a.GetContainer().GetImage().GetName() != b.GetContainer().GetImage().GetName():
		return "image"
	case !proto.Equal(a.GetContainer(), b.GetContainer()):
		return "user, mounts or readonlyRootFilesystem"
	case !proto.Equal(a.GetAws(), b.GetAws()):
		return "cpuArchitecture, secrets or ulimits"
	}
	return ""
}
