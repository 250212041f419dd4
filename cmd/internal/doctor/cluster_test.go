// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/cluster/health"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// fake is a cluster whose clock may go wrong.
type fake struct {
	version string
	ahead   time.Duration
	nodes   []*volleyv1.Node
	err     error

	devices []*volleyv1.DeviceInfo
	members []*volleyv1.Coordinator
	// problems, unless nil, replace those that the rules find.
	problems    []*volleyv1.Problem
	problemsErr error
}

func (f fake) ServerInfo(context.Context) (*volleyv1.GetServerInfoResponse, error) {
	if f.err != nil {
		return nil, f.err
	}
	return &volleyv1.GetServerInfoResponse{Version: f.version, StartedAt: time.Now().UnixMilli() - 1000, TimeMs: time.Now().Add(f.ahead).UnixMilli()}, nil
}

func (f fake) Nodes(context.Context) ([]*volleyv1.Node, error) { return f.nodes, nil }

func (f fake) Coordinators(context.Context) (*volleyv1.ListCoordinatorsResponse, error) {
	return &volleyv1.ListCoordinatorsResponse{Coordinators: f.members}, nil
}

func (f fake) Problems(context.Context) ([]*volleyv1.Problem, error) {
	if f.problems != nil || f.problemsErr != nil {
		return f.problems, f.problemsErr
	}
	facts := &health.Facts{Now: time.Now(), Version: f.version, Coordinators: f.members, Devices: f.devices}
	for _, n := range f.nodes {
		facts.Nodes = append(facts.Nodes, health.Node{Node: n})
	}
	return health.FindProblems(facts), nil
}

const (
	ready        = volleyv1.NodeState_NODE_STATE_READY
	disconnected = volleyv1.NodeState_NODE_STATE_DISCONNECTED
	lost         = volleyv1.NodeState_NODE_STATE_LOST
	drained      = volleyv1.NodeState_NODE_STATE_DRAINED
	draining     = volleyv1.NodeState_NODE_STATE_DRAINING
)

func node(name string, state volleyv1.NodeState) *volleyv1.Node {
	return &volleyv1.Node{Id: "id-" + name, Name: name, State: state, Version: "v1"}
}

func expect(t *testing.T, r Report, level Level, check, detail string) {
	t.Helper()
	for _, f := range r {
		if f.Level == level && f.Check == check && strings.Contains(f.Detail, detail) && (f.Remedy != "") == (level != OK) {
			return
		}
	}
	t.Errorf("no %s of %s says %q:\n%v", level, check, detail, r)
}

