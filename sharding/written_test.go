// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestWrittenNumbers: commands get numbers as they were written. The identities of points
// that earlier versions have run stay, unless the number was another thing.
func TestWrittenNumbers(t *testing.T) {
	t.Parallel()
	number := func(f float64, text string) Value {
		return ValueOf(&volleyv1.Value{Kind: &volleyv1.Value_DoubleValue{DoubleValue: f}, Text: text})
	}
	integer := func(n int64, text string) Value {
		return ValueOf(&volleyv1.Value{Kind: &volleyv1.Value_IntValue{IntValue: n}, Text: text})
	}
	for _, tt := range []struct {
		v          Value
		text, json string
		same       Value // the identity is that of
	}{
		{number(3.1, "3.10"), "3.10", "3.10", StringValue("3.10")},
		{number(2, "2.0"), "2.0", "2.0", IntValue(2)},
		{number(0.1, "0.10"), "0.10", "0.10", FloatValue(0.1)},
		{number(-1.5, "-1.50"), "-1.50", "-1.50", StringValue("-1.50")},
		{integer(7, "007"), "007", "7", StringValue("007")},
		{integer(7, "7"), "7", "7", IntValue(7)},
		{number(1500, "1.5e3"), "1.5e3", "1.5e3", IntValue(1500)},
		// Not the number, or no number at all.
		{number(3.1, "3.20"), "3.1", "3.1", FloatValue(3.1)},
		{integer(1, "$(id)"), "1", "1", IntValue(1)},
		{number(1.5, "01.5"), "01.5", "1.5", StringValue("01.5")},
		{number(1000, "1_000"), "1000", "1000", IntValue(1000)},
	} {
		if got := tt.v.String(); got != tt.text || string(tt.v.AppendText(nil)) != tt.text {
			t.Errorf("%s is %q", tt.text, got)
		}
		if got := string(tt.v.AppendJSON(nil)); got != tt.json {
			t.Errorf("%s is %s in JSON, want %s", tt.text, got, tt.json)
		}
		if tt.v.Canonical() != tt.same.Canonical() {
			t.Errorf("%s is the same as %v", tt.text, tt.v.Canonical())
		}
	}
}

func TestAppendWritten(t *testing.T) {
	t.Parallel()
	value := func(text string, kind *volleyv1.Value) *volleyv1.Value {
		kind.Text = text
		return kind
	}
	space, err := NewSpace(&volleyv1.Sweep{Sampler: volleyv1.Sampler_SAMPLER_GRID, Params: []*volleyv1.Param{
		{Name: "plz", Axis: &volleyv1.Param_Choices{Choices: &volleyv1.Choices{Values: []*volleyv1.Value{value("01234", &volleyv1.Value{Kind: &volleyv1.Value_IntValue{IntValue: 1234}})}}}},
		{Name: "v", Axis: &volleyv1.Param_Choices{Choices: &volleyv1.Choices{Values: []*volleyv1.Value{value("3.10", &volleyv1.Value{Kind: &volleyv1.Value_DoubleValue{DoubleValue: 3.1}})}}}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	p, err := space.At(0)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := string(p.AppendWritten(nil)), `{"plz":"01234","v":3.10}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if got, want := string(p.AppendJSON(nil)), `{"plz":1234,"v":3.10}`; got != want {
		t.Errorf("tasks get %s, want %s", got, want)
	}
}
