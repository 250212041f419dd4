// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/testing/protocmp"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// mergedProperties reads the properties of a definition and the overrides of a job.
func mergedProperties(definition, overrides string) (*jobProperties, error) {
	var p jobProperties
	var o jobOverrides
	if err := json.Unmarshal([]byte(definition), &p); err != nil {
		return nil, err
	}
	if err := json.Unmarshal([]byte(overrides), &o); err != nil {
		return nil, err
	}
	before := string(mustMarshal(&p))
	merged, err := p.withOverrides(&o)
	if after := string(mustMarshal(&p)); after != before {
		panic("overrides have changed the definition to " + after)
	}
	return merged, err
}

func specOfProperties(definition, overrides string) (*volleyv1.JobSpec, error) {
	p, err := mergedProperties(definition, overrides)
	if err != nil {
		return nil, err
	}
	return p.jobSpec(&Call{}, "")
}

// withContainer returns a valid definition whose container has further members.
func withContainer(members string) string {
	return `{"type": "container", "containerProperties": {"image": "i", "vcpus": 1, "memory": 4` + strings.TrimSuffix(", "+members, ", ") + `}}`
}

// withRanges returns a multi-node definition in which the command of each range is its targetNodes.
func withRanges(nodes int, targets ...string) string {
	var ranges []string
	for _, target := range targets {
		ranges = append(ranges, fmt.Sprintf(`{"targetNodes": %q, "container": {"image": "i", "command": [%[1]q]}}`, target))
	}
	return fmt.Sprintf(`{"type": "multinode", "nodeProperties": {"numNodes": %d, "mainNode": 0, "nodeRangeProperties": [%s]}}`, nodes, strings.Join(ranges, ","))
}

func diffJSON(t *testing.T, want string, got any) string {
	t.Helper()
	var a, b any
	if err := json.Unmarshal([]byte(want), &a); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(mustMarshal(got), &b); err != nil {
		t.Fatal(err)
	}
	return cmp.Diff(a, b)
}

func TestPropertiesAreReadBackExactly(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		`{"type": "container", "propagateTags": false, "schedulingPriority": 0, "platformCapabilities": [], "timeout": {}, "retryStrategy": {"attempts": 2, "evaluateOnExit": []},
		  "containerProperties": {"image": "i", "privileged": false, "user": "", "command": [], "future": {"a": [1]}, "environment": [{"name": "A", "value": ""}],
		    "linuxParameters": {"initProcessEnabled": false, "maxSwap": 0}, "volumes": [{"name": "v", "host": {}}]}}`,
		`{"type": "container", "ecsProperties": {"taskProperties": [{"taskRoleArn": "r", "volumes": [], "containers": [{"image": "i", "essential": false}]}]}}`,
		`{"type": "container", "eksProperties": {"podProperties": {"hostNetwork": false}}}`,
		`{"type": "multinode", "nodeProperties": {"numNodes": 2, "mainNode": 0, "nodeRangeProperties": [{"targetNodes": ":", "instanceTypes": [], "container": {"privileged": false}}]}}`,
	} {
		p, err := mergedProperties(text, `{}`)
		if err != nil {
			t.Fatal(err)
		}
		if diff := diffJSON(t, text, p); diff != "" {
			t.Errorf("(-sent +read):\n%s", diff)
		}
	}
}

func TestOverridesAreShown(t *testing.T) {
	t.Parallel()
	p, err := mergedProperties(withContainer(`"privileged": true, "command": ["a"], "environment": [{"name": "A", "value": "1"}, {"name": "B", "value": "1"}]`), `{
		"containerOverrides": {"command": [], "vcpus": 2, "environment": [{"name": "C", "value": "2"}, {"name": "A", "value": "2"}], "resourceRequirements": [{"type": "MEMORY", "value": "8"}]},
		"retryStrategy": {"attempts": 2, "evaluateOnExit": [{"onReason": "*", "action": "EXIT"}]}}`)
	if err != nil {
		t.Fatal(err)
	}
	if diff := diffJSON(t, `{"image": "i", "vcpus": 2, "privileged": true, "command": ["a"], "resourceRequirements": [{"type": "MEMORY", "value": "8"}],
		"environment": [{"name": "A", "value": "2"}, {"name": "B", "value": "1"}, {"name": "C", "value": "2"}],
		"volumes": [], "mountPoints": [], "ulimits": [], "secrets": []}`, p.containerOf(0).withEmptyLists()); diff != "" {
		t.Error(diff)
	}
	if diff := diffJSON(t, `{"attempts": 2, "evaluateOnExit": [{"onReason": "*", "action": "exit"}]}`, p.RetryStrategy); diff != "" {
		t.Error(diff)
	}
}

