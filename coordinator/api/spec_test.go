// SPDX-License-Identifier: Apache-2.0

package api

import (
	"math"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/engine"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// multiNode is a multi-node job.
func multiNode(name string, nodes, ranks uint32) *volleyv1.JobSpec {
	s := single(name)
	s.MultiNode = &volleyv1.MultiNode{Nodes: nodes, RanksPerNode: ranks}
	return s
}

func TestSubmitRefusesDevicesAndRanks(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	gpu := func(r *volleyv1.Resources) func(*volleyv1.JobSpec) {
		return func(s *volleyv1.JobSpec) { s.Resources = r }
	}
	request := func(g *volleyv1.GpuRequest) func(*volleyv1.JobSpec) {
		return gpu(&volleyv1.Resources{Gpu: 1, GpuRequest: g})
	}
	ranks := func(m *volleyv1.MultiNode) func(*volleyv1.JobSpec) {
		return func(s *volleyv1.JobSpec) { s.MultiNode = m }
	}
	group := func(g *volleyv1.NodeGroup) func(*volleyv1.JobSpec) {
		return ranks(&volleyv1.MultiNode{Nodes: 3, Groups: []*volleyv1.NodeGroup{g}})
	}
	for name, tc := range map[string]struct {
		change func(*volleyv1.JobSpec)
		texts  []string
	}{
		"many devices":      {gpu(&volleyv1.Resources{Gpu: 5000}), []string{"resources.gpu 5000", "4096"}},
		"request, no count": {gpu(&volleyv1.Resources{GpuRequest: &volleyv1.GpuRequest{ShareMilli: 500}}), []string{"resources.gpu_request", "resources.gpu is 0"}},
		"tiny share":        {request(&volleyv1.GpuRequest{ShareMilli: 9}), []string{"share_milli 9", "10 to 1000"}},
		"large share":       {request(&volleyv1.GpuRequest{ShareMilli: 1001}), []string{"share_milli 1001"}},
		"negative memory":   {request(&volleyv1.GpuRequest{MemoryBytes: -1}), []string{"gpu_request.memory_bytes -1"}},
		"long model":        {request(&volleyv1.GpuRequest{Model: strings.Repeat("m", 1<<16)}), []string{"gpu_request.model"}},
		"model of a bell":   {request(&volleyv1.GpuRequest{Model: "H\a"}), []string{"gpu_request.model"}},
		"profile":           {request(&volleyv1.GpuRequest{MigProfile: "half"}), []string{`mig_profile "half"`}},
		"part of a part":    {request(&volleyv1.GpuRequest{MigProfile: "1g.18gb", ShareMilli: 500}), []string{"mig_profile 1g.18gb", "share_milli"}},
		"profile, memory":   {request(&volleyv1.GpuRequest{MigProfile: "1g.18gb", MemoryBytes: 1}), []string{"mig_profile 1g.18gb", "memory_bytes"}},
		"auto of one":       {request(&volleyv1.GpuRequest{Auto: true}), []string{"gpu_request.auto", "array"}},
		"auto and a share": {func(s *volleyv1.JobSpec) {
			request(&volleyv1.GpuRequest{Auto: true, ShareMilli: 10})(s)
			s.Space = array("", 3).Space
		}, []string{"gpu_request.auto", "no share_milli"}},
		"auto of ranks": {func(s *volleyv1.JobSpec) {
			request(&volleyv1.GpuRequest{Auto: true})(s)
			s.MultiNode = &volleyv1.MultiNode{Nodes: 2}
		}, []string{"gpu_request.auto"}},
		"pool":         {func(s *volleyv1.JobSpec) { s.Placement = &volleyv1.Placement{Pool: "a b"} }, []string{`placement.pool "a b"`}},
		"zone":         {func(s *volleyv1.JobSpec) { s.Placement = &volleyv1.Placement{Zone: "-"} }, []string{`placement.zone "-"`}},
		"strategy":     {func(s *volleyv1.JobSpec) { s.Placement = &volleyv1.Placement{Strategy: 9} }, []string{"placement.strategy 9"}},
		"node label":   {func(s *volleyv1.JobSpec) { s.Placement = &volleyv1.Placement{Labels: []*volleyv1.Label{{Key: "a=b"}}} }, []string{"placement.labels[0]"}},
		"deadline":     {func(s *volleyv1.JobSpec) { s.Deadline = &volleyv1.Deadline{AfterMs: 1, At: 1} }, []string{"either after_ms or at"}},
		"estimate":     {func(s *volleyv1.JobSpec) { s.EstimateMs = -1 }, []string{"estimate_ms -1"}},
		"no nodes":     {ranks(&volleyv1.MultiNode{}), []string{"multi_node.nodes 0"}},
		"many nodes":   {ranks(&volleyv1.MultiNode{Nodes: math.MaxUint32}), []string{"multi_node.nodes 4294967295"}},
		"many ranks":   {ranks(&volleyv1.MultiNode{Nodes: 4096, RanksPerNode: 1024}), []string{"4194304 ranks", "65536"}},
		"ranks a node": {ranks(&volleyv1.MultiNode{Nodes: 1, RanksPerNode: 1025}), []string{"ranks_per_node 1025"}},
		"min":          {ranks(&volleyv1.MultiNode{Nodes: 2, MinNodes: 3}), []string{"min_nodes 3"}},
		"main":         {ranks(&volleyv1.MultiNode{Nodes: 2, MainNode: 2}), []string{"main_node 2", "0 to 1"}},
		"main, elastic": {
			ranks(&volleyv1.MultiNode{Nodes: 4, MinNodes: 2, MainNode: 3}),
			[]string{"main_node 3", "0 to 1"},
		},
		"end":            {ranks(&volleyv1.MultiNode{Nodes: 2, End: 7}), []string{"multi_node.end 7"}},
		"hold":           {ranks(&volleyv1.MultiNode{Nodes: 2, HoldMs: -1}), []string{"hold_ms -1"}},
		"group of none":  {group(&volleyv1.NodeGroup{First: 1}), []string{"multi_node.groups[0].count is 0"}},
		"group beyond":   {group(&volleyv1.NodeGroup{First: 1, Count: math.MaxUint32}), []string{"multi_node.groups[0].first 1", "which is 2"}},
		"host command":   {group(&volleyv1.NodeGroup{Count: 1, HostOnly: true, Run: "x"}), []string{"groups[0].host_only"}},
		"both":           {group(&volleyv1.NodeGroup{Count: 1, Command: []string{"x"}, Run: "x"}), []string{"groups[0].command and multi_node.groups[0].run"}},
		"NUL":            {group(&volleyv1.NodeGroup{Count: 1, Command: []string{"a\x00"}}), []string{"groups[0].command[0]", "NUL"}},
		"env":            {group(&volleyv1.NodeGroup{Count: 1, Env: []*volleyv1.EnvVar{{Name: "VOLLEY_RANK"}}}), []string{"groups[0].env[0]", "VOLLEY_RANK"}},
		"group template": {group(&volleyv1.NodeGroup{Count: 1, Run: "echo {lr}"}), []string{"groups[0].run", "{lr}"}},
		"group cpu":      {group(&volleyv1.NodeGroup{Count: 1, Resources: &volleyv1.Resources{CpuMilli: -1}}), []string{"groups[0].resources.cpu_milli -1"}},
		"idle main": {func(s *volleyv1.JobSpec) {
			group(&volleyv1.NodeGroup{Count: 1, HostOnly: true})(s)
			s.MultiNode.End = volleyv1.GangEnd_GANG_END_MAIN
		}, []string{"main_node 0"}},
		"all idle": {group(&volleyv1.NodeGroup{Count: 3, HostOnly: true}), []string{"host_only"}},
		"no program": {func(s *volleyv1.JobSpec) {
			group(&volleyv1.NodeGroup{First: 0, Count: 2, Run: "x"})(s)
			s.Command = nil
		}, []string{"node 2 has neither command nor run"}},
		"many groups": {ranks(&volleyv1.MultiNode{Nodes: 3, Groups: make([]*volleyv1.NodeGroup, 65)}), []string{"groups has 65"}},
		"space": {func(s *volleyv1.JobSpec) {
			s.Space = array("", 3).Space
			s.MultiNode = &volleyv1.MultiNode{Nodes: 3}
		}, []string{"multi_node and space"}},
		"concurrency": {func(s *volleyv1.JobSpec) { s.Concurrency, s.MultiNode = 2, &volleyv1.MultiNode{Nodes: 3} }, []string{"concurrency 2"}},
		"sequential": {func(s *volleyv1.JobSpec) {
			s.MultiNode = &volleyv1.MultiNode{Nodes: 3}
			s.DependsOn = []*volleyv1.Dependency{{Type: volleyv1.DependencyType_DEPENDENCY_TYPE_SEQUENTIAL}}
		}, []string{"dependsOn[0]", "multi-node"}},
	} {
		t.Run(name, func(t *testing.T) {
			spec := single("bad")
			tc.change(spec)
			spec = proto.CloneOf(spec) // nil groups are none on the wire
			_, err := c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: spec})
			wantStatus(t, err, codes.InvalidArgument, tc.texts...)
			if err != nil && len(err.Error()) > 2000 {
				t.Errorf("the error has %d bytes", len(err.Error()))
			}
		})
	}
}

