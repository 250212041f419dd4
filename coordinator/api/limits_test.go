// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/volley-batch/volley/coordinator/auth"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func perMinute(dimension string, amount uint64) *volleyv1.Rate {
	return &volleyv1.Rate{Dimension: dimension, Amount: amount, WindowMs: 60_000}
}

func TestLimits(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	limits := volleyv1.NewLimitServiceClient(c.Conn)
	put := func(req *volleyv1.PutLimitRequest) error {
		_, err := limits.PutLimit(c.Ctx, req)
		return err
	}
	hub := &volleyv1.Limit{Name: "hub", Concurrency: 3, Rates: []*volleyv1.Rate{perMinute("", 600), perMinute("tokens", 90_000)}}
	wantStatus(t, put(&volleyv1.PutLimitRequest{Limit: hub, Change: true}), codes.NotFound, `limit "hub"`)
	r, err := limits.PutLimit(c.Ctx, &volleyv1.PutLimitRequest{Limit: hub, Create: true})
	if err != nil || r.GetLimit().GetRates()[0].GetDimension() != "requests" {
		t.Fatalf("%v, %v", r, err)
	}
	wantStatus(t, put(&volleyv1.PutLimitRequest{Limit: hub, Create: true}), codes.AlreadyExists, `limit "hub"`)
	hub.Rates[0].Dimension = "requests"
	for _, req := range []*volleyv1.PutLimitRequest{{Limit: hub}, {Limit: hub, Change: true}} { // no change is no error
		if err := put(req); err != nil {
			t.Error(err)
		}
	}
	if err := put(&volleyv1.PutLimitRequest{Limit: &volleyv1.Limit{Name: "few", Concurrency: 1}}); err != nil {
		t.Error(err)
	}

	spec := array("polite", 2)
	spec.Limits = []*volleyv1.LimitUse{{Name: "hub", Costs: []*volleyv1.Cost{{Dimension: "tokens", Amount: 1800}}}, {Name: "few"}}
	job := c.submit(spec)
	want := []*volleyv1.LimitInfo{{Limit: &volleyv1.Limit{Name: "few", Concurrency: 1}, Jobs: 1}, {Limit: hub, Jobs: 1}}
	check := func(want []*volleyv1.LimitInfo, names ...string) {
		t.Helper()
		r, err := volleyv1.NewLimitServiceClient(c.Conn).ListLimits(c.Ctx, &volleyv1.ListLimitsRequest{Names: names})
		if err != nil {
			t.Fatal(err)
		}
		if d := cmp.Diff(want, r.GetLimits(), protocmp.Transform()); d != "" {
			t.Errorf("limits %v (-want +got)\n%s", names, d)
		}
	}
	check(want)
	check(want[1:], "hub", "hob")
	check(nil, "hob")
	c.Restart()
	check(want)

	limits = volleyv1.NewLimitServiceClient(c.Conn)
	del := func(name string, force bool) error {
		_, err := limits.DeleteLimit(c.Ctx, &volleyv1.DeleteLimitRequest{Name: name, Force: force})
		return err
	}
	wantStatus(t, del("", false), codes.InvalidArgument, "name")
	wantStatus(t, del("hob", true), codes.NotFound, `limit "hob"`)
	wantStatus(t, del("hub", false), codes.FailedPrecondition, `limit "hub"`, "("+job+")")
	for _, name := range []string{"hub", "few"} {
		if err := del(name, true); err != nil {
			t.Error(err)
		}
	}
	check(nil)
}

// permitsOf knows what happens under one limit.
type permitsOf string

func (permitsOf) ServePermits(state.Owner, grpc.BidiStreamingServer[volleyv1.PermitRequest, volleyv1.PermitResponse]) error {
	return nil
}

func (permitsOf) ResumeLimit(context.Context, string) error { return nil }

func (p permitsOf) LimitInfo(_ context.Context, name string) *volleyv1.LimitInfo {
	if name != string(p) {
		return nil
	}
	return &volleyv1.LimitInfo{Granted: 7, Used: []uint64{5}, Jobs: 99}
}

