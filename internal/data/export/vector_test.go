// SPDX-License-Identifier: Apache-2.0

package export

import (
	"bytes"
	"encoding/json"
	"io"
	"math"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/parquet-go/parquet-go"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestVectorsKeepTheirValues(t *testing.T) {
	t.Parallel()
	vector := func(last string) string { return `{"v":[` + strings.Repeat("-0.375,", minVectorLength) + last + "]}" }
	for name, tt := range map[string]struct {
		rows   []string
		column string
		want   parquet.Kind
	}{
		"32 bits":                {[]string{vector("1.0"), `{"v":[]}`, `{"v":null}`}, "v.list.element", parquet.Float},
		"one float needs 64":     {[]string{vector("1.0"), vector("0.1")}, "v.list.element", parquet.Double},
		"beside a short list":    {[]string{vector("1.0"), `{"v":[0.1]}`}, "v.list.element", parquet.Double},
		"with null":              {[]string{vector("1.0"), vector("null")}, "v.list.element", parquet.Double},
		"with a large integer":   {[]string{vector("1.0"), vector("9007199254740993")}, "v.list.element", parquet.ByteArray},
		"beside a list of texts": {[]string{vector("1.0"), `{"v":["a"]}`}, "v.list.element", parquet.ByteArray},
		"beside a text":          {[]string{vector("1.0"), `{"v":"failed"}`}, "v", parquet.ByteArray},
	} {
		file := write(t, Parquet, outputs(tt.rows...), Options{DataOnly: true})
		if diff := cmp.Diff(tt.rows, recordsOf(t, "r.parquet", file)); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
		f, err := parquet.OpenFile(bytes.NewReader(file), int64(len(file)))
		if err != nil {
			t.Fatal(err)
		}
		if leaf, ok := f.Schema().Lookup(strings.Split(tt.column, ".")...); !ok || leaf.Node.Type().Kind() != tt.want {
			t.Errorf("%s: want %v in %v", name, tt.want, f.Schema())
		}
	}
}

func BenchmarkThousandEmbeddingsToParquet(b *testing.B) {
	var rows []*volleyv1.Child
	for row := range 1000 {
		embedding := make([]float64, 768)
		for i := range embedding {
			embedding[i] = float64(float32(math.Sin(float64(row*len(embedding) + i + 1))))
		}
		text, _ := json.Marshal(map[string]any{"embedding": embedding})
		rows = append(rows, &volleyv1.Child{Output: string(text)})
	}
	all := func(yield func(*volleyv1.Child, error) bool) {
		for _, row := range rows {
			if !yield(row, nil) {
				return
			}
		}
	}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := Write(io.Discard, Parquet, all, Options{DataOnly: true}); err != nil {
			b.Fatal(err)
		}
	}
}
