// SPDX-License-Identifier: Apache-2.0

package delivery

import (
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestSweepsWithTheSameTrialsShareALedger(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	deliver := func(job int64, name, key, file string) {
		req := p.request(job, p.file(file, "weights"))
		req.LedgerName = name
		req.TrialsKey = key
		_, err := Deliver(t.Context(), req)
		p.must(err)
	}
	isOutput := func(name, key, file string) bool { return ReadSharedLedger(p.dir, name, key).IsOutput(p.path(file)) }
	deliver(1, "job", "train", "a.pt")
	if !isOutput("tuning", "train", "a.pt") || isOutput("eval", "eval", "a.pt") {
		t.Error("a.pt should be an output for the renamed job alone")
	}
	deliver(2, "tuning", "train", "b.pt")
	if !isOutput("job", "train", "b.pt") {
		t.Error("the first name does not know what the second has delivered")
	}
	other := p.file("a.pt", "other weights")
	other.Writer = "tuning"
	req := p.request(3, other)
	req.TrialsKey = "train"
	out, err := Deliver(t.Context(), req)
	p.must(err)
	if got := readAll(out.SetAside...); got != "weights" {
		t.Errorf("of the other name's file, %q was set aside", got)
	}
	if !isOutput("tuning", "edited", "a.pt") || !isOutput("tuning", "", "b.pt") {
		t.Error("the second name has lost its ledger with an edit")
	}
}

func TestTrialsKey(t *testing.T) {
	t.Parallel()
	keyOf := func(text string) string {
		spec := &volleyv1.JobSpec{}
		if err := prototext.Unmarshal([]byte(`command: ["main.py", "{args}"] provenance: {by_content: true} `+text), spec); err != nil {
			t.Fatal(err)
		}
		return TrialsKeyOf(spec)
	}
	const (
		train = `params: {name: "mode" choices: {values: {string_value: "train"}}} `
		eval  = `params: {name: "mode" choices: {values: {string_value: "eval"}}} `
		list  = `params: {name: "lr" choices: {values: {double_value: 0.1} values: {double_value: 0.2}}} `
		wide  = `params: {name: "lr" float_range: {max: 1}} sampler: SAMPLER_TPE `
	)
	first := keyOf(`name: "a" space: {sweep: {` + train + list + `}}`)
	for text, isSame := range map[string]bool{
		`name: "b" space: {sweep: {` + wide + train + `}}`:                                           true,
		`space: {sweep: {` + eval + list + `}}`:                                                      false,
		`env: {name: "MODE" value: "x"} space: {sweep: {` + train + list + `}}`:                      false,
		`space: {sweep: {` + train + `params: {name: "lr" choices: {values: {double_value: 0.1}}}}}`: false,
		`space: {array: 3}`: false,
	} {
		if (keyOf(text) == first) != isSame {
			t.Errorf("%s has the same key: %v, want %v", text, !isSame, isSame)
		}
	}
}
