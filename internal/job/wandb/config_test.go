// SPDX-License-Identifier: Apache-2.0

package wandb

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func TestConfig(t *testing.T) {
	t.Parallel()
	sweep := &volleyv1.Sweep{}
	if err := prototext.Unmarshal([]byte(`sampler: SAMPLER_LIST wandb {groups: ["o", "o.s"]} table {
		headers: ["a.b", "amp", "ema", "o.lr", "o.s.x"] columns: ["a_b", "amp", "ema", "o_lr", "o_s_x"]
		cells: [{string_value: "é f"}, {bool_value: true}, {bool_value: false}, {double_value: 1e-5}, {string_value: '["it\'s",null]' json: true}]}`), sweep); err != nil {
		t.Fatal(err)
	}
	space, err := sharding.NewSpace(sweep)
	if err != nil {
		t.Fatal(err)
	}
	point, _ := space.At(0)
	config := NewConfig(sweep.GetWandb(), point)
	const nested = `{'lr': 1e-05, 's': {'x': ["it's", None]}}`
	for macro, want := range map[string]string{
		"${args}":                  "--a.b=é f|--amp=True|--ema=False|--o=" + nested,
		"${args_no_boolean_flags}": "--a.b=é f|--amp|--o=" + nested,
		"${args_no_equals}":        "--a.b|é f|--amp|True|--ema|False|--o|" + nested,
		"${args_no_hyphens}":       "a.b=é f|amp=True|ema=False|o=" + nested,
		"${args_append_hydra}":     "+a.b=é f|+amp=True|+ema=False|+o=" + nested,
		"${args_override_hydra}":   "++a.b=é f|++amp=True|++ema=False|++o=" + nested,
		"${args_json}":             `{"a.b": "é f", "amp": true, "ema": false, "o": {"lr": 1e-05, "s": {"x": ["it's", null]}}}`,
		"${args_json_file}":        "p.json",
		"x=${args}":                "x=${args}",
	} {
		got := strings.Join(config.ExpandMacros([]string{macro}, "p.json"), "|")
		if got != want {
			t.Errorf("%s is %s, want %s", macro, got, want)
		}
	}
	const want = `wandb_version: 1
"a.b": {value: "\u00e9 f"}
"amp": {value: true}
"ema": {value: false}
"o": {value: {"lr": !!float 1e-05, "s": {"x": ["it's", null]}}}
`
	if config.YAML() != want {
		t.Errorf("the file for wandb.config is\n%s", config.YAML())
	}
}
