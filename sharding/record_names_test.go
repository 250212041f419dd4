// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestColumnAliases(t *testing.T) {
	t.Parallel()
	columns := []string{"", "first name", "2nd", "index", "size", "Size", "a b", "a_b", "count", "count_", "名前", "住所"}
	want := []string{"_1", "first_name", "_2nd", "index_", "size_", "Size", "a_b_c8687a08", "a_b", "count__", "count_", "_7ec26292", "_f7107db3"}
	got, err := ColumnAliases(columns)
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("%v (-want +got)\n%s", err, diff)
	}
	if _, err := ColumnAliases([]string{"a", "b", "a"}); err == nil || !strings.Contains(err.Error(), "columns 1 and 3") {
		t.Errorf("a name twice: %v", err)
	}
}

func TestAliasesAreDistinctInAnyOrder(t *testing.T) {
	t.Parallel()
	name := rapid.OneOf(rapid.StringMatching(`[aA_é1-]{1,3}`), rapid.StringMatching(`(index|[sS]ize|x{129})[_ ]?`))
	rapid.Check(t, func(t *rapid.T) {
		columns := rapid.SliceOfNDistinct(name, 1, 12, rapid.ID).Draw(t, "columns")
		aliases, err := ColumnAliases(columns)
		if err != nil {
			t.Fatal(err)
		}
		seen := nameSet{}
		for _, alias := range aliases {
			if _, ok := seen.add(alias); !ok || BuiltinName(alias) || checkName("", alias) != nil {
				t.Fatalf("%q in %q", alias, aliases)
			}
		}
		slices.Reverse(columns)
		slices.Reverse(aliases)
		if again, _ := ColumnAliases(columns); !slices.Equal(again, aliases) {
			t.Fatalf("%q, and in reverse %q", aliases, again)
		}
	})
}

func TestRecordPoint(t *testing.T) {
	t.Parallel()
	names, err := NewRecordNames([]string{"first name", "size", "tags", "gone"})
	if err != nil {
		t.Fatal(err)
	}
	p := names.Point([]Value{StringValue("Ann"), IntValue(3), ValueOf(JSONValue(`["x"]`).Proto()), {}})
	byHeader, _ := p.Get("first name")
	byAlias, _ := p.Get("first_name")
	want := []string{
		`{"first name":"Ann","first_name":"Ann","size":3,"tags":["x"]}`,
		`{"first_name":"Ann","size":3,"tags":["x"]}`,
		`{"first name":"Ann","size":3,"tags":["x"]}`,
		"first_name size_ size tags", "Ann", "Ann",
	}
	got := []string{
		string(p.AppendJSON(nil)), string(p.AppendShortJSON(nil)), string(p.AppendWritten(nil)),
		strings.Join(p.Names(), " "), byHeader.String(), byAlias.String(),
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

func TestJSONValueMustBeJSON(t *testing.T) {
	t.Parallel()
	v := ValueOf(&volleyv1.Value{Kind: &volleyv1.Value_StringValue{StringValue: `1,"b":2`}, Json: true})
	if got, want := string(v.AppendJSON(nil)), `"1,\"b\":2"`; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestParameterHidesBuiltin(t *testing.T) {
	t.Parallel()
	spec := &volleyv1.JobSpec{
		Command: []string{"prog", "{size}"},
		Space:   &volleyv1.Space{Kind: &volleyv1.Space_Sweep{Sweep: &volleyv1.Sweep{Params: []*volleyv1.Param{{Name: "size"}}}}},
	}
	if PlaceUseOf(spec).GetSize() {
		t.Error("the parameter size counts as the number of tasks")
	}
	p, err := NewPoint([]string{"size", "a"}, []Value{IntValue(30), IntValue(1)})
	if err != nil {
		t.Fatal(err)
	}
	template, err := ParseTemplate("{size} {a}")
	if err != nil {
		t.Fatal(err)
	}
	got, err := template.AppendBuiltinsFirst(nil, p, func(dst []byte, name string) ([]byte, bool) {
		if name != "size" {
			return dst, false
		}
		return append(dst, '2'), true
	})
	if string(got) != "2 1" || err != nil {
		t.Errorf("%q, %v; want 2 1", got, err)
	}
}
