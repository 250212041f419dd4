// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/sharding"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func openBytes(content []byte) *Part {
	return must(Open(bytes.NewReader(content), int64(len(content))))
}

func openFixture(name string) *Part {
	return openBytes(must(os.ReadFile("testdata/" + name + ".parquet")))
}

func partOf[T any](t testing.TB, values ...T) *Part {
	t.Helper()
	var file bytes.Buffer
	if err := parquet.Write(&file, values, parquet.Compression(&parquet.Zstd)); err != nil {
		t.Fatal(err)
	}
	return openBytes(file.Bytes())
}

func rewrite(t testing.TB, p *Part, keep *sharding.Set, to *Schema) *Part {
	t.Helper()
	var file bytes.Buffer
	if err := p.Rewrite(t.Context(), &file, keep, to); err != nil {
		t.Fatal(err)
	}
	return openBytes(file.Bytes())
}

// rowsAsJSON uses the decoders of parquet-go, and none of this package.
func rowsAsJSON(p *Part) (lines []string) {
	r := must(table.Open(table.Source{Data: p.Content(), Size: p.Content().Size()}, table.Options{}))
	defer r.Close()
	for range p.Rows() {
		lines = append(lines, string(must(r.Next())))
	}
	return lines
}

func checkRows(t *testing.T, p *Part, want []string) {
	t.Helper()
	if got := rowsAsJSON(p); !slices.Equal(got, want) {
		t.Errorf("rows:\n%.2000s\nwant:\n%.2000s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func runs(flat ...uint64) *sharding.Set { return must(sharding.ParsePacked(flat)) }

func TestRewriteKeepsRowsAndTypes(t *testing.T) {
	t.Parallel()
	for _, writer := range []string{"pyarrow", "pyarrow_v2", "polars", "duckdb"} {
		t.Run(writer, func(t *testing.T) {
			t.Parallel()
			p := openFixture(writer)
			if stored := must(DecodeSchema(must(p.EncodeSchema()))); !reflect.DeepEqual(stored, p.schema) {
				t.Errorf("the stored schema is %v", stored.root)
			}
			all := rowsAsJSON(p)
			once := rewrite(t, p, runs(1, 3, 8, 4), nil)
			checkRows(t, once, slices.Concat(all[1:4], all[8:]))
			twice := rewrite(t, once, runs(2, 2), nil)
			checkRows(t, twice, []string{all[3], all[8]})
			if got := slices.Collect(twice.OriginalRows().All()); !slices.Equal(got, []uint64{3, 8}) {
				t.Errorf("original rows %v, want 3 and 8", got)
			}
			if !twice.schema.Equal(p.schema) || !slices.Equal(twice.schema.metadata, p.schema.metadata) {
				t.Errorf("the schema has become %v with %v", twice.schema.root, twice.schema.metadata)
			}
			if got, want := twice.footer.RowGroups[0].Columns[0].MetaData.Codec, p.footer.RowGroups[0].Columns[0].MetaData.Codec; got != want {
				t.Errorf("compressed with %v, want %v", got, want)
			}
			checkRows(t, rewrite(t, p, runs(), nil), nil)
		})
	}
}

func TestMergedFileGivesItsMembersBack(t *testing.T) {
	t.Parallel()
	for _, writer := range []string{"pyarrow", "pyarrow_v2", "polars", "duckdb"} {
		whole := openFixture(writer)
		parts := []*Part{whole, rewrite(t, whole, runs(1, 3, 8, 2), nil), whole}
		var file bytes.Buffer
		merger := NewMerger(&file, nil, 1)
		var all []string
		for n, p := range parts {
			if err := merger.Add(t.Context(), p, uint64(n), 0); err != nil {
				t.Fatal(err)
			}
			all = append(all, rowsAsJSON(p)...)
		}
		if err := merger.Close(); err != nil {
			t.Fatal(err)
		}
		merged := openBytes(file.Bytes())
		checkRows(t, merged, all)
		for n, m := range merged.Members().Members {
			alone := rewrite(t, must(merged.OpenMember(m)), nil, nil)
			checkRows(t, alone, rowsAsJSON(parts[n]))
			if alone.Members() != nil || !alone.OriginalRows().Equal(parts[n].OriginalRows()) || !alone.schema.MayShareFileWith(whole.schema) {
				t.Errorf("%s: member %d has become another part", writer, n)
			}
		}
	}
}

func TestOlderProgramsCannotDecodeTheMarkOfAMergedFile(t *testing.T) {
	t.Parallel()
	if _, err := base64.StdEncoding.DecodeString(mergedMark); err == nil {
		t.Error("they might take it for one part")
	}
}

func TestRewriteReplacesRareEncodings(t *testing.T) {
	t.Parallel()
	floats := make([]struct {
		Score float32 `parquet:"score,split"`
	}, 2*maxDictionaryEntries)
	for i := range floats {
		floats[i].Score = float32(i)
	}
	for name, p := range map[string]*Part{"all types": openFixture("pyarrow_v2"), "more floats than a dictionary holds": partOf(t, floats...)} {
		plain := rewrite(t, p, nil, nil)
		if !p.HasRareEncodings() || plain.HasRareEncodings() {
			t.Errorf("%s: rare encodings before %v and after %v, want them only before", name, p.HasRareEncodings(), plain.HasRareEncodings())
		}
		checkRows(t, plain, rowsAsJSON(p))
	}
	for _, writer := range []string{"pyarrow", "polars", "duckdb"} {
		if openFixture(writer).HasRareEncodings() {
			t.Errorf("the default encodings of %s count as rare", writer)
		}
	}
}

func TestOriginalRowsThatAnotherProgramCarriesAlongAreIgnored(t *testing.T) {
	t.Parallel()
	footer := rewrite(t, openFixture("duckdb"), runs(5, 2), nil).footer
	footer.CreatedBy = "parquet-cpp-arrow"
	if got := must(decodeOriginalRows(&footer)); !got.Equal(runs(0, 2)) {
		t.Errorf("original rows %v, want 0 and 1", slices.Collect(got.All()))
	}
}

func TestCommonSchemaHoldsBothParts(t *testing.T) {
	t.Parallel()
	parts, both := []*Part{openFixture("first"), openFixture("second")}, openFixture("both")
	common := must(CommonSchema(parts[0].schema, parts[1].schema))
	for i, p := range parts {
		wide := rewrite(t, p, nil, common)
		if !wide.schema.Equal(both.schema) || !must(CommonSchema(wide.schema, parts[1-i].schema)).Equal(common) {
			t.Errorf("schema:\n%v\nwant:\n%v", wide.schema.root, both.schema.root)
		}
		checkRows(t, wide, rowsAsJSON(both)[2*i:2*i+2])
	}
}

type boxRow[T any] struct {
	Boxes []struct{ Label T } `parquet:"boxes"`
}

func partWithLabel[T any](t *testing.T, label T) *Part {
	return partOf(t, boxRow[T]{Boxes: []struct{ Label T }{{label}}})
}

func TestConflictsNameTheColumnAndBothTypes(t *testing.T) {
	t.Parallel()
	for want, pair := range map[string][2]*Part{
		"int64 in one part and string":      {partWithLabel(t, 1), partWithLabel(t, "a")},
		"int64 in one part and list<int64>": {partWithLabel(t, 1), partWithLabel(t, []int{1})},
		"int64 in one part and float64":     {partWithLabel(t, int64(1<<53+1)), partWithLabel(t, 0.5)},
		"uint64 in one part and int64":      {partWithLabel(t, uint64(1<<63)), partWithLabel(t, -1)},
	} {
		common, err := CommonSchema(pair[0].schema, pair[1].schema)
		if err == nil {
			err = pair[0].Rewrite(t.Context(), io.Discard, nil, common)
		}
		if !strings.Contains(fmt.Sprint(err), `"boxes[].Label" is `+want) {
			t.Errorf("error %v, want one with %q", err, want)
		}
	}
}

func TestRowsSpanPagesAndOutgrowTheDictionary(t *testing.T) {
	t.Parallel()
	values := make([]struct{ Pixels []int32 }, 24)
	for row := range values {
		for i := range 2*levelBatch + row%3 {
			values[row].Pixels = append(values[row].Pixels, int32(i/100+row/20*i))
		}
	}
	p := partOf(t, values...)
	checkRows(t, rewrite(t, rewrite(t, p, runs(1, 23), nil), runs(1, 22), nil), rowsAsJSON(p)[2:])
}

func FuzzRewrite(f *testing.F) {
	content := must(os.ReadFile("testdata/first.parquet"))
	for at := 0; at < len(content); at += 97 {
		f.Add(slices.Concat(content[:at], []byte{content[at] ^ 0x15}, content[at+1:]))
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		p, err := Open(bytes.NewReader(content), int64(len(content)))
		if err == nil && p.Rewrite(t.Context(), io.Discard, runs(1, 1), nil) == nil && rewrite(t, p, runs(1, 1), nil).Rows() != 1 {
			t.Error("the new file does not have one row")
		}
	})
}
