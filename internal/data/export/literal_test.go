// SPDX-License-Identifier: Apache-2.0

package export

import (
	"encoding/csv"
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/parquet-go/parquet-go"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestLiteralParameters: every format has the parameters as the task had them. Numbers stay
// numbers where they can be told apart.
func TestLiteralParameters(t *testing.T) {
	t.Parallel()
	list := []*volleyv1.Child{
		{Index: 0, Params: `{"python":3.1,"plz":"01234","lr":0.10}`, Output: `{"loss":0.50}`},
		{Index: 1, Params: `{"python":3.10,"plz":"01234","lr":0.25}`, Output: `{"loss":0.25}`},
	}
	got, err := csv.NewReader(strings.NewReader(string(write(t, CSV, list, Options{})))).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	want := [][]string{{"0", "3.1", "01234", "0.10", "0.5"}, {"1", "3.10", "01234", "0.25", "0.25"}}
	for i, row := range want {
		if diff := cmp.Diff(row, got[i+1][:len(row)]); diff != "" {
			t.Error(diff)
		}
	}
	if table := string(write(t, Table, list, Options{})); !strings.Contains(table, "3.10") || !strings.Contains(table, "0.10") {
		t.Errorf("table:\n%s", table)
	}
	var objects []map[string]any
	if err := json.Unmarshal(write(t, JSON, list, Options{}), &objects); err != nil {
		t.Fatal(err)
	}
	if o := objects[1]; o["python"] != "3.10" || o["lr"] != 0.25 || objects[0]["python"] != "3.1" || objects[0]["lr"] != 0.1 {
		t.Errorf("JSON: %v", objects)
	}
	if yaml := string(write(t, YAML, list, Options{})); !strings.Contains(yaml, "lr: 0.10\n") || !strings.Contains(yaml, `"3.10"`) {
		t.Errorf("YAML:\n%s", yaml)
	}
	file := write(t, Parquet, list, Options{})
	f, err := parquet.OpenFile(strings.NewReader(string(file)), int64(len(file)))
	if err != nil {
		t.Fatal(err)
	}
	kinds := map[string]parquet.Kind{}
	for _, c := range f.Root().Columns() {
		kinds[c.Name()] = c.Type().Kind()
	}
	if kinds["python"] != parquet.ByteArray || kinds["lr"] != parquet.Double {
		t.Errorf("Parquet: %v", kinds)
	}
}
