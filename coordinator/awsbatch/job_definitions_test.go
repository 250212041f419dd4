// SPDX-License-Identifier: Apache-2.0

package awsbatch_test

import (
	"fmt"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const smallestContainer = `"type":"container","containerProperties":{"image":"host","vcpus":1,"memory":16}`

func (h *harness) registerSmallest(name string) {
	h.t.Helper()
	h.invoke("RegisterJobDefinition", `{"jobDefinitionName":"`+name+`",`+smallestContainer+`}`)
}

func TestDefinitionsReadBack(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	const (
		container  = `"image":"app:1","command":["echo","Ref::a","{b}"],"privileged":false,"vcpus":2,"memory":64,"jobRoleArn":"role","future":{"x":[]}`
		emptyLists = `"environment":[],"volumes":[],"mountPoints":[],"ulimits":[],"resourceRequirements":[],"secrets":[]`
		settings   = `"parameters":{"a":"1"},"tags":{"k":"v"},"propagateTags":false,"schedulingPriority":0,"timeout":{"attemptDurationSeconds":60},"platformCapabilities":["EC2"]`
	)
	names := func(name string) string {
		return `"jobDefinitionName":"` + name + `","jobDefinitionArn":"` + arnPrefix + `job-definition/` + name + `:1","revision":1`
	}
	wantDetail := func(name, members string) {
		t.Helper()
		h.wantResponse("DescribeJobDefinitions", `{"jobDefinitions":["`+name+`:1"]}`, `{"jobDefinitions":[{`+names(name)+`,"status":"ACTIVE",`+members+`}]}`)
	}
	h.wantResponse("RegisterJobDefinition", `{"jobDefinitionName":"one","type":"container","containerProperties":{`+container+`},`+settings+
		`,"retryStrategy":{"attempts":2,"evaluateOnExit":[{"action":"RETRY","onExitCode":"3"}]}}`, `{`+names("one")+
		`,"warnings":["ignoring jobRoleArn: jobs get their credentials from `+"`volley aws set`"+`","ignoring future: not known to Volley"]}`)
	wantDetail("one", `"type":"container","containerOrchestrationType":"ECS","containerProperties":{`+container+`,`+emptyLists+`},`+settings+
		`,"retryStrategy":{"attempts":2,"evaluateOnExit":[{"action":"retry","onExitCode":"3"}]}`)

	const nodes = `"type":"multinode","nodeProperties":{"numNodes":2,"mainNode":0,"nodeRangeProperties":[{"targetNodes":"0:","container":{%s}}]}`
	h.invoke("RegisterJobDefinition", `{"jobDefinitionName":"nodes",`+fmt.Sprintf(nodes, container)+`}`)
	wantDetail("nodes", `"parameters":{},"tags":{},"containerOrchestrationType":"ECS",`+fmt.Sprintf(nodes, container+","+emptyLists))

	const pod = `"type":"container","eksProperties":{"podProperties":{"hostNetwork":true}}`
	h.invoke("RegisterJobDefinition", `{"jobDefinitionName":"pod",`+pod+`}`)
	wantDetail("pod", `"parameters":{},"tags":{},"containerOrchestrationType":"EKS",`+pod)

	if _, err := volleyv1.NewDefinitionServiceClient(h.conn).RegisterDefinition(t.Context(), &volleyv1.RegisterDefinitionRequest{
		Definition: &volleyv1.Definition{Name: "file", Spec: &volleyv1.JobSpec{Run: "ls Ref::dir"}, Parameters: []*volleyv1.Label{{Key: "dir", Value: "."}}},
	}); err != nil {
		t.Fatal(err)
	}
	wantDetail("file", `"type":"container","parameters":{"dir":"."},"tags":{},"containerOrchestrationType":"ECS","containerProperties":{"image":"host",`+
		`"command":["/bin/sh","-c","ls Ref::dir"],`+strings.Replace(emptyLists, `"resourceRequirements":[]`, `"resourceRequirements":[{"type":"VCPU","value":"1"}]`, 1)+`}`)

	for request, want := range map[string]string{
		`{"jobDefinitionName":"a b",` + smallestContainer + `}`:                    "should match valid pattern",
		`{"jobDefinitionName":"a","type":"container"}`:                             "must be provided",
		`{"jobDefinitionName":"a","tags":{"":"v"},` + smallestContainer + `}`:      "tags: the key",
		`{"jobDefinitionName":"a","parameters":{"a":1},` + smallestContainer + `}`: "not valid JSON",
	} {
		h.wantError("RegisterJobDefinition", request, "ClientException", want)
	}
}

func TestDescribeJobDefinitions(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	for name := range strings.FieldsSeq("a a a a a b") {
		h.registerSmallest(name)
	}
	for _, id := range []string{"a:2", arnPrefix + "job-definition/a:5", "a:2", "unknown:1"} {
		h.wantResponse("DeregisterJobDefinition", `{"jobDefinition":"`+id+`"}`, `{}`)
	}
	for members, want := range map[string]string{
		`"maxResults":4`:                          "a1 a2- a3 a4 | a5- b1",
		`"jobDefinitionName":"a"`:                 "a1 a2- a3 a4 a5-",
		`"jobDefinitionName":"a:2"`:               "a2-",
		`"jobDefinitionName":"c"`:                 "",
		`"status":"INACTIVE","jobDefinitions":[]`: "a2- a5-",
		// Page one has the newest active revisions.
		`"jobDefinitionName":"a","maxResults":2`:                     "a4 a3 | a1 a5- | a2-",
		`"jobDefinitionName":"a","maxResults":3`:                     "a4 a3 a1 | a5- a2-",
		`"jobDefinitionName":"a","maxResults":2,"status":"ACTIVE"`:   "a4 a3 | a1",
		`"jobDefinitionName":"a","maxResults":1,"status":"INACTIVE"`: "a5- | a2-",

		`"jobDefinitions":["b:1","x:1","a:x","` + arnPrefix + `job-definition/a:2","a","a:4"],"maxResults":2`: "b1 a2- | a4",
		`"jobDefinitions":["a:2","a:1"],"status":"ACTIVE"`:                                                    "a1",
	} {
		var got []string
		for token, more := "", true; more; more = token != "" {
			var r struct {
				JobDefinitions []struct {
					JobDefinitionName, Status string
					Revision                  int
				}
				NextToken string
			}
			h.invokeInto(&r, "DescribeJobDefinitions", `{"nextToken":"`+token+`",`+members+`}`)
			for _, d := range r.JobDefinitions {
				got = append(got, fmt.Sprint(d.JobDefinitionName, d.Revision, map[string]string{"INACTIVE": "-"}[d.Status]))
			}
			got, token = append(got, "|"), r.NextToken
		}
		if text := strings.Join(got[:len(got)-1], " "); text != want {
			t.Errorf("%s: %q, want %q", members, text, want)
		}
	}
	for request, want := range map[string]string{
		`{"status":"active"}`: "ACTIVE or INACTIVE", `{"maxResults":101}`: "between 1 and 100", `{"nextToken":"x"}`: "Invalid nextToken", `{"nextToken":"a?"}`: "Invalid nextToken",
		`{"jobDefinitions":["a"` + strings.Repeat(`,"a"`, 100) + `]}`: "Maximum number",
	} {
		h.wantError("DescribeJobDefinitions", request, "ClientException", want)
	}
	h.wantError("DeregisterJobDefinition", `{"jobDefinition":"a"}`, "ClientException", "name:revision")
}
