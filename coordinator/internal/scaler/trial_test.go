// SPDX-License-Identifier: Apache-2.0

package scaler

import (
	"fmt"
	"testing"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestTryPlansAndTriesWhatWouldStart(t *testing.T) {
	t.Parallel()
	type work = []*volleyv1.PoolWork
	needsGPU := func(r provider.Request) error {
		if r.Launch.Offer.Size.Gpu == 0 {
			return provider.ErrSettings
		}
		return nil
	}
	gpu, node := gpuSpec(nil), slurmOffers()[1:]
	for name, c := range map[string]struct {
		offers []*volleyv1.Offer
		refuse func(provider.Request) error
		work   work
		want   string
	}{
		"sweep":           {gpuCloud(), nil, work{{Spec: gpu, Tasks: 1e12}}, "one:4/16+0/1, first, 10 eight:32/128+0/8"},
		"one task":        {gpuCloud(), nil, work{{Spec: gpu, Tasks: 1}}, "one:4/16+0/1, 1 one:4/16+0/1"},
		"all done":        {node, needsGPU, work{{Spec: gpu}}, "gpu:4/0+16/1"},
		"dearest step":    {append(gpuCloud(), pricedOffer("plain", 1, 0.1)), nil, work{{Tasks: 99}, {Spec: gpu, Tasks: 2}}, "one:4/16+0/1, first, 2 one:4/16+0/1"},
		"multi-node":      {gpuCloud(), nil, work{{Spec: multiNodeSpec(3), Tasks: 2}}, "one:4/16+0/1, first, 3 one:4/16+0/1"},
		"beyond backlog":  {node, needsGPU, work{{Spec: gpu, Tasks: 7}}, "gpu:4/0+16/1, 7 gpu:4/0+16/1"},
		"halved":          {node, refuseAbove(2, provider.ErrSettings), work{{Tasks: 8}}, "gpu:2/0+0/0, 4 gpu:2/0+0/0"},
		"no capacity now": {node, refuseAbove(0, provider.ErrNoCapacity), work{{Tasks: 1}}, "gpu:1/0+0/0, 1 gpu:1/0+0/0"},
		"refused":         {node, refuseAbove(0, provider.ErrSettings), work{{Tasks: 8}}, "refused"},
		"no work":         {node, needsGPU, nil, "gpu:1/1+0/1"},
		"nothing fits":    {slurmOffers()[:1], nil, work{{Spec: gpu, Tasks: 1}}, "cpu:1/0+0/0"},
	} {
		p := &fakeProvider{offers: c.offers, refuse: c.refuse}
		driver := New(nil, Config{NewProvider: func(provider.Config) (provider.Provider, error) { return p, nil }})
		answer, err := driver.Try(t.Context(), TrialRequest{Pool: &volleyv1.Pool{Name: "p", Provider: slurmSettings("")}, Work: c.work})
		got := answer.GetDescription()
		if err != nil {
			got = err.Error()
		}
		if answer.GetFirst() != nil {
			got += ", first"
		}
		for _, l := range answer.GetPlan() {
			got += fmt.Sprintf(", %d %s", l.Machines, describeAsked(l))
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestTryWarnsOfModelThatNoTypeIsNamedAfter(t *testing.T) {
	t.Parallel()
	for model, want := range map[string]int{"": 0, "A100": 0, "H100": 1} {
		p := &fakeProvider{offers: slurmOffers()}
		p.offers[1].GpuModel = "a100"
		driver := New(nil, Config{NewProvider: func(provider.Config) (provider.Provider, error) { return p, nil }})
		work := []*volleyv1.PoolWork{{Spec: gpuSpec(&volleyv1.GpuRequest{Model: model}), Tasks: 1}}
		answer, err := driver.Try(t.Context(), TrialRequest{Pool: &volleyv1.Pool{Name: "p", Provider: slurmSettings("")}, Work: work})
		if err != nil || len(answer.GetWarnings()) != want {
			t.Errorf("%q: got %q, %v; want %d warnings", model, answer.GetWarnings(), err, want)
		}
		if want > 0 {
			findingtest.WantKind(t, finding.GPURequestUnmatched, answer.GetFindings()...)
		}
	}
}
