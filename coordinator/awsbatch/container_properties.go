// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	mebibyte     = 1 << 20
	minMemoryMiB = 4
)

// containerProperties is ContainerProperties, or a container of ecsProperties. It is written as it was
// read, with unknown members, false and empty lists. It is never changed: methods return copies.
type containerProperties struct {
	containerFields
	members jsonObject
}

// containerFields are the members of a container that Volley acts on.
type containerFields struct {
	Image                  string                `json:"image,omitzero"`
	Command                []string              `json:"command,omitzero"`
	Environment            []keyValuePair        `json:"environment,omitzero"`
	ResourceRequirements   []resourceRequirement `json:"resourceRequirements,omitzero"`
	Vcpus                  *int32                `json:"vcpus,omitzero"`
	Memory                 *int32                `json:"memory,omitzero"`
	Volumes                []volume              `json:"volumes,omitzero"`
	MountPoints            []mountPoint          `json:"mountPoints,omitzero"`
	ReadonlyRootFilesystem bool                  `json:"readonlyRootFilesystem,omitzero"`
	User                   string                `json:"user,omitzero"`
	Ulimits                []ulimit              `json:"ulimits,omitzero"`
	Secrets                []secretSource        `json:"secrets,omitzero"`
	LinuxParameters        linuxParameters       `json:"linuxParameters,omitzero"`
	LogConfiguration       logConfiguration      `json:"logConfiguration,omitzero"`
	RuntimePlatform        runtimePlatform       `json:"runtimePlatform,omitzero"`
	// Only in ecsProperties. StopTimeout is in seconds.
	Name        string `json:"name,omitzero"`
	StopTimeout int32  `json:"stopTimeout,omitzero"`
}

type keyValuePair struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

type resourceRequirement struct {
	Type  string `json:"type"`
	Value string `json:"value"`
}

type volume struct {
	Name    string     `json:"name"`
	Host    volumeHost `json:"host,omitzero"`
	EFS     jsonObject `json:"efsVolumeConfiguration,omitzero"`
	S3Files jsonObject `json:"s3filesVolumeConfiguration,omitzero"`
}

type volumeHost struct {
	SourcePath string `json:"sourcePath"`
}

type mountPoint struct {
	SourceVolume  string `json:"sourceVolume"`
	ContainerPath string `json:"containerPath"`
	ReadOnly      bool   `json:"readOnly"`
}

type ulimit struct {
	Name      string `json:"name"`
	SoftLimit int64  `json:"softLimit"`
	HardLimit int64  `json:"hardLimit"`
}

type secretSource struct {
	Name      string `json:"name"`
	ValueFrom string `json:"valueFrom"`
}

// linuxParameters has sizes in MiB.
type linuxParameters struct {
	Devices []struct {
		HostPath string `json:"hostPath"`
	} `json:"devices,omitzero"`
	SharedMemorySize int32   `json:"sharedMemorySize,omitzero"`
	Tmpfs            []tmpfs `json:"tmpfs,omitzero"`
}

type tmpfs struct {
	ContainerPath string   `json:"containerPath"`
	Size          int32    `json:"size"`
	MountOptions  []string `json:"mountOptions,omitzero"`
}

type logConfiguration struct {
	LogDriver string            `json:"logDriver"`
	Options   map[string]string `json:"options,omitzero"`
}

type runtimePlatform struct {
	OperatingSystemFamily string `json:"operatingSystemFamily"`
	CPUArchitecture       string `json:"cpuArchitecture"`
}

// containerOverrides is ContainerOverrides, or a container of ecsPropertiesOverride.
type containerOverrides struct {
	Command              []string              `json:"command,omitzero"`
	Environment          []keyValuePair        `json:"environment,omitzero"`
	ResourceRequirements []resourceRequirement `json:"resourceRequirements,omitzero"`
	Vcpus                *int32                `json:"vcpus,omitzero"`
	Memory               *int32                `json:"memory,omitzero"`
	InstanceType         string                `json:"instanceType,omitzero"`
	Name                 string                `json:"name,omitzero"`
}

func (o *containerOverrides) isEmpty() bool {
	return len(o.Command)+len(o.Environment)+len(o.ResourceRequirements)+len(o.InstanceType) == 0 && o.Vcpus == nil && o.Memory == nil
}

func newContainerProperties(fields containerFields) *containerProperties {
	c := &containerProperties{containerFields: fields}
	_ = json.Unmarshal(mustMarshal(fields), &c.members) // it is an object
	return c
}

func (c *containerProperties) UnmarshalJSON(data []byte) error {
	return unmarshalBoth(data, &c.containerFields, &c.members)
}

func (c *containerProperties) MarshalJSON() ([]byte, error) { return json.Marshal(c.members) }

// withEmptyLists returns the members as AWS describes a container: with [] for each list that was not given.
// The caller may change the result.
func (c *containerProperties) withEmptyLists() jsonObject {
	out := c.members.withDefault("[]", "command", "environment", "volumes", "mountPoints", "ulimits", "resourceRequirements", "secrets")
	for member, lists := range map[string][]string{"linuxParameters": {"devices", "tmpfs"}, "logConfiguration": {"secretOptions"}} {
		if inner := out.objectAt(member); inner != nil {
			out[member] = mustMarshal(inner.withDefault("[]", lists...))
		}
	}
	return out
}