// TestLimitInfo: what the authority knows is added to what was set.
func TestLimitInfo(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	c.api.limits.permits = permitsOf("a")
	limits := volleyv1.NewLimitServiceClient(c.Conn)
	var want []*volleyv1.LimitInfo
	for _, name := range []string{"a", "b"} {
		l := &volleyv1.Limit{Name: name, Rates: []*volleyv1.Rate{perMinute("requests", 10)}}
		if _, err := limits.PutLimit(c.Ctx, &volleyv1.PutLimitRequest{Limit: l}); err != nil {
			t.Fatal(err)
		}
		want = append(want, &volleyv1.LimitInfo{Limit: l})
	}
	want[0].Granted, want[0].Used = 7, []uint64{5}
	r, err := limits.ListLimits(c.Ctx, &volleyv1.ListLimitsRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(want, r.GetLimits(), protocmp.Transform()); d != "" {
		t.Errorf("(-want +got)\n%s", d)
	}
}

func TestPutLimitRefuses(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	limits := volleyv1.NewLimitServiceClient(c.Conn)
	rates := func(list ...*volleyv1.Rate) *volleyv1.Limit { return &volleyv1.Limit{Name: "a", Rates: list} }
	window := func(ms int64) *volleyv1.Limit { return rates(&volleyv1.Rate{Amount: 1, WindowMs: ms}) }
	many := rates()
	for i := range int64(9) {
		many.Rates = append(many.Rates, &volleyv1.Rate{Amount: 1, WindowMs: 1000 + i})
	}
	day, month := volleyv1.Calendar_CALENDAR_DAY, volleyv1.Calendar_CALENDAR_MONTH
	with := func(change func(*volleyv1.Limit), r ...*volleyv1.Rate) *volleyv1.Limit {
		l := rates(r...)
		change(l)
		return l
	}
	shadow := func(l *volleyv1.Limit) { l.Shadow = true }
	adaptive := func(l *volleyv1.Limit) { l.Adaptive = true }
	keyed := func(l *volleyv1.Limit) { l.Keyed = true }
	for name, tc := range map[string]struct {
		limit *volleyv1.Limit
		texts []string
	}{
		"none":              {nil, []string{`limit.name ""`}},
		"upper case":        {&volleyv1.Limit{Name: "Hub", Concurrency: 1}, []string{`limit.name "Hub"`, "lower-case"}},
		"digit first":       {&volleyv1.Limit{Name: "1a", Concurrency: 1}, []string{`limit.name "1a"`}},
		"line end":          {&volleyv1.Limit{Name: "a\n", Concurrency: 1}, []string{`limit.name "a\n"`}},
		"long":              {&volleyv1.Limit{Name: strings.Repeat("a", 64), Concurrency: 1}, []string{"limit.name", "63"}},
		"nothing":           {rates(), []string{"neither rates nor a concurrency"}},
		"many":              {many, []string{"limit.rates has 9 entries"}},
		"no amount":         {rates(perMinute("", 0)), []string{"limit.rates[0].amount is 0", "pause"}},
		"amount":            {rates(perMinute("", 1e12+1)), []string{"limit.rates[0].amount 1000000000001", "1000000000000"}},
		"no window":         {window(0), []string{"limit.rates[0].window_ms 0"}},
		"negative":          {window(-5), []string{"limit.rates[0].window_ms -5"}},
		"short":             {window(99), []string{"limit.rates[0].window_ms 99", "100ms"}},
		"367 days":          {window(367 * 24 * 3600 * 1000), []string{"limit.rates[0].window_ms", "366 days"}},
		"burst":             {rates(&volleyv1.Rate{Amount: 5, Burst: 6, WindowMs: 1000}), []string{"limit.rates[0].burst 6", "amount 5"}},
		"dimension":         {rates(perMinute("a b", 1)), []string{`limit.rates[0].dimension "a b"`}},
		"name":              {rates(perMinute("name", 1)), []string{`limit.rates[0].dimension "name"`}},
		"key":               {rates(perMinute("key", 1)), []string{`limit.rates[0].dimension "key"`}},
		"two windows":       {rates(&volleyv1.Rate{Amount: 1, Calendar: day, WindowMs: 1000}), []string{"limit.rates[0]", "calendar and window_ms 1000"}},
		"calendar":          {rates(&volleyv1.Rate{Amount: 1, Calendar: 3}), []string{"limit.rates[0].calendar 3", "CALENDAR_MONTH"}},
		"calendar burst":    {rates(&volleyv1.Rate{Amount: 5, Calendar: day, Burst: 1}), []string{"limit.rates[0].burst 1", "all of a calendar day"}},
		"same calendar":     {rates(&volleyv1.Rate{Amount: 5, Calendar: day}, &volleyv1.Rate{Amount: 6, Calendar: day}), []string{"limit.rates[1]", "a calendar day", "limit.rates[0]"}},
		"shadow":            {with(func(l *volleyv1.Limit) { l.Shadow, l.Concurrency = true, 1 }), []string{"limit.shadow", "no rates"}},
		"adaptive":          {with(func(l *volleyv1.Limit) { l.Adaptive, l.Concurrency = true, 1 }), []string{"limit.adaptive", "no rate"}},
		"adaptive calendar": {with(adaptive, &volleyv1.Rate{Amount: 5, Calendar: month}), []string{"limit.adaptive", "with a window"}},
		"keyed":             {with(keyed), []string{"neither rates nor"}},
		"keyed concurrency": {with(func(l *volleyv1.Limit) { l.Keyed, l.Concurrency = true, 2 }, perMinute("", 5)), []string{"limit.keyed", "concurrency of 2"}},
		"keyed calendar":    {with(keyed, perMinute("", 5), &volleyv1.Rate{Amount: 5, Calendar: month}), []string{"limit.keyed", "limit.rates[1]", "a calendar month"}},
		"keyed burst":       {with(keyed, &volleyv1.Rate{Amount: 5, Burst: 2, WindowMs: 1000}), []string{"limit.keyed", "limit.rates[0]", "burst of 2"}},
		"same, implicit":    {rates(perMinute("requests", 1), perMinute("tokens", 1), perMinute("", 2)), []string{"limit.rates[2]", "requests in 1m,", "limit.rates[0]"}},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := limits.PutLimit(c.Ctx, &volleyv1.PutLimitRequest{Limit: tc.limit})
			wantStatus(t, err, codes.InvalidArgument, tc.texts...)
		})
	}
	_, err := limits.PutLimit(c.Ctx, &volleyv1.PutLimitRequest{Limit: rates(perMinute("", 1)), Create: true, Change: true})
	wantStatus(t, err, codes.InvalidArgument, "create and change")
	for _, edge := range []*volleyv1.Limit{
		window(100), window(366 * 24 * 3600 * 1000), rates(perMinute("", 1e12)), rates(&volleyv1.Rate{Amount: 5, Burst: 5, WindowMs: 1000}),
		{Name: strings.Repeat("a", 63), Concurrency: 1},
		with(shadow, &volleyv1.Rate{Amount: 5, Calendar: day}, &volleyv1.Rate{Amount: 5, Calendar: month}, &volleyv1.Rate{Amount: 5, WindowMs: 24 * 3600 * 1000}),
		with(func(l *volleyv1.Limit) { l.Adaptive, l.Concurrency = true, 2 }, perMinute("", 5), &volleyv1.Rate{Amount: 5, Calendar: day}),
		{Name: "web", Keyed: true, Adaptive: true, Shadow: true, Rates: []*volleyv1.Rate{{Dimension: "requests", Amount: 5, WindowMs: 1000, Burst: 1}}},
	} {
		r, err := limits.PutLimit(c.Ctx, &volleyv1.PutLimitRequest{Limit: edge})
		if err != nil {
			t.Errorf("%v: %v", edge, err)
			continue
		}
		for _, rate := range edge.GetRates() {
			rate.Dimension = "requests"
		}
		if d := cmp.Diff(edge, r.GetLimit(), protocmp.Transform()); d != "" {
			t.Errorf("(-want +got)\n%s", d)
		}
	}
}

