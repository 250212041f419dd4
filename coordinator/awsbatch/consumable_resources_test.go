// SPDX-License-Identifier: Apache-2.0

package awsbatch_test

import (
	"fmt"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// quantitiesOf returns "total inUse available" of a consumable resource.
func quantitiesOf(h *harness, name string) string {
	h.t.Helper()
	r := h.invoke("DescribeConsumableResource", `{"consumableResource": "`+name+`"}`)
	return fmt.Sprint(r["totalQuantity"], r["inUseQuantity"], r["availableQuantity"])
}

func awaitQuantities(h *harness, name, want string) {
	h.t.Helper()
	waittest.Until(h.t, name+" to have "+want, func() bool { return quantitiesOf(h, name) == want })
}

// submitConsumer submits a shell command that needs a quantity of a resource. more has further members of the request.
func submitConsumer(h *harness, name, command, resource string, quantity int, more string) {
	h.t.Helper()
	h.invoke("RegisterJobDefinition", fmt.Sprintf(`{"jobDefinitionName": %q, "type": "container", "containerProperties": {"image": "host", "vcpus": 1, "memory": 64, "command": ["sh", "-c", %q]},
		"consumableResourceProperties": {"consumableResourceList": [{"consumableResource": %q, "quantity": %d}]}}`, name, command, resource, quantity))
	h.invoke("SubmitJob", fmt.Sprintf(`{"jobName": %q, "jobQueue": "default", "jobDefinition": %[1]q %s}`, name, more))
}

type consumingJob struct {
	JobName, JobStatus, StatusReason string
	Quantity                         int
}

func jobsConsuming(h *harness, resource, filters string) []consumingJob {
	h.t.Helper()
	var r struct{ Jobs []consumingJob }
	h.invokeInto(&r, "ListJobsByConsumableResource", `{"consumableResource": "`+resource+`", "filters": [`+filters+`]}`)
	return r.Jobs
}

func TestConsumableResourceSettings(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	names := func(name string) string {
		return `"consumableResourceName": "` + name + `", "consumableResourceArn": "` + arnPrefix + `consumable-resource/` + name + `"`
	}
	for _, name := range []string{"GPU_1", "gpu_1", strings.Repeat("9", 128)} {
		h.wantResponse("CreateConsumableResource", `{"consumableResourceName": "`+name+`", "tags": {"a": "b"}}`, `{`+names(name)+`}`)
	}
	for _, l := range []*volleyv1.Limit{{Name: "gpu-native", Concurrency: 3}, {Name: "gpu-rate", Rates: []*volleyv1.Rate{{Amount: 1, WindowMs: 1000}}}} {
		if _, err := h.client.CreateLimit(t.Context(), l); err != nil {
			t.Fatal(err)
		}
	}
	update := func(more string) string {
		return `{"consumableResource": "` + arnPrefix + `consumable-resource/GPU_1", ` + more + `}`
	}
	for _, step := range [][2]string{
		{`"quantity": 5`, "5"},
		{`"operation": "ADD", "quantity": 2, "clientToken": "t"`, "7"},
		{`"operation": "REMOVE", "quantity": 7, "clientToken": "t"`, "0"},
		{`"operation": "ADD", "quantity": 2, "clientToken": "t"`, "7"}, // the first answer again
	} {
		h.wantResponse("UpdateConsumableResource", update(step[0]), `{`+names("GPU_1")+`, "totalQuantity": `+step[1]+`}`)
	}
	var adds errgroup.Group
	for i := range 16 {
		call := h.newCall()
		adds.Go(func() error {
			_, err := h.service.Invoke(t.Context(), call, "UpdateConsumableResource", []byte(update(fmt.Sprintf(`"operation": "ADD", "quantity": 1, "clientToken": "%d"`, i/2))))
			return err
		})
	}
	if err := adds.Wait(); err != nil {
		t.Fatal(err)
	}
	h.wantResponse("ListConsumableResources", `{"filters": [{"name": "CONSUMABLE_RESOURCE_NAME", "values": ["Gpu*"]}]}`, `{"consumableResources": [
		{`+names("GPU_1")+`, "totalQuantity": 8, "inUseQuantity": 0, "resourceType": "REPLENISHABLE"},
		{`+names("gpu-native")+`, "totalQuantity": 3, "inUseQuantity": 0, "resourceType": "REPLENISHABLE"},
		{`+names("gpu_1")+`, "totalQuantity": 0, "inUseQuantity": 0, "resourceType": "REPLENISHABLE"}]}`)
	if r := h.invoke("DescribeConsumableResource", `{"consumableResource": "GPU_1"}`); fmt.Sprint(r["tags"]) != "map[a:b]" || r["createdAt"] == nil {
		t.Errorf("after the updates it is %v", r)
	}

	for _, c := range [][3]string{
		{"CreateConsumableResource", `{"consumableResourceName": "GPU_1"}`, "already exists"},
		{"CreateConsumableResource", `{"consumableResourceName": "a b"}`, "1 to 128 letters"},
		{"CreateConsumableResource", `{"consumableResourceName": "a", "totalQuantity": -1}`, "between 0 and 4294967295"},
		{"CreateConsumableResource", `{"consumableResourceName": "a", "resourceType": "ONCE"}`, "NON_REPLENISHABLE"},
		{"UpdateConsumableResource", update(`"operation": "REMOVE", "quantity": 9`), "after this update is -1"},
		{"UpdateConsumableResource", update(`"operation": "ADD", "quantity": 4294967295`), "after this update"},
		{"UpdateConsumableResource", update(`"operation": "ADD"`), "quantity is required"},
		{"DescribeConsumableResource", `{"consumableResource": "gpu-rate"}`, "does not exist"},
		{"ListJobsByConsumableResource", `{"consumableResource": "none"}`, "does not exist"},
		{"ListJobsByConsumableResource", `{"consumableResource": "gpu_1", "filters": [{"name": "JOB_STATUS", "values": ["DONE"]}]}`, "must be SUBMITTED"},
		{"ListConsumableResources", `{"filters": [{"name": "COLOUR"}]}`, "CONSUMABLE_RESOURCE_NAME"},
		{"DeleteConsumableResource", `{}`, "is required"},
	} {
		h.wantError(c[0], c[1], "ClientException", c[2])
	}
	for range 2 {
		h.wantResponse("DeleteConsumableResource", `{"consumableResource": "GPU_1"}`, `{}`)
	}
	h.wantError("DescribeConsumableResource", `{"consumableResource": "GPU_1"}`, "ClientException", "does not exist")
}

func TestJobsWaitForConsumableResource(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.startWorker("a")
	h.invoke("CreateConsumableResource", `{"consumableResourceName": "Licence", "totalQuantity": 5}`)
	wait, open := newGate(t)
	submitConsumer(h, "holder", wait, arnPrefix+"consumable-resource/Licence", 3, "")
	awaitQuantities(h, "Licence", "5 3 2")
	submitConsumer(h, "waiter", "true", "Licence", 4, "")
	waittest.Until(t, "the reason", func() bool {
		jobs := jobsConsuming(h, "Licence", `{"name": "JOB_STATUS", "values": ["RUNNABLE"]}, {"name": "JOB_NAME", "values": ["WAIT*"]}`)
		return len(jobs) == 1 && jobs[0].Quantity == 4 && strings.Contains(jobs[0].StatusReason, "a task needs 4 slots and 2 are free; 3 of 5 are held")
	})
	for list, text := range map[string]string{
		`{"consumableResource": "No_Such"}`:                                    "Consumable resource No_Such does not exist",
		`{"consumableResource": "Licence", "quantity": -1}`:                    "between 0 and",
		`{"consumableResource": "Licence"}, {"consumableResource": "Licence"}`: "listed twice",
	} {
		h.wantError("SubmitJob", `{"jobName": "j", "jobQueue": "default", "jobDefinition": "waiter",
			"consumableResourcePropertiesOverride": {"consumableResourceList": [`+list+`]}}`, "ClientException", text)
	}
	h.wantError("DeleteConsumableResource", `{"consumableResource": "Licence"}`, "ClientException", "jobs that have not ended")
	open()
	awaitNative(h, "holder")
	awaitNative(h, "waiter")
	awaitQuantities(h, "Licence", "5 0 5")
	submitNative(h, &volleyv1.JobSpec{Name: "other", Command: []string{"true"}})
	if jobs := jobsConsuming(h, "Licence", ""); len(jobs) != 2 || jobs[0].JobName != "waiter" || jobs[0].JobStatus != "SUCCEEDED" {
		t.Errorf("the jobs are %v", jobs)
	}
}

func TestArrayUsesUpConsumableResource(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.startWorker("a")
	h.startWorker("b")
	h.invoke("CreateConsumableResource", `{"consumableResourceName": "calls", "totalQuantity": 21, "resourceType": "NON_REPLENISHABLE"}`)
	submitConsumer(h, "array", "true", "calls", 2, `, "arrayProperties": {"size": 12}`)
	for j, err := range h.client.Watch(t.Context(), "array", 0) {
		if err != nil {
			t.Fatal(err)
		}
		if j.GetCounts().GetSucceeded() >= 10 {
			break
		}
	}
	if got := quantitiesOf(h, "calls"); got != "21 20 1" {
		t.Errorf("after 10 children: %s", got)
	}
	h.invoke("UpdateConsumableResource", `{"consumableResource": "calls", "operation": "ADD", "quantity": 3}`)
	if j := awaitNative(h, "array"); j.GetCounts().GetSucceeded() != 12 || quantitiesOf(h, "calls") != "24 24 0" {
		t.Errorf("at the end: %v, %s", j.GetCounts(), quantitiesOf(h, "calls"))
	}
}