func TestCluster(t *testing.T) {
	t.Parallel()
	twin := node("a", ready)
	twin.Id = "id-twin"
	old := node("b", ready)
	old.Version = "v0"
	stuck := node("c", draining)
	stuck.DrainStopping, stuck.Leased, stuck.DrainDeadlineAt = true, 2, time.Now().Add(-time.Hour).UnixMilli()
	well := []*volleyv1.Node{node("a", ready)}
	for name, tt := range map[string]struct {
		c      fake
		level  Level
		check  string
		detail string
	}{
		"well":             {fake{version: "v1", nodes: well}, OK, "nodes", "1 node accepts work"},
		"answers":          {fake{version: "v1", nodes: well}, OK, "reach", "it answers in"},
		"clocks agree":     {fake{version: "v1", nodes: well}, OK, "clocks", "agree"},
		"clock ahead":      {fake{version: "v1", nodes: well, ahead: 5 * time.Second}, Warn, "clocks", "ahead of this one"},
		"clock behind":     {fake{version: "v1", nodes: well, ahead: -time.Hour}, Fail, "clocks", "behind this one"},
		"other version":    {fake{version: "v2", nodes: well}, Warn, "version", "it is v2, this program is v1"},
		"no nodes":         {fake{version: "v1"}, Warn, "nodes", "there is none"},
		"none ready":       {fake{version: "v1", nodes: []*volleyv1.Node{node("a", drained)}}, Warn, "nodes", "none accepts work"},
		"lost":             {fake{version: "v1", nodes: append(well, node("x", lost), node("y", lost))}, Warn, "nodes", "2 nodes lost: x, y"},
		"disconnected":     {fake{version: "v1", nodes: append(well, node("x", disconnected))}, OK, "nodes", "1 node disconnected: x"},
		"drained":          {fake{version: "v1", nodes: append(well, node("x", drained))}, OK, "nodes", "1 node drained: x"},
		"two of a name":    {fake{version: "v1", nodes: append(well, twin)}, Warn, "nodes", "2 nodes have this name: id-a, id-twin"},
		"old worker":       {fake{version: "v1", nodes: append(well, old)}, Warn, "version", "1 node is of version v0, the coordinator is v1: b"},
		"drain that hangs": {fake{version: "v1", nodes: append(well, stuck)}, Warn, "drain", "2 tasks are still there"},
		"unreachable":      {fake{err: &client.Error{Kind: client.Unreachable, Msg: "no coordinator answers"}}, Fail, "reach", "no coordinator answers"},
		"stranger":         {fake{err: &client.Error{Kind: client.Unauthenticated, Msg: "not let in"}}, Fail, "reach", "not let in"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			expect(t, Cluster(t.Context(), tt.c, "127.0.0.1:7480", "v1"), tt.level, tt.check, tt.detail)
		})
	}
	if r := Cluster(t.Context(), fake{version: "v1", nodes: well}, "addr", "v1"); r.Count(OK) != len(r) {
		t.Errorf("a cluster that is well: %v", r)
	}
}

func TestProblemsFailOnlyWhenAsked(t *testing.T) {
	t.Parallel()
	r := Cluster(t.Context(), fake{version: "v1", problems: []*volleyv1.Problem{
		{Kind: "fan-broken", Severity: "critical", Subject: "a", Text: "of a later version", Remedy: "replace it"},
		{Kind: "no-ready-node", Severity: "info", Text: "there is none", Remedy: "start one"},
	}}, "addr", "v1")
	expect(t, r, Warn, "fan", "of a later version")
	if kinds := strings.Join(ProblemKinds(r), " "); r.Count(Fail) > 0 || kinds != "fan-broken" {
		t.Errorf("kinds %q of %v", kinds, r)
	}
	FailProblems(r)
	expect(t, r, Fail, "fan", "of a later version")
	expect(t, r, Warn, "nodes", "there is none")
}

func TestProblemsOfANode(t *testing.T) {
	t.Parallel()
	full := node("a", ready)
	full.Disk = &volleyv1.DiskShortage{Path: "/data"}
	failed := &volleyv1.DeviceInfo{Uuid: "GPU-0", NodeId: full.GetId(), State: volleyv1.DeviceState_DEVICE_STATE_FAILED, Reason: "XID 79"}
	r := Cluster(t.Context(), fake{version: "v1", nodes: []*volleyv1.Node{full}, devices: []*volleyv1.DeviceInfo{failed}}, "addr", "v1")
	expect(t, r, Warn, "gpu", "XID 79")
	expect(t, r, Warn, "disk", "/data")
}

func TestProblemsThatCannotBeListed(t *testing.T) {
	t.Parallel()
	r := Cluster(t.Context(), fake{version: "v1", problemsErr: status.Error(codes.Unavailable, "no leader")}, "addr", "v1")
	expect(t, r, Warn, "problems", "were not checked")
}

func checkMembers(t *testing.T, members []*volleyv1.Coordinator) Report {
	t.Helper()
	return Cluster(t.Context(), fake{version: "v1", nodes: []*volleyv1.Node{node("a", ready)}, members: members}, "addr", "v1")
}