// withOverrides returns the container of a job. o may be nil.
func (c *containerProperties) withOverrides(o *containerOverrides) *containerProperties {
	if o == nil {
		return c
	}
	out := &containerProperties{containerFields: c.containerFields, members: c.members.clone()}
	if len(o.Command) > 0 {
		out.Command, out.members["command"] = o.Command, mustMarshal(o.Command)
	}
	if len(o.Environment) > 0 {
		out.Environment = mergeByKey(c.Environment, o.Environment, func(e keyValuePair) string { return e.Name })
		out.members["environment"] = mustMarshal(out.Environment)
	}
	if len(o.ResourceRequirements) > 0 {
		out.ResourceRequirements = mergeByKey(c.ResourceRequirements, o.ResourceRequirements, func(r resourceRequirement) string { return r.Type })
		out.members["resourceRequirements"] = mustMarshal(out.ResourceRequirements)
	}
	// As on AWS, the deprecated members lose against resourceRequirements, also those of the definition.
	out.Vcpus = out.overrideDeprecated("vcpus", "VCPU", cmp.Or(o.Vcpus, c.Vcpus))
	out.Memory = out.overrideDeprecated("memory", "MEMORY", cmp.Or(o.Memory, c.Memory))
	if o.InstanceType != "" {
		out.members["instanceType"] = mustMarshal(o.InstanceType)
	}
	return out
}

func (c *containerProperties) overrideDeprecated(member, resource string, value *int32) *int32 {
	if value == nil || slices.ContainsFunc(c.ResourceRequirements, func(r resourceRequirement) bool { return r.Type == resource }) {
		delete(c.members, member)
		return nil
	}
	c.members[member] = mustMarshal(*value)
	return value
}

// mergeByKey returns base with the elements of over in place of those with the same key, or appended. Of a
// key that occurs twice the last value counts.
func mergeByKey[E any](base, over []E, key func(E) string) []E {
	out := make([]E, 0, len(base)+len(over))
	position := make(map[string]int, cap(out))
	for _, e := range slices.Concat(base, over) {
		if i, ok := position[key(e)]; ok {
			out[i] = e
		} else {
			position[key(e)], out = len(out), append(out, e)
		}
	}
	return out
}

// nativeResources returns what the container asks for. What it does not name is 0.
func (c *containerProperties) nativeResources() (*volleyv1.Resources, error) {
	r := &volleyv1.Resources{}
	var given []resourceRequirement
	if c.Vcpus != nil {
		given = append(given, resourceRequirement{"VCPU", strconv.Itoa(int(*c.Vcpus))})
	}
	if c.Memory != nil {
		given = append(given, resourceRequirement{"MEMORY", strconv.Itoa(int(*c.Memory))})
	}
	for _, q := range append(given, c.ResourceRequirements...) {
		v, err := strconv.ParseFloat(strings.TrimSpace(q.Value), 64)
		switch {
		case q.Type != "VCPU" && q.Type != "MEMORY" && q.Type != "GPU":
			return nil, clientError("resourceRequirements: the type %.40q is not one of VCPU, MEMORY and GPU", q.Type)
		case err != nil || !(v >= 0 && v <= math.MaxInt32) || q.Type != "VCPU" && v != math.Trunc(v):
			return nil, clientError("resourceRequirements: %.40q is not a valid value for %s", q.Value, q.Type)
		case q.Type == "VCPU" && v == 0:
			return nil, clientError("container vcpus limit must be greater than 0")
		case q.Type == "VCPU":
			r.CpuMilli = max(1, int64(math.Round(v*1000)))
		case q.Type == "MEMORY" && v < minMemoryMiB:
			return nil, clientError("Memory must be at least %d MiB, got %s", minMemoryMiB, q.Value)
		case q.Type == "MEMORY":
			r.MemoryBytes = int64(v) * mebibyte
		default:
			r.Gpu = int64(v)
		}
	}
	return r, nil
}

// nativeEnv returns the variables without those that a secret replaces, as in ECS.
func (c *containerProperties) nativeEnv() (env []*volleyv1.EnvVar) {
	secret := make(map[string]bool, len(c.Secrets))
	for _, s := range c.Secrets {
		secret[s.Name] = true
	}
	for _, e := range mergeByKey(nil, c.Environment, func(e keyValuePair) string { return e.Name }) {
		if e.Name != "" && !secret[e.Name] {
			env = append(env, &volleyv1.EnvVar{Name: e.Name, Value: e.Value})
		}
	}
	return env
}

