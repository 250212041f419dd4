// SPDX-License-Identifier: Apache-2.0

package awsbatch_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/coordinator"
	"github.com/volley-batch/volley/coordinator/awsbatch"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker"
)

const (
	testRegion = "eu-west-1"
	// arnPrefix begins the ARNs of a harness.
	arnPrefix = "arn:aws:batch:" + testRegion + ":123456789012:"
)

// harness is a real coordinator in this process, with the operations on top. All ends with the test.
// It is in the external package because package coordinator imports awsbatch.
type harness struct {
	t      testing.TB
	server *coordinator.Server
	// conn and client are the native API, with all rights.
	conn    grpc.ClientConnInterface
	client  *client.Client
	service *awsbatch.Service
}

// newHarness starts a coordinator without workers, so jobs wait until startWorker.
func newHarness(t testing.TB) *harness {
	t.Helper()
	server, err := coordinator.Open(t.Context(), coordinator.Config{DataDir: t.TempDir(), HTTP: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := server.Close(); err != nil {
			t.Errorf("close the coordinator: %v", err)
		}
	})
	return &harness{t: t, server: server, conn: server.Conn(), client: client.New(server.Conn()), service: awsbatch.NewService(server.Conn())}
}

// startWorker starts a worker with 4 CPUs and 16 GiB that runs real processes. change may alter its configuration.
func (h *harness) startWorker(name string, change ...func(*worker.Config)) {
	h.t.Helper()
	config := worker.Config{
		DataDir: h.t.TempDir(), Name: name, Capacity: &volleyv1.Resources{CpuMilli: 4000, MemoryBytes: 16 << 30},
		Dial: func(context.Context) (grpc.ClientConnInterface, io.Closer, error) {
			return h.conn, io.NopCloser(nil), nil
		},
	}
	for _, f := range change {
		f(&config)
	}
	agent, err := worker.New(config)
	if err != nil {
		h.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- agent.Run(ctx) }()
	h.t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			h.t.Errorf("worker %s: %v", name, err)
		}
	})
}

// newCall returns a call with the current settings.
func (h *harness) newCall() *awsbatch.Call {
	h.t.Helper()
	call, err := h.service.NewCall(h.t.Context(), testRegion)
	if err != nil {
		h.t.Fatal(err)
	}
	return call
}

// try runs an operation with a request in JSON.
func (h *harness) try(operation, request string) ([]byte, error) {
	h.t.Helper()
	return h.service.Invoke(h.t.Context(), h.newCall(), operation, []byte(request))
}

// invoke runs an operation that must succeed, and returns the response.
func (h *harness) invoke(operation, request string) (response map[string]any) {
	h.t.Helper()
	h.invokeInto(&response, operation, request)
	return response
}

// invokeInto is invoke for a response of the caller's type.
func (h *harness) invokeInto(response any, operation, request string) {
	h.t.Helper()
	body, err := h.try(operation, request)
	if err == nil {
		err = json.Unmarshal(body, response)
	}
	if err != nil {
		h.t.Fatalf("%s %s: %v", operation, request, err)
	}
}

// wantResponse runs an operation and compares its whole response with JSON.
func (h *harness) wantResponse(operation, request, response string) {
	h.t.Helper()
	var want map[string]any
	if err := json.Unmarshal([]byte(response), &want); err != nil {
		h.t.Fatal(err)
	}
	if diff := cmp.Diff(want, h.invoke(operation, request)); diff != "" {
		h.t.Errorf("%s %s (-want +got):\n%s", operation, request, diff)
	}
}

// wantError runs an operation that must fail with a code, such as "ClientException", and a message that contains text.
func (h *harness) wantError(operation, request, code, text string) {
	h.t.Helper()
	body, err := h.try(operation, request)
	if e, ok := errors.AsType[*awsbatch.Error](err); !ok || e.Code != code || !strings.Contains(e.Message, text) {
		h.t.Errorf("%s %s: got %s, %#v; want %s with %q", operation, request, body, err, code, text)
	}
}

func TestHarnessRunsJobs(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.startWorker("a")
	r, err := volleyv1.NewJobServiceClient(h.conn).SubmitJob(t.Context(), &volleyv1.SubmitJobRequest{Spec: &volleyv1.JobSpec{Name: "j", Command: []string{"true"}}})
	if err != nil {
		t.Fatal(err)
	}
	for j, err := range h.client.Watch(t.Context(), r.GetJobId(), 0) {
		if err != nil || j.GetState() == volleyv1.JobState_JOB_STATE_FAILED {
			t.Fatal(j, err)
		}
	}
	if got := h.newCall().ARN("job", "x"); got != arnPrefix+"job/x" {
		t.Errorf("the ARN is %s", got)
	}
	h.wantError("Frobnicate", `{}`, "ClientException", "does not support")
}
