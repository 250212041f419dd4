// SPDX-License-Identifier: Apache-2.0

package awsstack

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// rehearsal is a connection on which nothing is written. Reads reach the coordinator. Writes are checked, and those that later
// operations depend on are kept here and show in the reads. So a plan runs the same code as the apply, and meets the same errors.
type rehearsal struct {
	conn  grpc.ClientConnInterface
	check func(proto.Message) error

	mu sync.Mutex
	// These have what was written, by name; nil for what was deleted.
	queues   map[string]*volleyv1.QueueInfo
	pools    map[string]*volleyv1.PoolInfo
	policies map[string]*volleyv1.AwsRecord
	// definitions has those that were registered, by name with and without the revision.
	definitions map[string]*volleyv1.Definition
	// endsJobs is set once a queue with unfinished jobs is deleted.
	endsJobs bool
}

func newRehearsal(conn grpc.ClientConnInterface, check func(proto.Message) error) *rehearsal {
	return &rehearsal{
		conn: conn, check: check, definitions: map[string]*volleyv1.Definition{},
		queues: map[string]*volleyv1.QueueInfo{}, pools: map[string]*volleyv1.PoolInfo{}, policies: map[string]*volleyv1.AwsRecord{},
	}
}

const policyKind = volleyv1.ResourceKind_RESOURCE_KIND_SCHEDULING_POLICY

// NewStream implements grpc.ClientConnInterface.
func (c *rehearsal) NewStream(_ context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, status.Errorf(codes.Internal, "a dry run cannot call %s", method)
}

// Invoke implements grpc.ClientConnInterface.
func (c *rehearsal) Invoke(ctx context.Context, method string, request, response any, opts ...grpc.CallOption) (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch out := response.(type) {
	case *volleyv1.ListQueuesResponse:
		out.Queues, err = c.listQueues(ctx)
		return err
	case *volleyv1.ListPoolsResponse:
		out.Pools, err = c.listPools(ctx)
		return err
	case *volleyv1.GetDefinitionResponse:
		in, _ := request.(*volleyv1.GetDefinitionRequest)
		if out.Definition = c.definitions[in.GetDefinition()]; out.GetDefinition() != nil {
			return nil
		}
	case *volleyv1.ListJobsResponse:
		// Jobs are listed only to be terminated. A plan counts them by their queue.
		return nil
	}
	if name := path.Base(method); !strings.HasPrefix(name, "List") && !strings.HasPrefix(name, "Get") {
		message, _ := request.(proto.Message)
		if err := c.check(message); err != nil {
			return err
		}
		return c.rehearseWrite(ctx, method, request, response)
	}
	err = c.conn.Invoke(ctx, method, request, response, opts...)
	if in, _ := request.(*volleyv1.ListAwsRecordsRequest); err == nil && in.GetKind() == policyKind {
		out, _ := response.(*volleyv1.ListAwsRecordsResponse)
		out.Records = slices.DeleteFunc(withWritten(out.GetRecords(), c.policies, (*volleyv1.AwsRecord).GetName),
			func(r *volleyv1.AwsRecord) bool { return in.GetName() != "" && r.GetName() != in.GetName() })
	}
	return err
}

func (c *rehearsal) rehearseWrite(ctx context.Context, method string, request, response any) error {
	switch r := request.(type) {
	case *volleyv1.PutQueueRequest:
		return c.putQueue(ctx, r)
	case *volleyv1.DeleteQueueRequest:
		c.endsJobs = c.endsJobs || c.queues[r.GetName()].GetJobs() > 0
		c.queues[r.GetName()] = nil
	case *volleyv1.PutPoolRequest:
		return c.putPool(ctx, r)
	case *volleyv1.DeletePoolRequest:
		c.pools[r.GetName()] = nil
	case *volleyv1.PutAwsRecordRequest:
		if r.GetRecord().GetKind() == policyKind {
			c.policies[r.GetRecord().GetName()] = r.GetRecord()
		}
	case *volleyv1.DeleteAwsRecordRequest:
		if r.GetKind() == policyKind {
			c.policies[r.GetName()] = nil
		}
	case *volleyv1.PutLimitRequest:
		if old, err := c.findLimit(ctx, r.GetLimit().GetName()); err != nil || old == nil || !r.GetCreate() {
			return err
		}
		return status.Errorf(codes.AlreadyExists, "limit %s exists", r.GetLimit().GetName())
	case *volleyv1.DeleteLimitRequest:
		old, err := c.findLimit(ctx, r.GetName())
		if err != nil || old.GetJobs() == 0 || r.GetForce() || c.endsJobs {
			return err
		}
		return status.Errorf(codes.FailedPrecondition, "it is used by %s: wait for them or cancel them", render.Plural(old.GetJobs(), "unfinished job"))
	case *volleyv1.RegisterDefinitionRequest:
		out, _ := response.(*volleyv1.RegisterDefinitionResponse)
		return c.rehearseRegistration(ctx, r.GetDefinition(), out)
	case *volleyv1.DeregisterDefinitionRequest, *volleyv1.ChangeTagsRequest,
		*volleyv1.PutScheduleRequest, *volleyv1.DeleteScheduleRequest, *volleyv1.PutReceiverRequest, *volleyv1.DeleteReceiverRequest,
		*volleyv1.PutShareRequest, *volleyv1.DeleteShareRequest, *volleyv1.PutSharePolicyRequest:
		// Nothing reads these again.
	default:
		return status.Errorf(codes.Internal, "a dry run cannot call %s", method)
	}
	return nil
}

