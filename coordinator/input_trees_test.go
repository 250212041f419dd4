// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/client"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// submitMeter notes the size of the last SubmitJob. With hidesTrees, the coordinator seems to be of 0.4.0.
type submitMeter struct {
	grpc.ClientConnInterface
	hidesTrees bool
	bytes      int
}

func (m *submitMeter) Invoke(ctx context.Context, method string, req, response any, options ...grpc.CallOption) error {
	if submit, ok := req.(*volleyv1.SubmitJobRequest); ok {
		m.bytes = proto.Size(submit)
	}
	err := m.ClientConnInterface.Invoke(ctx, method, req, response, options...)
	if missing, ok := response.(*volleyv1.FindMissingBlobsResponse); ok && m.hidesTrees && missing.GetKnowsTrees() {
		missing.Reset()
	}
	return err
}

func projectSubmission(t *testing.T, files int) client.Submission {
	t.Helper()
	dir := t.TempDir()
	s := client.Submission{Spec: array(1)}
	for i := range files {
		name := fmt.Sprint("file", i)
		if err := os.WriteFile(filepath.Join(dir, name), []byte(name), 0o600); err != nil {
			t.Fatal(err)
		}
		sum := sha256.Sum256([]byte(name))
		s.Spec.Inputs = append(s.Spec.Inputs, &volleyv1.Input{Path: name, Digest: sum[:], Size: int64(len(name))})
		s.Files = append(s.Files, filepath.Join(dir, name))
	}
	return s
}

// submitAndRead returns the job as a client without trees reads it.
func submitAndRead(t *testing.T, conn grpc.ClientConnInterface, s client.Submission) (string, *volleyv1.JobSpec) {
	t.Helper()
	r, err := client.New(conn).Submit(limit(t), s)
	if err != nil {
		t.Fatal(err)
	}
	jobs, err := volleyv1.NewJobServiceClient(conn).DescribeJobs(limit(t), &volleyv1.DescribeJobsRequest{JobIds: []string{r.GetJobId()}, WithSpec: true})
	if err != nil {
		t.Fatal(err)
	}
	return r.GetJobId(), jobs.GetJobs()[0].GetSpec()
}

func sameInputs(a, b *volleyv1.JobSpec) bool {
	return proto.Equal(&volleyv1.JobSpec{Inputs: a.GetInputs()}, &volleyv1.JobSpec{Inputs: b.GetInputs()})
}

func TestKnownProjectIsNamedByItsRoot(t *testing.T) {
	t.Parallel()
	c := Config{DataDir: t.TempDir()}
	s := projectSubmission(t, 200)
	server := start(t, c)
	if _, got := submitAndRead(t, &submitMeter{ClientConnInterface: server.Conn(), hidesTrees: true}, s); !sameInputs(got, s.Spec) {
		t.Error("the job that came with a list has other inputs")
	}
	stop(t, server)
	server = start(t, c)
	meter := &submitMeter{ClientConnInterface: server.Conn()}
	withoutFiles := client.Submission{Spec: s.Spec, Files: make([]string, len(s.Files))}
	if _, got := submitAndRead(t, meter, withoutFiles); !sameInputs(got, s.Spec) || meter.bytes > 200 {
		t.Errorf("the second submit has %d bytes, or its job has other inputs", meter.bytes)
	}

	stop(t, server)
	if err := os.RemoveAll(filepath.Join(c.DataDir, "blobs")); err != nil {
		t.Fatal(err)
	}
	server = start(t, c)
	submitAndRead(t, server.Conn(), s)
	if err := client.New(server.Conn()).ReadBlob(limit(t), s.Spec.Inputs[7].Digest, io.Discard); err != nil {
		t.Errorf("lost files were not stored again: %v", err)
	}
}

func TestEveryStepOfALongFlowHasAllFiles(t *testing.T) {
	t.Parallel()
	step := projectSubmission(t, 300)
	server := start(t, Config{})
	flow := client.Submission{Spec: &volleyv1.JobSpec{Name: "night", Flow: &volleyv1.Flow{Calendar: &volleyv1.BusinessCalendar{Zone: "UTC"}}}}
	for i := range 40 {
		spec := proto.CloneOf(step.Spec)
		spec.Name = fmt.Sprint("night.s", i)
		flow.Spec.Flow.Steps = append(flow.Spec.Flow.Steps, &volleyv1.FlowStep{Name: fmt.Sprint("s", i), Spec: spec})
		flow.Files = append(flow.Files, step.Files...)
	}
	meter := &submitMeter{ClientConnInterface: server.Conn()}
	id, _ := submitAndRead(t, meter, flow)
	if meter.bytes > 2*proto.Size(step.Spec) {
		t.Errorf("the flow has %d bytes, and one step %d", meter.bytes, proto.Size(step.Spec))
	}
	got, err := client.New(meter).Job(limit(t), client.Ref{ID: id})
	if err != nil || !sameInputs(got.GetSpec().GetFlow().GetSteps()[39].GetSpec(), step.Spec) {
		t.Errorf("the last step has other inputs (%v)", err)
	}
}
