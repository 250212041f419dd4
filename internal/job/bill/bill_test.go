// SPDX-License-Identifier: Apache-2.0

package bill

import (
	"math"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestEveryCounterIsAdded(t *testing.T) {
	t.Parallel()
	fields := blank.ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		if fields.Get(i).Kind() == protoreflect.StringKind {
			continue
		}
		for n, want := range map[uint64]uint64{2: 4, math.MaxUint64: math.MaxUint64} {
			b := &volleyv1.Bill{}
			b.ProtoReflect().Set(fields.Get(i), protoreflect.ValueOfUint64(n))
			if got := Sum(b, nil, b).ProtoReflect().Get(fields.Get(i)).Uint(); got != want {
				t.Errorf("twice %d of %s are %d", n, fields.Get(i).Name(), got)
			}
		}
	}
}

func TestForecast(t *testing.T) {
	t.Parallel()
	paid := &volleyv1.Bill{Requests: 10, CostNanos: 100, GaveUp: 1}
	want := &volleyv1.Bill{Requests: 30, CostNanos: 300}
	for _, tt := range []struct {
		name         string
		job          *volleyv1.Job
		sample, want *volleyv1.Bill
	}{
		{"reused records", &volleyv1.Job{Records: &volleyv1.RecordCounts{Total: 100, Reused: 60, Done: 8, Failed: 2}}, paid, want},
		{"reused tasks", &volleyv1.Job{Size: 100, Counts: &volleyv1.Counts{Succeeded: 68, Skipped: 60, Failed: 2}}, paid, want},
		{"cancelled tasks", &volleyv1.Job{Size: 40, Cancelled: true, Counts: &volleyv1.Counts{Succeeded: 10, Failed: 30}}, paid, want},
		{"replayed answers", &volleyv1.Job{Records: &volleyv1.RecordCounts{Total: 100, Done: 70}}, Sum(paid, &volleyv1.Bill{Replayed: 60}), want},
		{"only replayed answers", &volleyv1.Job{Records: &volleyv1.RecordCounts{Total: 100, Done: 70}}, &volleyv1.Bill{Replayed: 70}, nil},
		{"nothing done", &volleyv1.Job{Size: 3}, paid, nil},
	} {
		tried, left := CountWork(tt.job)
		if got := Extrapolate(tt.sample, tried, left); !proto.Equal(got, tt.want) {
			t.Errorf("%s: the rest uses %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestProgressText(t *testing.T) {
	t.Parallel()
	for want, b := range map[string]*volleyv1.JobBill{
		"":                        {Total: &volleyv1.Bill{Permits: 3}},
		"0 requests, 3 replayed":  {Total: &volleyv1.Bill{Replayed: 3}},
		"5 tokens of about 5,000": {Total: &volleyv1.Bill{InputTokens: 2, OutputTokens: 3}, Forecast: &volleyv1.Bill{InputTokens: 5000}},
		"2 tokens, cost 0.42 of about 4.20, budget 0.125 or 9 requests": {
			Total: &volleyv1.Bill{CachedTokens: 2, CostNanos: 42e7}, Forecast: &volleyv1.Bill{CostNanos: 42e8}, Budget: &volleyv1.Budget{CostNanos: 125e6, Requests: 9},
		},
	} {
		if got := ProgressText(b); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestEachIncidentIsToldOnce(t *testing.T) {
	t.Parallel()
	hosts := []*volleyv1.ProxiedHost{{Host: "a", Limit: "llm"}, {Host: "b", Limit: "llm"}}
	for _, tt := range []struct {
		kind *finding.Kind
		bill *volleyv1.Bill
		want string
	}{
		{finding.HTTPSEscapedLimit, &volleyv1.Bill{Tunnels: 2}, "HTTPS through the proxy escaped the limit llm, which counted 2 connections"},
		{finding.ProxyNotTrusted, &volleyv1.Bill{Distrusted: 1}, "broke off 1 HTTPS connection"},
		{finding.RequestGaveUp, &volleyv1.Bill{GaveUp: 3}, "3 requests gave up"},
		{finding.UsageEstimated, &volleyv1.Bill{Requests: 1, Estimated: 1}, "reported no usage"},
		{finding.ModelWithoutPrice, &volleyv1.Bill{Requests: 1, Unpriced: 1}, "limit set llm --price"},
		{finding.AnswersNotKept, &volleyv1.Bill{Requests: 1, NotKept: 1}, "could not be kept"},
		{finding.CallsPaidTwice, &volleyv1.Bill{Requests: 1, Repeated: 1}, "1 call under the limit llm: catch"},
		{finding.RecordsNotRetried, &volleyv1.Bill{Requests: 1, NotRepeated: 1}, "llm, so some may be good: catch"},
		{finding.ProxyUnused, &volleyv1.Bill{Permits: 1}, "no request went through"},
	} {
		limits := []*volleyv1.LimitBill{{Limit: "llm", Bill: tt.bill}}
		got := slices.Concat(Warnings(limits), BypassWarnings(hosts, limits))
		line := finding.Sentence(findingtest.WantKind(t, tt.kind, got...))
		if len(got) != 1 || !strings.Contains(line, tt.want) || strings.Contains(line, "%!") {
			t.Errorf("%v: got %v, want one finding with %q", tt.bill, got, tt.want)
		}
		// Rules fail a job for these, so old journals would replay to another state if one became a hint.
		if tt.kind.Severity == finding.Info {
			t.Errorf("%s is a hint", tt.kind.Name)
		}
	}
}

func TestNoForecastIsMadeFromGuesses(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		sample *volleyv1.Bill
		want   bool
	}{
		{&volleyv1.Bill{Requests: 100, CostNanos: 1, Estimated: 5}, true},
		{&volleyv1.Bill{Requests: 100, CostNanos: 1, Estimated: 100}, false},
		{&volleyv1.Bill{Requests: 100, CostNanos: 1, Unpriced: 3, NotUnderstood: 3}, false},
		{&volleyv1.Bill{Requests: 100, CostNanos: 1, NoCredit: 10}, true},
		{&volleyv1.Bill{Requests: 100, NoCredit: 100}, false},
	} {
		if got := Extrapolate(tt.sample, 10, 10); (got != nil) != tt.want {
			t.Errorf("from %v the forecast is %v", tt.sample, got)
		}
	}
}

func TestDetailedTextSaysWhatTheCostLacks(t *testing.T) {
	t.Parallel()
	got := DetailedText(&volleyv1.Bill{Requests: 5, CostNanos: 42e7, Unpriced: 2})
	if want := "5 requests, cost 0.42; 2 requests not priced"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