func TestJobSpecOfProperties(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ definition, overrides, want string }{
		"everything": {
			`{"type": "container", "schedulingPriority": 3, "timeout": {"attemptDurationSeconds": 60}, "retryStrategy": {"attempts": 9},
			  "containerProperties": {"image": "i", "command": ["echo", "{index}"], "privileged": true, "user": "app:staff", "readonlyRootFilesystem": true,
			    "resourceRequirements": [{"type": "VCPU", "value": "0.25"}, {"type": "MEMORY", "value": "512"}, {"type": "GPU", "value": "2"}],
			    "environment": [{"name": "A", "value": "1"}, {"name": "S", "value": "plain"}, {"name": "A", "value": "2"}], "secrets": [{"name": "S", "valueFrom": "/s"}],
			    "ulimits": [{"name": "memlock", "softLimit": -1, "hardLimit": -1}],
			    "volumes": [{"name": "v", "host": {"sourcePath": "/data/"}}, {"name": "empty"}, {"name": "unused", "efsVolumeConfiguration": {}}],
			    "mountPoints": [{"sourceVolume": "v", "containerPath": "/a/b/", "readOnly": true}, {"sourceVolume": "empty", "containerPath": "/a"}],
			    "linuxParameters": {"sharedMemorySize": 2, "tmpfs": [{"containerPath": "/t", "size": 1}, {"containerPath": "/u"}]}}}`,
			`{"containerOverrides": {"vcpus": 8, "memory": 8}, "schedulingPriorityOverride": 5, "timeout": {"attemptDurationSeconds": 1},
			  "retryStrategy": {"attempts": 2, "evaluateOnExit": [{"onExitCode": "3", "action": "Retry"}]}}`,
			`command: ["echo", "{index}"] env {name: "A" value: "2"} priority: 5 timeout_ms: 1000
			 resources {cpu_milli: 250 memory_bytes: 536870912 gpu: 2} retry {attempts: 2 rules {on_exit_code: "3" action: RETRY_ACTION_RETRY}}
			 container {image {name: "i"} user: "app" read_only: true shared_memory_bytes: 2097152
			   mounts {target: "/a"} mounts {source: "/data" target: "/a/b" read_only: true} mounts {target: "/t" size_bytes: 1048576}
			   mounts {target: "/u" size_bytes: 536870912}}
			 aws {secret_sources {key: "S" value: "/s"} ulimits {name: "memlock" soft: -1 hard: -1}}`,
		},
		"ecsProperties": {
			`{"type": "container", "ecsProperties": {"taskProperties": [{"volumes": [{"name": "v", "host": {"sourcePath": "/d"}}],
			  "containers": [{"name": "main", "image": "i", "user": "1:2", "stopTimeout": 5, "mountPoints": [{"sourceVolume": "v", "containerPath": "/d"}]}]}]}}`,
			`{"containerOverrides": {}, "ecsPropertiesOverride": {"taskProperties": [{"containers": [{"name": "main", "command": ["b"]}]}]}}`,
			`command: "b" grace_ms: 5000 resources {} aws {} container {image {name: "i"} user: "1:2" mounts {source: "/d" target: "/d"}}`,
		},
		"multi-node": {
			withRanges(2, "0", "1:"),
			`{"nodeOverrides": {"numNodes": 3, "nodePropertyOverrides": [{"targetNodes": "1:", "containerOverrides": {"vcpus": 2, "environment": [{"name": "A", "value": "1"}]}}]}}`,
			`resources {} aws {} container {image {name: "i"}} multi_node {nodes: 3 end: GANG_END_MAIN share_workers: true
			   groups {count: 1 command: "0" resources {}} groups {first: 1 count: 2 command: "1:" env {name: "A" value: "1"} resources {cpu_milli: 2000}}}`,
		},
	} {
		want := &volleyv1.JobSpec{}
		if err := prototext.Unmarshal([]byte(c.want), want); err != nil {
			t.Fatal(err)
		}
		got, err := specOfProperties(c.definition, c.overrides)
		if diff := cmp.Diff(want, got, protocmp.Transform()); err != nil || diff != "" {
			t.Errorf("%s: %v (-want +got):\n%s", name, err, diff)
		}
	}
}

