// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/internal/cluster/idempotency"
	"github.com/volley-batch/volley/internal/image/imagespec"
	"github.com/volley-batch/volley/internal/job/answername"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// losingConn loses the first response of one method, and starts the coordinator again before the client hears of that.
type losingConn struct {
	grpc.ClientConnInterface
	method  string
	restart func() grpc.ClientConnInterface
	// lost is the response that the client has not got, and repeated the one to its second try.
	lost, repeated proto.Message
}

func (c *losingConn) Invoke(ctx context.Context, method string, req, reply any, opts ...grpc.CallOption) error {
	err := c.ClientConnInterface.Invoke(ctx, method, req, reply, opts...)
	if err != nil || !strings.HasSuffix(method, "/"+c.method) {
		return err
	}
	if c.lost != nil {
		c.repeated = proto.Clone(reply.(proto.Message))
		return nil
	}
	c.lost = proto.Clone(reply.(proto.Message))
	c.ClientConnInterface = c.restart()
	return &client.Error{Kind: client.Unreachable, Err: idempotency.ErrReconnected, Msg: "the coordinator has exited"}
}

func errorOf[T any](_ T, err error) error { return err }

func submitSpec(ctx context.Context, c *client.Client, spec *volleyv1.JobSpec) error {
	return errorOf(c.Submit(ctx, client.Submission{Spec: spec}))
}

// submitAndEnd makes job 1, and cancels it.
func submitAndEnd(ctx context.Context, c *client.Client, spec *volleyv1.JobSpec) error {
	err := errors.Join(submitSpec(ctx, c, spec), c.Terminate(ctx, "1", "enough"))
	for _, watchErr := range c.Watch(ctx, "1", 0) {
		err = errors.Join(err, watchErr)
	}
	return err
}

func flowOfTwoSteps() *volleyv1.JobSpec {
	return &volleyv1.JobSpec{Name: "f", Flow: &volleyv1.Flow{Steps: []*volleyv1.FlowStep{
		{Name: "a", After: "event.go", Spec: &volleyv1.JobSpec{Name: "f.a", Run: "true"}},
		{Name: "b", After: "a", Spec: &volleyv1.JobSpec{Name: "f.b", Run: "true"}},
	}}}
}

func createSchedule(ctx context.Context, c *client.Client) error {
	return errorOf(c.PutSchedule(ctx, futureSchedule("nightly"), nil, nil))
}

func createLimit(ctx context.Context, c *client.Client) error {
	return errorOf(c.CreateLimit(ctx, &volleyv1.Limit{Name: "licence", Concurrency: 3}))
}

func keepAndForgetAnswer(ctx context.Context, c *client.Client) error {
	key := &volleyv1.AnswerKey{Limit: "llm", Request: make([]byte, sha256.Size)}
	put := &volleyv1.PutAnswerRequest{Key: key, Caller: &volleyv1.Caller{Job: 1}, Sealed: []byte("broken")}
	return errors.Join(
		errorOf(c.CreateLimit(ctx, &volleyv1.Limit{Name: "llm", Concurrency: 1, KeepAnswers: &volleyv1.AnswerKeeping{}})),
		submitSpec(ctx, c, array(1)),
		errorOf(volleyv1.NewAnswerServiceClient(c.Conn()).PutAnswer(ctx, put)),
		errorOf(c.ForgetAnswer(ctx, &volleyv1.ForgetAnswerRequest{Limit: "llm", Answer: answername.Of(key.GetRequest(), put.GetSealed())})),
	)
}

func createReceiver(ctx context.Context, c *client.Client) error {
	channel := &volleyv1.Channel{Kind: &volleyv1.Channel_Command{Command: &volleyv1.CommandChannel{Run: "true"}}}
	return errorOf(c.PutReceiver(ctx, &volleyv1.Receiver{Name: "me", Channel: channel}))
}

func createPool(ctx context.Context, c *client.Client) error {
	return c.CreatePool(ctx, &volleyv1.Pool{Name: "lab"})
}

func loadImage(ctx context.Context, c *client.Client) error {
	sum := sha256.Sum256([]byte("layer"))
	layer := &volleyv1.ImageLayer{Digest: imagespec.FormatDigest(sum[:]), Size: 5}
	img := &volleyv1.Image{Name: "app:1", Digest: layer.Digest, Variants: []*volleyv1.ImageVariant{{Platform: "linux/amd64", Layers: []*volleyv1.ImageLayer{layer}}}}
	open := func(*volleyv1.ImageLayer) (io.ReadCloser, error) {
		return io.NopCloser(strings.NewReader("layer")), nil
	}
	return errors.Join(c.StoreImage(ctx, img, open), c.LoadImage(ctx, img))
}

