// SPDX-License-Identifier: Apache-2.0

package plot

import (
	"encoding/xml"
	"slices"
	"strings"
	"testing"
)

func TestNamesStayText(t *testing.T) {
	const name = `<script>&"`
	var b strings.Builder
	if err := Write(&b, Sweep{Title: name, Metric: name, Params: []string{name, "rate", "fixed"}, Trials: []Trial{
		{Params: []string{name, "1", "x"}, Value: 1, Curve: []Point{{0, 2}, {1, 1}}},
		{Params: []string{"\x00\xff", "", "x"}, Value: 1},
	}}); err != nil {
		t.Fatal(err)
	}
	var picture struct {
		Texts []string `xml:"text"`
	}
	if err := xml.Unmarshal([]byte(b.String()), &picture); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]bool{name + " by step": true, name + " by rate": true, "rate": true, "none": true, "fixed": false} {
		if slices.Contains(picture.Texts, text) != want {
			t.Errorf("has the text %q: want %v", text, want)
		}
	}
	if strings.Contains(b.String(), "<script") || strings.Contains(b.String(), "NaN") {
		t.Errorf("markup or a position that is no number in\n%s", b.String())
	}
}

func TestAxisHoldsAllValues(t *testing.T) {
	for _, c := range []struct {
		values      []float64
		logarithmic bool
	}{
		{[]float64{0.91, 0.97}, false},
		{[]float64{1e-5, 1e-4, 1e-3, 0.1}, true},
		{[]float64{0.2, 0.3, 1e300}, true},
		{[]float64{-1e308, 1e308}, false},
		{[]float64{0}, false},
	} {
		a := numberAxis("x", c.values)
		if a.logarithmic != c.logarithmic || len(a.ticks) == 0 {
			t.Errorf("%v: %+v", c.values, a)
		}
		for _, tick := range a.ticks {
			c.values = append(c.values, tick.value)
		}
		for _, v := range c.values {
			if at := a.positionOf(v); !isFinite(at) || at < 0 || at > 1 {
				t.Errorf("%v: %v is at %v", c.values, v, at)
			}
		}
	}
}

func TestLabelsDiffer(t *testing.T) {
	axisOf := func(texts ...string) axis {
		a, _ := paramAxis("", texts)
		return a
	}
	for want, a := range map[string]axis{
		"-76.402674 -76.402673 -76.402672 -76.402671 -76.40267": linearAxis("", []float64{-76.402674, -76.40267}),
		"0.9991 0.9992":        axisOf("0.99912345", "0.99923456"),
		"…13b …7b":             axisOf("lab/language-model-7b", "lab/language-model-13b"),
		"lab/la…odel-7b small": axisOf("lab/language-model-7b", "small"),
		"日本語…モデル 英語":           axisOf("日本語の大きな言語モデル", "英語"),
		"net-a net-b":          axisOf("net-a", "net-b"),
	} {
		var labels []string
		for _, tick := range a.ticks {
			labels = append(labels, shortenLabel(tick.label, maxLabel))
		}
		if got := strings.Join(labels, " "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
