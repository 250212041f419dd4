// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"math"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestProvidersOfPools(t *testing.T) {
	t.Parallel()
	g := newGuarded(t)
	connectAs := func(role pki.Role) volleyv1.PoolServiceClient {
		return volleyv1.NewPoolServiceClient(dialTLS(t, g.addrs[g.follower()], pki.ClientTLS(g.identity(g.ca, pki.Identity{Role: role, Name: "a-" + string(role)}), "h2")))
	}
	admin, operator := connectAs(pki.Admin), connectAs(pki.Operator)
	wantError := func(err error, code codes.Code, text string) {
		t.Helper()
		if s := status.Convert(err); s.Code() != code || !strings.Contains(s.Message(), text) {
			t.Fatalf("got %v, want %v with %q", err, code, text)
		}
	}
	putPool := func(c volleyv1.PoolServiceClient, p *volleyv1.Pool, code codes.Code, text string, fields ...string) *volleyv1.Pool {
		t.Helper()
		r, err := c.PutPool(limit(t), &volleyv1.PutPoolRequest{Pool: p, UpdateFields: fields})
		wantError(err, code, text)
		return r.GetPool()
	}
	pool := &volleyv1.Pool{Name: "p", Scaling: &volleyv1.Scaling{MaxCpus: 4}, Provider: &volleyv1.Provider{Setup: canary, Kind: &volleyv1.Provider_Command{
		Command: &volleyv1.CommandProvider{Start: ": " + canary, List: "echo no login >&2; false", End: ":"},
	}}}
	for text, bad := range map[string]*volleyv1.Pool{
		"built-in":           {Name: "volley"},
		"price_per_hour NaN": {Provider: &volleyv1.Provider{PricePerHour: math.NaN()}},
		"HOST:PORT":          {Provider: &volleyv1.Provider{JoinAddrs: []string{"127.0.0.1"}}},
		"needs hosts":        {Provider: &volleyv1.Provider{Kind: &volleyv1.Provider_Ssh{Ssh: &volleyv1.SshProvider{}}}},
		"idle_ms -1":         {Scaling: &volleyv1.Scaling{IdleMs: new(int64(-1))}},
		"min_cpus 5":         {Scaling: &volleyv1.Scaling{MinCpus: 5}},
		"no price":           {Scaling: &volleyv1.Scaling{BudgetPerDay: new(1.0)}},
	} {
		p := proto.CloneOf(pool)
		proto.Merge(p, bad)
		putPool(admin, p, codes.InvalidArgument, text)
	}
	_, err := admin.TryPool(limit(t), &volleyv1.TryPoolRequest{Pool: pool})
	wantError(err, codes.FailedPrecondition, "no login")
	if r, err := admin.TryPool(limit(t), &volleyv1.TryPoolRequest{Pool: pool, DryRun: true}); !strings.Contains(r.GetDescription(), "--launch") {
		t.Errorf("dry run: %v, %v", r, err)
	}
	_, err = operator.ResumePool(limit(t), &volleyv1.ResumePoolRequest{Name: "p"})
	wantError(err, codes.NotFound, "provider")

	putPool(admin, pool, codes.OK, "")
	putPool(operator, pool, codes.PermissionDenied, "only an admin")
	putPool(operator, &volleyv1.Pool{Name: "p"}, codes.PermissionDenied, "only an admin", "provider")
	_, err = operator.DeletePool(limit(t), &volleyv1.DeletePoolRequest{Name: "p"})
	wantError(err, codes.PermissionDenied, "only an admin")
	seen := putPool(operator, &volleyv1.Pool{Name: "p"}, codes.OK, "", "disabled")
	listed, err := operator.ListPools(limit(t), &volleyv1.ListPoolsRequest{})
	if err != nil || hasCanary(listed.String()+seen.String()) || seen.GetProvider().GetCommand() == nil {
		t.Errorf("an operator sees %v and %v: %v", listed, seen, err)
	}
	putPool(operator, seen, codes.OK, "")
	if got := putPool(admin, &volleyv1.Pool{Name: "p"}, codes.OK, ""); !proto.Equal(got, pool) {
		t.Errorf("callers that do not know the provider have left %v", got)
	}
	if got := putPool(admin, &volleyv1.Pool{Name: "p"}, codes.OK, "", "provider"); got.Provider != nil || got.Scaling != nil {
		t.Errorf("after its removal: %v", got)
	}
}
