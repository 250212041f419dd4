// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"reflect"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/batch"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
)

// TestEveryMemberHasARule fails when a new version of the SDK brings a member.
func TestEveryMemberHasARule(t *testing.T) {
	t.Parallel()
	var walk func(parent string, shape reflect.Type)
	walk = func(parent string, shape reflect.Type) {
		for shape.Kind() == reflect.Pointer || shape.Kind() == reflect.Slice {
			shape = shape.Elem()
		}
		if shape.Kind() != reflect.Struct {
			return
		}
		for _, field := range reflect.VisibleFields(shape) {
			if rule := findMemberRule(parent, field.Name, nil); rule == &unknownMember && field.IsExported() {
				t.Errorf("%s.%s is not in memberRules", shape.Name(), field.Name)
			} else if rule.ignored == "" && !rule.whole {
				walk(field.Name, field.Type)
			}
		}
	}
	for _, request := range []any{batch.RegisterJobDefinitionInput{}, batch.SubmitJobInput{}, batch.CreateComputeEnvironmentInput{}, batch.UpdateComputeEnvironmentInput{}} {
		walk("", reflect.TypeOf(request))
	}
}

func TestFindWarnings(t *testing.T) {
	t.Parallel()
	const resources = `{"computeResources": {"maxvCpus": 4, "subnets": ["a"], "tags": {"a": "b"}, "imageId": "ami-1"}}`
	for _, c := range []struct {
		situation
		request, want string
	}{
		{situation{}, `{"privileged": false, "networkConfiguration": {}, "logDriver": "awslogs", "mountOptions": ["ro"], "parameters": {"privileged": "x"}}`, ""},
		{situation{}, `{"containers": [{"Privileged": true}, {"tmpfs": [{"mountOptions": ["ro", "noexec", "uid=1"]}]}]}`, "Privileged, mountOptions;"},
		{situation{}, `{"logConfiguration": {"logDriver": "splunk", "options": {"splunk-url": "x"}}, "cpuArchitecture": "ARM64"}`, "logDriver;splunk-url;"},
		{situation{onHost: true}, `{"cpuArchitecture": "ARM64"}`, "cpuArchitecture;"},
		{situation{}, resources, "imageId;"},
		{situation{launchesNothing: true}, resources, "imageId, subnets, tags;"},
	} {
		var got strings.Builder
		for _, warning := range findWarnings(c.request, c.situation) {
			names := findingtest.WantKind(t, finding.AWSSettingIgnored, warning).GetSubject()
			got.WriteString(names + ";")
		}
		if got.String() != c.want {
			t.Errorf("%s: got %q, want %q", c.request, got.String(), c.want)
		}
	}
}