// TestSubmitUnderLimits: a job that could not get a permit is refused where it is
// submitted.
func TestSubmitUnderLimits(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	_, err := volleyv1.NewLimitServiceClient(c.Conn).PutLimit(c.Ctx, &volleyv1.PutLimitRequest{
		Limit: &volleyv1.Limit{Name: "llm", Rates: []*volleyv1.Rate{perMinute("", 60), perMinute("tokens", 1000), {Dimension: "tokens", Amount: 500, WindowMs: 1000}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := volleyv1.NewLimitServiceClient(c.Conn).PutLimit(c.Ctx, &volleyv1.PutLimitRequest{
		Limit: &volleyv1.Limit{Name: "web", Keyed: true, Rates: []*volleyv1.Rate{perMinute("", 60)}},
	}); err != nil {
		t.Fatal(err)
	}
	cost := func(dimension string, amount uint64) []*volleyv1.LimitUse {
		return []*volleyv1.LimitUse{{Name: "llm", Costs: []*volleyv1.Cost{{Dimension: dimension, Amount: amount}}}}
	}
	var many []*volleyv1.LimitUse
	for i := range 9 {
		many = append(many, &volleyv1.LimitUse{Name: fmt.Sprint("a", i)})
	}
	for name, tc := range map[string]struct {
		limits []*volleyv1.LimitUse
		texts  []string
	}{
		"unknown":        {[]*volleyv1.LimitUse{{Name: "llm"}, {Name: "hub"}}, []string{`limits[1]: there is no limit "hub"`, "volley limit create hub"}},
		"name":           {[]*volleyv1.LimitUse{{Name: "A"}}, []string{`limits[0]: "A"`}},
		"twice":          {[]*volleyv1.LimitUse{{Name: "llm"}, {Name: "llm"}}, []string{"limits[1]", "twice"}},
		"many":           {many, []string{"limits has 9 entries"}},
		"requests":       {cost("requests", 2), []string{"limits[0]", `one of "requests"`}},
		"no cost":        {cost("tokens", 0), []string{"limits[0]", "0 tokens"}},
		"too dear":       {cost("tokens", 501), []string{"limits[0]", "501 tokens", "500 in 1 s", "never start"}},
		"dimension":      {cost("bytes", 1), []string{"limits[0]", "does not count bytes"}},
		"spelling":       {cost("a b", 1), []string{"limits[0]", `"a b"`}},
		"no key":         {[]*volleyv1.LimitUse{{Name: "web"}}, []string{`limits[0]: limit "web" is per key`, "{name: web, key: example.com}"}},
		"no keys":        {[]*volleyv1.LimitUse{{Name: "llm", Key: "a.com"}}, []string{`limits[0]: limit "llm" has no keys`, `"a.com"`}},
		"long key":       {[]*volleyv1.LimitUse{{Name: "web", Key: strings.Repeat("a", 254)}}, []string{"limits[0].key has 254 bytes"}},
		"unseen key":     {[]*volleyv1.LimitUse{{Name: "web", Key: "a\n"}}, []string{`limits[0].key "a\n"`}},
		"spacing":        {[]*volleyv1.LimitUse{{Name: "web", Key: "a.com", SpacingMs: 3_600_001}}, []string{"limits[0].spacing_ms 3600001"}},
		"spacing for no": {[]*volleyv1.LimitUse{{Name: "llm", SpacingMs: 5}}, []string{"limits[0].spacing_ms", "no key"}},
		"cost twice": {
			[]*volleyv1.LimitUse{{Name: "llm", Costs: []*volleyv1.Cost{{Dimension: "tokens", Amount: 1}, {Dimension: "tokens", Amount: 1}}}},
			[]string{"limits[0]", "tokens", "twice"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			spec := single("a")
			spec.Limits = tc.limits
			_, err := c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: spec})
			wantStatus(t, err, codes.InvalidArgument, tc.texts...)
		})
	}
	for _, tc := range []struct{ name, value, want string }{
		{"VOLLEY_UPSTREAM_SHOP", "http://127.0.0.1:9", `env.VOLLEY_UPSTREAM_SHOP: there is no limit "shop": make it with 'volley limit create shop`},
		{"VOLLEY_UPSTREAM_MY_SHOP", "http://127.0.0.1:9", `no limit "my-shop"`},
		{"VOLLEY_UPSTREAM_WEB", "http://127.0.0.1:9", `limit "web" has its rates for each key`},
		{"VOLLEY_CRAWL", "wep", `env.VOLLEY_CRAWL: there is no limit "wep": make it with 'volley limit create wep --per-key`},
		{"VOLLEY_CRAWL", "llm", `limit "llm" is shared by all sites`},
		{"VOLLEY_UPSTREAM_LLM", "http://127.0.0.1:9", ""},
		{"VOLLEY_CRAWL", "web", ""},
	} {
		spec := single("a")
		spec.Env = []*volleyv1.EnvVar{{Name: tc.name, Value: tc.value}}
		if _, err := c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: spec}); tc.want != "" {
			wantStatus(t, err, codes.InvalidArgument, tc.want)
		} else if err != nil {
			t.Errorf("%s=%s: %v", tc.name, tc.value, err)
		}
	}
	if r, err := volleyv1.NewLimitServiceClient(c.Conn).ListLimits(c.Ctx, &volleyv1.ListLimitsRequest{}); err != nil || r.GetLimits()[0].GetJobs() != 1 || r.GetLimits()[1].GetJobs() != 1 {
		t.Errorf("%v, %v: want a job under each", r, err)
	}
	_, err = volleyv1.NewLimitServiceClient(c.Conn).DeleteLimit(c.Ctx, &volleyv1.DeleteLimitRequest{Name: "web"})
	wantStatus(t, err, codes.FailedPrecondition, `limit "web": 1 job that has not ended makes requests under it`)
	for _, tc := range []struct{ host, limit, want string }{
		{"a.test", "shop", `proxy: there is no limit "shop"`},
		{"a.test", "web", `limit "web" has its rates for each key`},
		{"*", "llm", `limit "llm" is shared by all sites`},
		{"A.test", "llm", `write "A.test" as "a.test"`},
		{"", "llm", "want a host"},
		{"a.test", "", "not the name of a limit"},
		{"a.test", "llm", ""},
	} {
		spec := single("a")
		spec.Proxy = []*volleyv1.ProxiedHost{{Host: tc.host, Limit: tc.limit}}
		if _, err := c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: spec}); tc.want != "" {
			wantStatus(t, err, codes.InvalidArgument, tc.want)
		}
	}
	_, err = volleyv1.NewLimitServiceClient(c.Conn).DeleteLimit(c.Ctx, &volleyv1.DeleteLimitRequest{Name: "llm"})
	wantStatus(t, err, codes.FailedPrecondition, `limit "llm": 2 jobs`)
	ranks := single("a")
	ranks.Limits, ranks.MultiNode = cost("tokens", 1), &volleyv1.MultiNode{Nodes: 2}
	_, err = c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: ranks})
	wantStatus(t, err, codes.InvalidArgument, "limits", "multi-node")
	ok := single("a")
	ok.Limits = append(cost("tokens", 500), &volleyv1.LimitUse{Name: "web", Key: strings.Repeat("a", 253), SpacingMs: 3_600_000})
	c.submit(ok)
}

