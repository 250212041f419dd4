// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

// computeResources is that member of a compute environment. Unless that launches, only MaxvCpus has an effect.
// What is absent stays absent, and an empty list stays a list, because clients compare.
type computeResources struct {
	computeFields
	others jsonObject
}

type computeFields struct {
	Type               string                      `json:"type,omitzero"`
	MinvCpus           *int32                      `json:"minvCpus,omitzero"`
	MaxvCpus           *int32                      `json:"maxvCpus,omitzero"`
	DesiredvCpus       *int32                      `json:"desiredvCpus,omitzero"`
	AllocationStrategy *string                     `json:"allocationStrategy,omitzero"`
	InstanceTypes      []string                    `json:"instanceTypes,omitzero"`
	ImageID            *string                     `json:"imageId,omitzero"`
	Subnets            []string                    `json:"subnets,omitzero"`
	SecurityGroupIDs   []string                    `json:"securityGroupIds,omitzero"`
	EC2KeyPair         *string                     `json:"ec2KeyPair,omitzero"`
	InstanceRole       *string                     `json:"instanceRole,omitzero"`
	Tags               map[string]string           `json:"tags,omitzero"`
	PlacementGroup     *string                     `json:"placementGroup,omitzero"`
	BidPercentage      *int32                      `json:"bidPercentage,omitzero"`
	SpotIAMFleetRole   *string                     `json:"spotIamFleetRole,omitzero"`
	LaunchTemplate     *withOthers[launchTemplate] `json:"launchTemplate,omitzero"`
	EC2Configuration   []jsonObject                `json:"ec2Configuration,omitzero"`
	ScalingPolicy      jsonObject                  `json:"scalingPolicy,omitzero"`
	ManagedInstances   jsonObject                  `json:"managedInstancesProvider,omitzero"`
}

func (r *computeResources) UnmarshalJSON(data []byte) error {
	return unmarshalWithOthers(data, &r.computeFields, &r.others)
}

func (r *computeResources) MarshalJSON() ([]byte, error) {
	return marshalWithOthers(&r.computeFields, r.others)
}

type launchTemplate struct {
	ID                  string       `json:"launchTemplateId,omitzero"`
	Name                string       `json:"launchTemplateName,omitzero"`
	Version             string       `json:"version,omitzero"`
	UserdataType        string       `json:"userdataType,omitzero"`
	Overrides           []jsonObject `json:"overrides,omitzero"`
	TargetInstanceTypes []string     `json:"targetInstanceTypes,omitzero"`
}

// normalize checks r, spells its type in upper case, and removes the settings that are empty texts: that
// is how an update removes them.
func (r *computeResources) normalize() (err error) {
	if r.Type, err = parseEnum("computeResources.type", r.Type, "EC2", "SPOT", "FARGATE", "FARGATE_SPOT", "ECS_MANAGED_INSTANCES"); err != nil {
		return err
	}
	for _, text := range []**string{&r.AllocationStrategy, &r.ImageID, &r.EC2KeyPair, &r.InstanceRole, &r.PlacementGroup, &r.SpotIAMFleetRole} {
		if *text != nil && **text == "" {
			*text = nil
		}
	}
	if t := r.LaunchTemplate; t != nil && t.known.ID == "" && t.known.Name == "" {
		r.LaunchTemplate = nil
	}
	// This is an order, not a setting.
	delete(r.others, "updateToLatestImageVersion")
	if r.MaxvCpus == nil {
		return clientError("Resource maxvCpus is required.")
	}
	most := *r.MaxvCpus
	switch {
	case most < 0:
		return clientError("computeResources.maxvCpus is %d: it must not be negative", most)
	case r.MinvCpus != nil && (*r.MinvCpus < 0 || *r.MinvCpus > most):
		return clientError("computeResources.minvCpus is %d: it must be between 0 and maxvCpus, which is %d", *r.MinvCpus, most)
	case r.DesiredvCpus != nil && (*r.DesiredvCpus < 0 || *r.DesiredvCpus > most):
		return clientError("computeResources.desiredvCpus is %d: it must be between 0 and maxvCpus, which is %d", *r.DesiredvCpus, most)
	}
	return nil
}

// withMax returns r with another maxvCpus, and with the other counts lowered to it.
func (r *computeResources) withMax(most int32) *computeResources {
	c := *r
	c.MaxvCpus = &most
	for _, count := range []**int32{&c.MinvCpus, &c.DesiredvCpus} {
		if *count != nil && **count > most {
			*count = &most
		}
	}
	return &c
}

// withChange returns r with the members that change has in place of its own.
func (r *computeResources) withChange(change *computeResources) (*computeResources, error) {
	if change.MaxvCpus != nil {
		r = r.withMax(*change.MaxvCpus)
	}
	all := map[string]json.RawMessage{}
	for _, part := range []*computeResources{r, change} {
		var members map[string]json.RawMessage
		if err := convertJSON(&part.computeFields, &members); err != nil {
			return nil, err
		}
		maps.Copy(all, members)
	}
	var changed computeResources
	if err := convertJSON(all, &changed); err != nil {
		return nil, err
	}
	changed.others = replaceMembers(r.others, change.others)
	if len(change.ManagedInstances) > 0 {
		// An update cannot name instanceLaunchTemplate.capacityOptionType.
		changed.ManagedInstances = mergeMembers(r.ManagedInstances, change.ManagedInstances, 1)
	} else if change.ManagedInstances != nil {
		changed.ManagedInstances = nil
	}
	return &changed, changed.normalize()
}

func convertJSON(from, to any) error {
	data, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, to)
}

// parseEnum returns value in upper case if it is one of allowed. Templates in use have "Managed" and "enabled".
func parseEnum(member, value string, allowed ...string) (string, error) {
	if upper := strings.ToUpper(value); slices.Contains(allowed, upper) {
		return upper, nil
	}
	return "", clientError("%s is %.64q: it must be one of %s", member, value, strings.Join(allowed, ", "))
}
