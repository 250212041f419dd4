// SPDX-License-Identifier: Apache-2.0

package awsid

import "strings"

// Kind is the type of a resource, as it stands in an ARN.
type Kind string

// The kinds of resources of AWS Batch.
const (
	Job                Kind = "job"
	JobDefinition      Kind = "job-definition"
	JobQueue           Kind = "job-queue"
	ComputeEnvironment Kind = "compute-environment"
	SchedulingPolicy   Kind = "scheduling-policy"
	ConsumableResource Kind = "consumable-resource"
)

// Scope is the part of an ARN that is not stored: the region comes from each request, the account from the settings.
type Scope struct{ Region, Account string }

// Partition returns the partition that the region belongs to.
func (s Scope) Partition() string {
	switch {
	case strings.HasPrefix(s.Region, "cn-"):
		return "aws-cn"
	case strings.HasPrefix(s.Region, "us-gov-"):
		return "aws-us-gov"
	}
	return "aws"
}

// ServiceARN returns the ARN of a resource of any regional service.
func (s Scope) ServiceARN(service, resource string) string {
	return "arn:" + s.Partition() + ":" + service + ":" + s.Region + ":" + s.Account + ":" + resource
}

// ARN returns the ARN of a resource of AWS Batch.
func (s Scope) ARN(kind Kind, name string) string {
	return s.ServiceARN("batch", string(kind)+"/"+name)
}

// ParseARN splits an ARN of AWS Batch. Its partition, region and account are ignored, so that ARNs in
// the configuration of a client keep working when it moves from AWS.
func ParseARN(arn string) (kind Kind, name string, ok bool) {
	if !strings.HasPrefix(arn, "arn:") {
		return "", "", false
	}
	parts := strings.SplitN(arn, ":", 6)
	if len(parts) < 6 || parts[2] != "batch" {
		return "", "", false
	}
	k, name, ok := strings.Cut(parts[5], "/")
	return Kind(k), name, ok
}

// Name returns the name in an ARN of that kind, and any other text as it is.
func Name(kind Kind, nameOrARN string) string {
	if k, name, ok := ParseARN(nameOrARN); ok && k == kind {
		return name
	}
	return nameOrARN
}

// MadeUpAccount is the account of a cluster that was told none.
const MadeUpAccount = "123456789012"

// DefaultHostImage is the image that means a process of the node, unless the cluster's settings name another.
const DefaultHostImage = "host"
