// SPDX-License-Identifier: Apache-2.0

package api

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestCheckPrices(t *testing.T) {
	t.Parallel()
	const accepted = "<nil>"
	const budget = `rates {dimension: "cost" amount: 2000000000000 money: true calendar: CALENDAR_DAY} `
	const ownCost = `rates {dimension: "cost" amount: 5 window_ms: 1000} `
	for text, want := range map[string]string{
		budget + `prices {model: "a/b.c:0*" input: 1}`: accepted,
		budget:                "no prices",
		ownCost:               accepted,
		ownCost + `prices {}`: "write that rate as a budget",
		`prices {} rates {amount: 5 money: true calendar: CALENDAR_DAY}`: "needs the dimension",
		`rates {dimension: "tokens.input" amount: 5 window_ms: 1000}`:    accepted,
		`rates {dimension: "tokens.in" amount: 5 window_ms: 1000}`:       "or tokens.input",
		`prices {model: "*-mini"}`:                                       "beginning of names",
		`prices {} prices {}`:                                            "has a price already",
		`prices {output: nan}`:                                           "is not in",
		`prices {request: -1}`:                                           "is not in",
		strings.Repeat("prices {} ", maxPrices+1):                        "at most",
	} {
		l := &volleyv1.Limit{}
		if err := prototext.Unmarshal([]byte(`name: "llm" concurrency: 1 `+text), l); err != nil {
			t.Fatal(err)
		}
		if _, err := checkLimit(l); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}