// repeatedWrites has, for each method whose second call would act again or answer otherwise, what leads to one call of it.
var repeatedWrites = map[string]func(context.Context, *client.Client) error{
	"SubmitJob": func(ctx context.Context, c *client.Client) error { return submitSpec(ctx, c, array(2)) },
	"RerunJob": func(ctx context.Context, c *client.Client) error {
		return errors.Join(submitAndEnd(ctx, c, array(2)), errorOf(c.Rerun(ctx, "1", true)))
	},
	"MarkStep": func(ctx context.Context, c *client.Client) error {
		return errors.Join(submitAndEnd(ctx, c, flowOfTwoSteps()), errorOf(c.MarkStep(ctx, "1", "a", "done by hand")))
	},
	"SendFlowEvent": func(ctx context.Context, c *client.Client) error {
		return errors.Join(submitSpec(ctx, c, flowOfTwoSteps()), c.SendFlowEvent(ctx, "1", "go"))
	},
	"DeleteJobs": func(ctx context.Context, c *client.Client) error {
		return errors.Join(submitAndEnd(ctx, c, array(2)), c.Delete(ctx, "1"))
	},
	"RegisterDefinition": func(ctx context.Context, c *client.Client) error {
		return errorOf(c.RegisterDefinition(ctx, &volleyv1.Definition{Name: "tool", Spec: &volleyv1.JobSpec{Name: "tool", Command: []string{"true"}}}, nil, nil))
	},
	"PutSchedule": createSchedule,
	"RunSchedule": func(ctx context.Context, c *client.Client) error {
		return errors.Join(createSchedule(ctx, c), errorOf(c.RunSchedule(ctx, &volleyv1.RunScheduleRequest{Name: "nightly"})))
	},
	"DeleteSchedule": func(ctx context.Context, c *client.Client) error {
		return errors.Join(createSchedule(ctx, c), c.DeleteSchedule(ctx, "nightly"))
	},
	"PutLimit": createLimit,
	"DeleteLimit": func(ctx context.Context, c *client.Client) error {
		return errors.Join(createLimit(ctx, c), c.DeleteLimit(ctx, "licence", false))
	},
	"ForgetAnswer": keepAndForgetAnswer,
	"PutReceiver":  createReceiver,
	"DeleteReceiver": func(ctx context.Context, c *client.Client) error {
		return errors.Join(createReceiver(ctx, c), c.DeleteReceiver(ctx, "me"))
	},
	"PutPool": createPool,
	"DeletePool": func(ctx context.Context, c *client.Client) error {
		return errors.Join(createPool(ctx, c), c.DeletePool(ctx, "lab"))
	},
	"PutQueue": func(ctx context.Context, c *client.Client) error {
		req := &volleyv1.PutQueueRequest{Queue: &volleyv1.Queue{Name: "night"}, Mode: volleyv1.PutMode_PUT_MODE_CREATE}
		return errorOf(volleyv1.NewQueueServiceClient(c.Conn()).PutQueue(ctx, req))
	},
	"RemoveImage": func(ctx context.Context, c *client.Client) error {
		return errors.Join(loadImage(ctx, c), errorOf(c.RemoveImage(ctx, "app:1")))
	},
	"RemoveNode": func(ctx context.Context, c *client.Client) error { return errorOf(c.ForceRemoveNode(ctx, "gone")) },
	"CreateAwsKey": func(ctx context.Context, c *client.Client) error {
		return errorOf(volleyv1.NewAwsServiceClient(c.Conn()).CreateAwsKey(ctx, &volleyv1.CreateAwsKeyRequest{Key: &volleyv1.AwsKey{Role: "submitter"}}))
	},
}

// writesWithoutReceipt has the other methods that are not idempotent and whose response has fields, with the reason.
var writesWithoutReceipt = map[string]string{
	"SubmitJobs":         "a following client does not call it, and each job has its own key",
	"TryPool":            "it journals nothing",
	"TestReceiver":       "it journals nothing",
	"CreateToken":        "only a cluster has it",
	"Renew":              "only a cluster has it",
	"RenewExpired":       "only a cluster has it",
	"RemoveCoordinator":  "only a cluster has it",
	"ChangeGossipKeys":   "only a cluster has it",
	"TransferLeadership": "only a cluster has it",
}

func TestEveryWriteActsOnce(t *testing.T) {
	t.Parallel()
	protoregistry.GlobalFiles.RangeFilesByPackage("volley.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			checkWritesAreListed(t, file.Services().Get(i))
		}
		return true
	})
	for method, write := range repeatedWrites {
		t.Run(method, func(t *testing.T) {
			t.Parallel()
			config := Config{DataDir: t.TempDir(), Token: token, ExpectNoWorkers: true}
			s := start(t, config)
			if method == "RemoveNode" {
				addNode(t, s, "gone")
				stop(t, s)
				s = start(t, config)
			}
			conn := &losingConn{ClientConnInterface: s.Conn(), method: method, restart: func() grpc.ClientConnInterface {
				stop(t, s)
				s = start(t, config)
				return s.Conn()
			}}
			if err := write(limit(t), client.NewFollowing(conn, client.Options{})); err != nil {
				t.Fatal(err)
			}
			if conn.repeated == nil || !proto.Equal(conn.repeated, conn.lost) {
				t.Errorf("the first try got\n%v\nand the second\n%v", conn.lost, conn.repeated)
			}
		})
	}
}

func checkWritesAreListed(t *testing.T, service protoreflect.ServiceDescriptor) {
	for i := range service.Methods().Len() {
		m := service.Methods().Get(i)
		isStream := m.IsStreamingClient() || m.IsStreamingServer()
		needsNoCode := m.Output().Fields().Len() == 0 || idempotency.Repeatable("/"+string(service.FullName())+"/"+string(m.Name()), nil)
		isListed := repeatedWrites[string(m.Name())] != nil || writesWithoutReceipt[string(m.Name())] != ""
		if !isStream && !needsNoCode && !isListed {
			t.Errorf("%s may act twice: pass its response to engine.WithResponse, and add it to repeatedWrites", m.FullName())
		}
	}
}

// addNode registers a worker that is never heard of again.
func addNode(t *testing.T, s *Server, id string) {
	t.Helper()
	if err := workertest.New(workertest.Options{NodeID: id}).Connect(limit(t), s.Conn()); err != nil {
		t.Fatal(err)
	}
}