func TestNodeRanges(t *testing.T) {
	t.Parallel()
	override := func(target string) string {
		return fmt.Sprintf(`{"nodeOverrides": {"nodePropertyOverrides": [{"targetNodes": %q, "containerOverrides": {"command": ["new"]}}]}}`, target)
	}
	for _, c := range []struct{ definition, overrides, want string }{
		{withRanges(3, ":"), `{}`, ": : :"},
		{withRanges(4, ":1", "2", "3:"), `{}`, ":1 :1 2 3:"},
		{withRanges(4, "1:2", "0:3"), `{}`, "0:3 1:2 1:2 0:3"},
		{withRanges(2, "0:", ":1"), `{}`, ":1 :1"},
		{withRanges(3, "0:0", "1:2"), override("1:"), "0:0 new new"},
		{withRanges(3, "0:0", "1:2"), override(":"), "new new new"},
		{withRanges(4, "0:1", "2:3"), override("1:2"), "0:1 new new 2:3"},
		{withRanges(4, ":", "1"), override("3"), ": 1 : new"},
	} {
		spec, err := specOfProperties(c.definition, c.overrides)
		var commands []string
		for _, g := range spec.GetMultiNode().GetGroups() {
			for range g.GetCount() {
				commands = append(commands, g.GetCommand()[0])
			}
		}
		if got := strings.Join(commands, " "); err != nil || got != c.want {
			t.Errorf("%s with %s: got %q, %v; want %q", c.definition, c.overrides, got, err, c.want)
		}
	}
}

func TestBadProperties(t *testing.T) {
	t.Parallel()
	plain := withContainer("")
	requirement := func(kind, value string) string {
		return withContainer(fmt.Sprintf(`"resourceRequirements": [{"type": %q, "value": %q}]`, kind, value))
	}
	for _, c := range []struct{ definition, overrides, want string }{
		{`{}`, `{}`, "type must be"},
		{`{"type": "container"}`, `{}`, "one of containerProperties"},
		{`{"type": "multinode"}`, `{}`, "nodeProperties must be provided"},
		{`{"type": "container", "containerProperties": {"vcpus": 1, "memory": 4}}`, `{}`, "must contain image"},
		{`{"type": "container", "containerProperties": {"image": "i", "vcpus": 1}}`, `{}`, "must contain memory"},
		{`{"type": "container", "containerProperties": {"image": "i", "memory": 4}}`, `{}`, "must contain vcpus"},
		{`{"type": "container", "ecsProperties": {"taskProperties": [{"containers": [null]}]}}`, `{}`, "must contain containers"},
		{requirement("VCPU", "NaN"), `{}`, "not a valid value for VCPU"},
		{requirement("VCPU", "0"), `{}`, "greater than 0"},
		{requirement("GPU", "0.5"), `{}`, "not a valid value for GPU"},
		{requirement("MEMORY", "1e30"), `{}`, "not a valid value for MEMORY"},
		{requirement("MEMORY", "3"), `{}`, "at least 4 MiB"},
		{requirement("DISK", "1"), `{}`, "not one of VCPU"},
		{withContainer(`"mountPoints": [{"sourceVolume": "v", "containerPath": "/v"}]`), `{}`, "Unknown volume 'v'"},
		{withContainer(`"linuxParameters": {"tmpfs": [{"containerPath": "/t"}, {"containerPath": "/t/"}]}`), `{}`, "Duplicate mount point"},
		{withContainer(`"linuxParameters": {"tmpfs": [{"containerPath": "t"}]}`), `{}`, "absolute"},
		{withContainer(`"secrets": [{"name": "S"}]`), `{}`, "needs name and valueFrom"},
		{plain, `{"retryStrategy": {"evaluateOnExit": [{"onReason": "*", "action": "exit"}]}}`, "RetryAttempts must be provided with retry strategy"},
		{plain, `{"retryStrategy": {"attempts": 11}}`, "between 1 and 10"},
		{plain, `{"retryStrategy": {"attempts": 2, "evaluateOnExit": [{"onReason": "*", "action": "stop"}]}}`, "RETRY or EXIT"},
		{plain, `{"retryStrategy": {"attempts": 2, "evaluateOnExit": [{"action": "exit"}]}}`, "at least one of"},
		{plain, `{"timeout": {"attemptDurationSeconds": 0}}`, "at least 1"},
		{plain, `{"schedulingPriorityOverride": 10000}`, "between 0 and 9999"},
		{plain, `{"nodeOverrides": {"numNodes": 2}}`, "multinode"},
		{withRanges(2, ":"), `{"containerOverrides": {"command": ["a"]}}`, "use nodeOverrides"},
		{withRanges(2, "0:1"), `{"nodeOverrides": {"numNodes": 3}}`, "open end"},
		{withRanges(3, ":1", "2:"), `{"nodeOverrides": {"numNodes": 2}}`, "beyond the last node"},
		{withRanges(2, ":"), `{"nodeOverrides": {"numNodes": 2000000000}}`, "between 1 and 4096"},
		{withRanges(3, "0", "2"), `{}`, "has node 1"},
		{withRanges(3, "2:1"), `{}`, "ends before"},
		{withRanges(3, ""), `{}`, "not a range"},
		{withRanges(3, "-1:"), `{}`, "not a range"},
	} {
		if _, err := specOfProperties(c.definition, c.overrides); err == nil || toError(err).Code != "ClientException" || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s with %s: got %v, want %q", c.definition, c.overrides, err, c.want)
		}
	}
}

