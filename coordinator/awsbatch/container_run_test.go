// SPDX-License-Identifier: Apache-2.0

package awsbatch_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/image/imagetest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// endedJob is what the tests here read of DescribeJobs.
type endedJob struct {
	JobID, Status, StatusReason string
	Container                   struct{ Reason string }
}

// runDefinition registers a definition, submits a job with overrides, and waits for its end.
func runDefinition(h *harness, properties, overrides string) endedJob {
	h.t.Helper()
	h.invoke("RegisterJobDefinition", `{"jobDefinitionName": "d", `+properties+`}`)
	id := h.invoke("SubmitJob", `{"jobName": "j", "jobQueue": "default", "jobDefinition": "d"`+overrides+`}`)["jobId"]
	var described struct{ Jobs []endedJob }
	waittest.Until(h.t, "the end of the job", func() bool {
		h.invokeInto(&described, "DescribeJobs", fmt.Sprintf(`{"jobs": [%q]}`, id))
		return described.Jobs[0].Status == "SUCCEEDED" || described.Jobs[0].Status == "FAILED"
	})
	return described.Jobs[0]
}

func TestJobsThatCannotStart(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.startWorker("a")
	missing := imagetest.NewRegistry(t).Push("app:1", imagetest.Image{Layers: []imagetest.Layer{imagetest.Tar()}}) + "0"
	const container = `"type": "container", "containerProperties": {"vcpus": 1, "memory": 64, "command": ["true"], `
	for properties, want := range map[string]string{
		container + `"image": "` + missing + `"}`:                                                   "CannotPullContainerError: ",
		container + `"image": "host", "secrets": [{"name": "A", "valueFrom": "b"}]}`:                "ResourceInitializationError: ",
		container + `"image": "host", "linuxParameters": {"devices": [{"hostPath": "/dev/fuse"}]}}`: "CannotStartContainerError: ",
		container + `"image": "host", "command": ["no-such-program"]}`:                              "CannotStartContainerError: command",
		`"type": "container", "eksProperties": {"podProperties": {}}`:                               "",
	} {
		if job := runDefinition(h, properties, ""); job.StatusReason != "Task failed to start" || !strings.HasPrefix(job.Container.Reason, want) {
			t.Errorf("%s: got %+v, want %q", properties, job, want)
		}
	}
}

// TestNodeRangesRun: the job ends with its main node, although the others would run on.
func TestNodeRangesRun(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.startWorker("a")
	dir := t.TempDir()
	const note = `echo $ROLE {$AWS_BATCH_JOB_ID} $AWS_BATCH_JOB_NUM_NODES > $0/$AWS_BATCH_JOB_NODE_INDEX; `
	nodes := func(target, script string) string {
		return fmt.Sprintf(`{"targetNodes": %q, "container": {"image": "host", "command": ["sh", "-c", %q, "Ref::dir"], "environment": [{"name": "ROLE", "value": %[1]q}]}}`, target, note+script)
	}
	job := runDefinition(h,
		`"type": "multinode", "nodeProperties": {"numNodes": 2, "mainNode": 0, "nodeRangeProperties": [`+
			nodes("0", `until [ -s $0/1 -a -s $0/2 ]; do sleep 0.02; done`)+", "+nodes("1:", "exec sleep 600")+`]}`,
		fmt.Sprintf(`, "parameters": {"dir": %q}, "nodeOverrides": {"numNodes": 3, "nodePropertyOverrides": [
			{"targetNodes": "2", "containerOverrides": {"environment": [{"name": "ROLE", "value": "last"}]}}]}`, dir))
	if job.Status != "SUCCEEDED" {
		t.Errorf("got %+v", job)
	}
	for node, role := range []string{"0", "1:", "last"} {
		got, _ := os.ReadFile(filepath.Join(dir, fmt.Sprint(node)))
		if want := fmt.Sprintf("%s {%s#%d} 3\n", role, job.JobID, node); string(got) != want {
			t.Errorf("node %d has seen %q, want %q", node, got, want)
		}
	}
}

// wantParts fails unless the text of got has all the parts.
func wantParts(t *testing.T, got any, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(fmt.Sprint(got), part) {
			t.Errorf("%q is not in %v", part, got)
		}
	}
}

// The first process finds one child alive. The other, which it leaves, does not hold the job up.
func TestOnlyTheFirstProcessIsAskedToStop(t *testing.T) {
	t.Parallel()
	h := newJobHarness(t)
	h.startWorker("a")
	ready := filepath.Join(t.TempDir(), "ready")
	id := h.submit(script(`sleep 600 & sleep 600 & trap 'kill -ALRM $!; wait $!; exit $?' TERM; : >` + ready + `; wait`))
	waittest.Until(t, "the trap", func() bool { _, err := os.Stat(ready); return err == nil })
	h.stop("TerminateJob", id)
	wantParts(t, h.awaitStatus(id, "FAILED").outcome(), " 142")
}

func TestNodesAreDescribedAsOnAWS(t *testing.T) {
	t.Parallel()
	h := newJobHarness(t)
	h.startWorker("a")
	const node = `{"targetNodes": "%d", "container": {"image": "host", "command": ["sleep", "600"], "linuxParameters": {"sharedMemorySize": 1%[1]d}}}`
	h.define("sh", `{"type": "multinode", "nodeProperties": {"numNodes": 2, "nodeRangeProperties": [`+fmt.Sprintf(node, 0)+","+fmt.Sprintf(node, 1)+`]}}`)
	id := h.submit()
	h.awaitStatus(id+"#1", "RUNNING", "FAILED")
	wantParts(t, h.invoke("DescribeJobs", describeRequest(id+"#1")), "privateIpv4Address:127.0.0.1")
	wantParts(t, h.invoke("DescribeJobs", describeRequest(id)), "environment:[]", "ulimits:[]", "devices:[]")
}

func TestDefaultsAndWarningsOfADefinition(t *testing.T) {
	t.Parallel()
	h := newJobHarness(t)
	wantParts(t, h.invoke("RegisterJobDefinition", `{"jobDefinitionName": "2024", "type": "container", "platformCapabilities": ["FARGATE"],
		"containerProperties": {"image": "host", "vcpus": 1, "memory": 64, "command": ["true"], "logConfiguration": {"logDriver": "splunk"}}}`), "ignoring logDriver")
	wantParts(t, h.invoke("DescribeJobDefinitions", `{"jobDefinitionName": "2024"}`), "platformVersion:LATEST")
	id := h.submit(`"jobDefinition": "2024", "tags": {"a": "b"}, "containerOverrides": {"instanceType": "p5.48xlarge"}`)
	wantParts(t, h.invoke("DescribeJobs", describeRequest(id)), "platformVersion:LATEST", "a:b volley:warning-1:ignoring instanceType", "volley:warning-2:ignoring logDriver")
}