func TestReasonOfARefusalIsAsPrivateAsItsJob(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	ann := pki.Identity{Role: pki.Submitter, Name: "ann"}
	if _, err := c.api.jobs.SubmitJob(auth.WithIdentity(c.Ctx, ann), &volleyv1.SubmitJobRequest{Spec: array("ask", 2)}); err != nil {
		t.Fatal(err)
	}
	known := knownPermits{"hub": {LastRefusal: &volleyv1.UpstreamRefusal{Job: 1, Reason: "no credit"}, PausedKeys: []*volleyv1.Pause{{Job: 1, Key: "a", Reason: "b"}}}}
	for _, who := range []pki.Identity{ann, {Role: pki.Operator, Name: "olga"}, {Role: pki.Submitter, Name: "bob"}} {
		info := readLimitInfo(auth.WithIdentity(c.Ctx, who), c.api.jobs.explainer.engine, known, "hub")
		if reason := info.GetLastRefusal().GetReason(); (reason == "") != (who.Name == "bob") {
			t.Errorf("%s sees %q", who.Name, reason)
		}
		if p := info.GetPausedKeys()[0]; (p.GetKey()+p.GetReason() == "") != (who.Name == "bob") {
			t.Errorf("%s sees %v", who.Name, p)
		}
	}
}
