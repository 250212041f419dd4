// SPDX-License-Identifier: Apache-2.0

package ratespec

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestChangePrices(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"input=2.50, output=10":                           "model=a,request=2 input=2.5,output=10",
		"model=a,input=1,cached=0,cache-write=2,output=0": "request=1 model=a,input=1,cached=0,cache-write=2,output=0",
		"model=b*,request=0":                              "request=1 model=a,request=2 model=b*,request=0",
		"model=a,none":                                    "request=1",
		"none":                                            "",
	} {
		var changes PriceChanges
		err := changes.Add(text)
		l := &volleyv1.Limit{Prices: []*volleyv1.Price{{Request: 1}, {Model: "a", Request: 2}}}
		changes.Apply(l)
		var got []string
		for _, p := range l.GetPrices() {
			got = append(got, render.LimitPrice(p))
		}
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
}

func TestBadPrices(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"": "want model=", "inptu=1": "want model=", "input=2,5": "want model=", "input=1": "needs both", "model=a": "either amounts or none",
		"request=1,none": "either amounts or none", "request=$1": "without a currency", "request=-1": "not an amount", "request=NaN": "not an amount",
		"request=1e10": "not an amount", "input=1,input=2": "twice", "model=taken,request=1": "an earlier --price",
	} {
		changes := PriceChanges{models: []string{"taken"}}
		if err := changes.Add(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func TestParseBudget(t *testing.T) {
	t.Parallel()
	if r, err := parseBudget("2.01/calendar-day"); err != nil || r.GetAmount() != 2_010_000 || !r.GetMoney() {
		t.Errorf("%v, %v", r, err)
	}
	for text, want := range map[string]string{
		"5": "5/calendar-day", "5/day": "5/calendar-day", "5/calendar-week": "calendar windows", "0/calendar-day": "permit nothing", "5€/calendar-day": "without a currency",
	} {
		if _, err := parseBudget(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}