// withWritten returns stored with what was written since, sorted by name.
func withWritten[T any](stored []*T, written map[string]*T, nameOf func(*T) string) []*T {
	byName := map[string]*T{}
	for _, item := range stored {
		byName[nameOf(item)] = item
	}
	maps.Copy(byName, written)
	var all []*T
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		if byName[name] != nil {
			all = append(all, byName[name])
		}
	}
	return all
}

// withFields returns a copy of old with some fields of update; with all if none is named.
func withFields[M proto.Message](old, update M, fields []string) M {
	if len(fields) == 0 || !old.ProtoReflect().IsValid() {
		return proto.CloneOf(update)
	}
	result := proto.CloneOf(old)
	to, from := result.ProtoReflect(), update.ProtoReflect()
	for _, name := range fields {
		if f := to.Descriptor().Fields().ByName(protoreflect.Name(name)); from.Has(f) {
			to.Set(f, from.Get(f))
		} else {
			to.Clear(f)
		}
	}
	return result
}

func (c *rehearsal) listQueues(ctx context.Context) ([]*volleyv1.QueueInfo, error) {
	r, err := volleyv1.NewQueueServiceClient(c.conn).ListQueues(ctx, &volleyv1.ListQueuesRequest{})
	return withWritten(r.GetQueues(), c.queues, func(q *volleyv1.QueueInfo) string { return q.GetQueue().GetName() }), err
}

func (c *rehearsal) putQueue(ctx context.Context, r *volleyv1.PutQueueRequest) error {
	all, err := c.listQueues(ctx)
	name, info := r.GetQueue().GetName(), &volleyv1.QueueInfo{}
	if i := slices.IndexFunc(all, func(q *volleyv1.QueueInfo) bool { return q.GetQueue().GetName() == name }); i >= 0 {
		info = all[i]
	}
	info.Queue, info.Configured = withFields(info.GetQueue(), r.GetQueue(), r.GetUpdateFields()), true
	c.queues[name] = info
	return err
}

func (c *rehearsal) listPools(ctx context.Context) ([]*volleyv1.PoolInfo, error) {
	r, err := volleyv1.NewPoolServiceClient(c.conn).ListPools(ctx, &volleyv1.ListPoolsRequest{})
	pools := withWritten(r.GetPools(), c.pools, func(p *volleyv1.PoolInfo) string { return p.GetPool().GetName() })
	for _, p := range pools {
		for name, q := range c.queues {
			p.Queues = slices.DeleteFunc(p.GetQueues(), func(user string) bool { return user == name })
			if slices.Contains(q.GetQueue().GetPools(), p.GetPool().GetName()) {
				p.Queues = append(p.Queues, name)
			}
		}
		slices.Sort(p.GetQueues())
	}
	return pools, err
}

func (c *rehearsal) putPool(ctx context.Context, r *volleyv1.PutPoolRequest) error {
	all, err := c.listPools(ctx)
	name, info := r.GetPool().GetName(), &volleyv1.PoolInfo{}
	if i := slices.IndexFunc(all, func(p *volleyv1.PoolInfo) bool { return p.GetPool().GetName() == name }); i >= 0 {
		info = all[i]
	}
	info.Pool, info.Configured = withFields(info.GetPool(), r.GetPool(), r.GetUpdateFields()), true
	c.pools[name] = info
	return err
}

// findLimit returns nil if there is none.
func (c *rehearsal) findLimit(ctx context.Context, name string) (*volleyv1.LimitInfo, error) {
	r, err := volleyv1.NewLimitServiceClient(c.conn).ListLimits(ctx, &volleyv1.ListLimitsRequest{Names: []string{name}})
	if len(r.GetLimits()) == 0 {
		return nil, err
	}
	return r.GetLimits()[0], nil
}

// rehearseRegistration answers with the revision after the newest.
func (c *rehearsal) rehearseRegistration(ctx context.Context, d *volleyv1.Definition, out *volleyv1.RegisterDefinitionResponse) error {
	name := d.GetName()
	r, err := volleyv1.NewDefinitionServiceClient(c.conn).ListDefinitions(ctx, &volleyv1.ListDefinitionsRequest{Name: name, NewestFirst: true, PageSize: 1})
	out.Definition = proto.CloneOf(d)
	out.Definition.Revision = 1
	for _, newest := range r.GetDefinitions() {
		out.Definition.Revision = newest.GetRevision() + 1
	}
	c.definitions[name], c.definitions[fmt.Sprintf("%s:%d", name, out.GetDefinition().GetRevision())] = out.GetDefinition(), out.GetDefinition()
	return err
}