func TestCoordinators(t *testing.T) {
	t.Parallel()
	now := time.Now()
	at := func(d time.Duration) int64 { return now.Add(d).UnixMilli() }
	three := func(change func(a, b, c *volleyv1.Coordinator)) []*volleyv1.Coordinator {
		all := []*volleyv1.Coordinator{
			{Id: "a", Addr: "h:1", Voter: true, Leader: true, Version: "v1", DiskFreeBytes: 1 << 40},
			{Id: "b", Addr: "h:2", Voter: true, Version: "v1", DiskFreeBytes: 1 << 40},
			{Id: "c", Addr: "h:3", Voter: true, Version: "v1", DiskFreeBytes: 1 << 40},
		}
		for _, c := range all {
			c.TimeMs, c.CertificateIssuedAt, c.CertificateEndsAt = at(0), at(-12*time.Hour), at(12*time.Hour)
			if !c.GetLeader() {
				c.ClockAheadMs, c.ClockErrorMs = -3, 4
			}
		}
		change(all[0], all[1], all[2])
		return all
	}
	for name, tt := range map[string]struct {
		list   []*volleyv1.Coordinator
		level  Level
		check  string
		detail string
	}{
		"well":        {three(func(_, _, _ *volleyv1.Coordinator) {}), OK, "majority", "1 may fail"},
		"one away":    {three(func(_, b, _ *volleyv1.Coordinator) { b.Unreachable = "refused" }), Warn, "majority", "2 of 3"},
		"which":       {three(func(_, b, _ *volleyv1.Coordinator) { b.Unreachable = "refused" }), Warn, "coordinator", "is unreachable at h:2: refused"},
		"no audit":    {three(func(_, b, _ *volleyv1.Coordinator) { b.AuditError = "no space left on device" }), Fail, "coordinator", "it refuses changes: no space left on device"},
		"two away":    {three(func(_, b, c *volleyv1.Coordinator) { b.Unreachable, c.Unreachable = "x", "x" }), Fail, "majority", "1 of 3"},
		"no leader":   {three(func(a, _, _ *volleyv1.Coordinator) { a.Leader = false }), Fail, "leader", "there is no leader"},
		"two leaders": {three(func(_, b, _ *volleyv1.Coordinator) { b.Leader = true }), OK, "leader", "it is just changing"},
		"lags":        {three(func(_, _, c *volleyv1.Coordinator) { c.Lag = 50_000 }), Warn, "coordinator", "50,000 records behind"},
		"disk":        {three(func(_, _, c *volleyv1.Coordinator) { c.DiskFreeBytes = 1 << 20 }), Warn, "coordinator", "1 MiB are free"},
		"versions":    {three(func(_, _, c *volleyv1.Coordinator) { c.Version = "v2" }), Warn, "version", "c (v2)"},
		"clock":       {three(func(_, _, c *volleyv1.Coordinator) { c.ClockAheadMs = 5000 }), Warn, "clocks", "ahead of the leader's"},
		"clock far":   {three(func(_, _, c *volleyv1.Coordinator) { c.ClockAheadMs = -3_600_000 }), Fail, "clocks", "behind the leader's"},
		"clock, wide": {three(func(_, _, c *volleyv1.Coordinator) { c.ClockAheadMs, c.ClockErrorMs = 1400, 900 }), OK, "clocks", "agree within 1.4s"},
		"certificate": {three(func(_, b, _ *volleyv1.Coordinator) { b.CertificateEndsAt = at(time.Hour) }), Warn, "certificate", "it expires in 1h"},
		"it ended":    {three(func(_, b, _ *volleyv1.Coordinator) { b.CertificateEndsAt = at(-time.Hour) }), Fail, "certificate", "it expired on"},
		"own clock":   {three(func(_, b, _ *volleyv1.Coordinator) { b.TimeMs = at(13 * time.Hour) }), Fail, "certificate", "it expired on"},
		"two":         {three(func(_, _, _ *volleyv1.Coordinator) {})[:2], Warn, "majority", "with two coordinators"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			expect(t, checkMembers(t, tt.list), tt.level, tt.check, tt.detail)
		})
	}
	if r := checkMembers(t, three(func(_, _, _ *volleyv1.Coordinator) {})); r.Count(OK) != len(r) {
		t.Errorf("three that are well: %v", r)
	}
}