// unsupportedReason names what Volley cannot give to this container, and the remedy, or returns "".
func (c *containerProperties) unsupportedReason() string {
	const remedy = "mount the file system on the nodes, and name that directory in host.sourcePath"
	mounted := map[string]int{}
	for _, m := range c.MountPoints {
		mounted[m.SourceVolume]++
	}
	for _, v := range c.Volumes {
		switch {
		case mounted[v.Name] == 0:
		case v.EFS != nil:
			return fmt.Sprintf("the volume %.40q is in EFS, which Volley cannot mount: %s", v.Name, remedy)
		case v.S3Files != nil:
			return fmt.Sprintf("the volume %.40q is in S3 Files, which Volley cannot mount: %s", v.Name, remedy)
		case v.Host.SourcePath == "" && mounted[v.Name] > 1:
			return fmt.Sprintf("the volume %.40q has no host.sourcePath and several mount points: give it a path, or mount it once", v.Name)
		}
	}
	if devices := c.LinuxParameters.Devices; len(devices) > 0 {
		return fmt.Sprintf("Volley cannot add the device %.60q: remove linuxParameters.devices; GPUs come with resourceRequirements", devices[0].HostPath)
	}
	if family := c.RuntimePlatform.OperatingSystemFamily; family != "" && !strings.EqualFold(family, "LINUX") {
		return fmt.Sprintf("Volley cannot run containers for %.40q: use an image for Linux", family)
	}
	return ""
}

// nativeContainer returns the native container, whose image has only a name.
func (c *containerProperties) nativeContainer() (*volleyv1.Container, error) {
	if c.Image == "" {
		return nil, clientError("containerProperties must contain image")
	}
	if size := c.LinuxParameters.SharedMemorySize; size < 0 {
		return nil, clientError("linuxParameters.sharedMemorySize %d must not be negative", size)
	}
	out := &volleyv1.Container{
		Image: &volleyv1.Image{Name: c.Image}, User: c.User, ReadOnly: c.ReadonlyRootFilesystem,
		SharedMemoryBytes: int64(c.LinuxParameters.SharedMemorySize) * mebibyte,
	}
	// Users and groups are only what a task sees itself as, and Container.user has a group only beside a number.
	if user, group, ok := strings.Cut(c.User, ":"); ok && (group == "" || strings.Trim(user+group, "0123456789") != "") {
		out.User = user
	}
	var err error
	out.Mounts, err = c.nativeMounts()
	return out, err
}

// nativeMounts returns the mounts in an order in which none hides another.
func (c *containerProperties) nativeMounts() ([]*volleyv1.Mount, error) {
	sources := make(map[string]string, len(c.Volumes))
	for _, v := range c.Volumes {
		if source := v.Host.SourcePath; source != "" && !path.IsAbs(source) {
			return nil, clientError("volumes: the host.sourcePath %.200q must be an absolute path", source)
		}
		sources[v.Name] = v.Host.SourcePath
	}
	var mounts []*volleyv1.Mount
	for _, m := range c.MountPoints {
		source, ok := sources[m.SourceVolume]
		if !ok {
			return nil, clientError("Unknown volume '%.200s'.", m.SourceVolume)
		}
		if source != "" {
			source = path.Clean(source)
		}
		mounts = append(mounts, &volleyv1.Mount{Source: source, Target: m.ContainerPath, ReadOnly: m.ReadOnly})
	}
	for _, t := range c.LinuxParameters.Tmpfs {
		if t.Size < 0 {
			return nil, clientError("linuxParameters.tmpfs: the size %d must not be negative", t.Size)
		}
		size := int64(t.Size) * mebibyte
		if size == 0 { // a mount without a size is on disk
			r, _ := c.nativeResources() // the job is refused for that error later
			size = r.GetMemoryBytes()
		}
		mounts = append(mounts, &volleyv1.Mount{Target: t.ContainerPath, SizeBytes: size, ReadOnly: slices.Contains(t.MountOptions, "ro")})
	}
	byTarget := make(map[string]*volleyv1.Mount, len(mounts))
	for _, m := range mounts {
		if !path.IsAbs(m.GetTarget()) {
			return nil, clientError("the containerPath %.200q must be an absolute path", m.GetTarget())
		}
		if m.Target = path.Clean(m.GetTarget()); byTarget[m.GetTarget()] != nil {
			return nil, clientError("Duplicate mount point: %.200s", m.GetTarget())
		}
		byTarget[m.GetTarget()] = m
	}
	slices.SortFunc(mounts, compareTargets)
	return mounts, nil
}

func (c *containerProperties) nativeUlimits() (list []*volleyv1.Ulimit) {
	for _, u := range mergeByKey(nil, c.Ulimits, func(u ulimit) string { return u.Name }) {
		list = append(list, &volleyv1.Ulimit{Name: u.Name, Soft: u.SoftLimit, Hard: u.HardLimit})
	}
	return list
}

func (c *containerProperties) secretSources() (list []*volleyv1.Label, err error) {
	for _, s := range mergeByKey(nil, c.Secrets, func(s secretSource) string { return s.Name }) {
		if s.Name == "" || s.ValueFrom == "" {
			return nil, clientError("each of secrets needs name and valueFrom")
		}
		list = append(list, &volleyv1.Label{Key: s.Name, Value: s.ValueFrom})
	}
	return list, nil
}