func TestSubmitTakesDevices(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	for name, r := range map[string]*volleyv1.Resources{
		"whole":   {Gpu: 4096},
		"share":   {Gpu: 2, GpuRequest: &volleyv1.GpuRequest{ShareMilli: 125, MemoryBytes: 1 << 30, Model: "NVIDIA H200"}},
		"profile": {Gpu: 1, GpuRequest: &volleyv1.GpuRequest{MigProfile: "1g.10gb+me"}},
		"without": {Gpu: 1, GpuRequest: &volleyv1.GpuRequest{MigProfile: "1g.24gb-me"}},
		"auto":    {Gpu: 1, GpuRequest: &volleyv1.GpuRequest{Auto: true, Model: "H200"}, Exclusive: true},
	} {
		t.Run(name, func(t *testing.T) {
			spec := array("a", 3)
			spec.Resources, spec.EstimateMs = r, 5000
			spec.Placement = &volleyv1.Placement{Pool: "p", Zone: "z", Labels: []*volleyv1.Label{{Key: "k", Value: "v"}}, Strategy: volleyv1.PlacementStrategy_PLACEMENT_STRATEGY_SPREAD}
			if got := c.describe(c.submit(spec)).GetSpec().GetResources(); !proto.Equal(got, r) {
				t.Errorf("it says %v, want %v", got, r)
			}
		})
	}
	c.submit(array("arr", 3))
	_, err := c.ExplainJob(c.Ctx, &volleyv1.ExplainJobRequest{JobId: "arr#1"})
	wantStatus(t, err, codes.NotFound, "not a multi-node job", ":0")
}