func TestWhatCannotRunFailsAtStart(t *testing.T) {
	t.Parallel()
	for want, definition := range map[string]string{
		"in EFS":          withContainer(`"volumes": [{"name": "v", "efsVolumeConfiguration": {"fileSystemId": "fs-1"}}], "mountPoints": [{"sourceVolume": "v", "containerPath": "/v"}]`),
		`"/dev/fuse"`:     withContainer(`"linuxParameters": {"devices": [{"hostPath": "/dev/fuse"}]}`),
		"WINDOWS":         withContainer(`"runtimePlatform": {"operatingSystemFamily": "WINDOWS_SERVER_2022_CORE"}`),
		"2 containers":    `{"type": "container", "ecsProperties": {"taskProperties": [{"containers": [{"image": "a"}, {"image": "b"}]}]}}`,
		"Kubernetes":      `{"type": "container", "eksProperties": {}}`,
		"differ in image": strings.Replace(withRanges(2, "0", "1"), `"i"`, `"other"`, 1),
		"consumable":      `{"consumableResourceProperties": {"consumableResourceList": [{"consumableResource": "r"}]},` + withRanges(2, ":")[1:],
	} {
		spec, err := specOfProperties(definition, `{}`)
		// AWS's clients show 255 characters of a reason.
		if got := spec.GetAws().GetStartError(); err != nil || !strings.Contains(got, want) || len(got) > 255 {
			t.Errorf("%s: got %q, %v; want %q", definition, got, err, want)
		}
	}
}

func TestPropertiesOfSpec(t *testing.T) {
	t.Parallel()
	spec := &volleyv1.JobSpec{}
	if err := prototext.Unmarshal([]byte(`run: "a | b" timeout_ms: 1500 resources {cpu_milli: 500 memory_bytes: 1}
		multi_node {nodes: 3 groups {first: 1 count: 1 command: "c" resources {gpu: 1}}}`), spec); err != nil {
		t.Fatal(err)
	}
	const usual = `"container": {"image": "host", "command": ["/bin/sh", "-c", "a | b"], "resourceRequirements": [{"type": "VCPU", "value": "0.5"}, {"type": "MEMORY", "value": "1"}]}`
	if diff := diffJSON(t, `{"type": "multinode", "timeout": {"attemptDurationSeconds": 2}, "nodeProperties": {"numNodes": 3, "mainNode": 0, "nodeRangeProperties": [
		{"targetNodes": "0:0", `+usual+`},
		{"targetNodes": "1:1", "container": {"image": "host", "command": ["c"], "resourceRequirements": [{"type": "VCPU", "value": "1"}, {"type": "GPU", "value": "1"}]}},
		{"targetNodes": "2:2", `+usual+`}]}}`, propertiesOfSpec(&Call{Settings: &volleyv1.AwsSettings{HostImage: "host"}}, spec)); diff != "" {
		t.Error(diff)
	}
}

func FuzzJobProperties(f *testing.F) {
	f.Add(withContainer(`"environment": [{"name": "A"}]`), `{"containerOverrides": {"vcpus": 2}}`)
	f.Add(withRanges(4, ":", "1"), `{"nodeOverrides": {"numNodes": 5, "nodePropertyOverrides": [{"targetNodes": "3", "containerOverrides": {"memory": 9}}]}}`)
	f.Add(`{"type": "container", "ecsProperties": {"taskProperties": [{"containers": [{"image": "a"}]}]}}`, `{"ecsPropertiesOverride": {"taskProperties": [{"containers": [{}]}]}}`)
	f.Fuzz(func(t *testing.T, definition, overrides string) {
		if spec, err := specOfProperties(definition, overrides); err == nil && spec.GetContainer() == nil && spec.GetAws().GetStartError() == "" {
			t.Errorf("the job would run without its image: %v", spec)
		}
	})
}
