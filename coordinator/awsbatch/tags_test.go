// SPDX-License-Identifier: Apache-2.0

package awsbatch_test

import (
	"testing"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/aws/awsid"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestTagsOfEveryResource(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.registerSmallest("d")
	h.invoke("CreateConsumableResource", `{"consumableResourceName":"GPU_Licence","totalQuantity":1}`)
	h.invoke("CreateSchedulingPolicy", `{"name":"fair"}`)
	r, err := h.client.Submit(t.Context(), client.Submission{Spec: &volleyv1.JobSpec{Name: "j", Run: "true"}})
	if err != nil {
		t.Fatal(err)
	}
	job := "job/" + awsid.JobID(h.newCall().JobPrefix, r.GetJobId())
	for resource, unknown := range map[string]string{
		job: "job/j", "job-definition/d:1": "job-definition/d:2", "job-queue/default": "job-queue/x", "compute-environment/volley": "compute-environment/x",
		"consumable-resource/GPU_Licence": "consumable-resource/x", "scheduling-policy/fair": "scheduling-policy/x",
	} {
		arn := `{"resourceArn":"` + arnPrefix + resource + `"`
		h.wantResponse("ListTagsForResource", arn+`}`, `{"tags":{}}`)
		h.wantResponse("TagResource", arn+`,"tags":{"a":"1","b":"1","c":""}}`, `{}`)
		h.wantResponse("TagResource", arn+`,"tags":{"a":"2"}}`, `{}`)
		h.wantResponse("UntagResource", arn+`,"tagKeys":["b","unknown"]}`, `{}`)
		h.wantResponse("ListTagsForResource", arn+`}`, `{"tags":{"a":"2","c":""}}`)
		h.wantError("TagResource", arn+`}`, "ClientException", "at least one")
		h.wantError("UntagResource", arn+`}`, "ClientException", "at least one")
		for _, operation := range []string{"TagResource", "UntagResource", "ListTagsForResource"} {
			h.wantError(operation, `{"resourceArn":"`+arnPrefix+unknown+`","tags":{"a":""},"tagKeys":["a"]}`, "ClientException", unknown+" does not exist")
		}
	}
	for resource, want := range map[string]string{job + ":0": "children", "job-definition/d": "revision", "bucket/b": "is not the ARN", "scheduling-policy/": "is not the ARN"} {
		h.wantError("ListTagsForResource", `{"resourceArn":"`+arnPrefix+resource+`"}`, "ClientException", want)
	}
}
