// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/volley-batch/volley/internal/data/export"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func optionsFor(dir string, format export.Format) Options {
	return Options{To: dir, Format: format, JobName: "label", JobID: "1", CheckLease: func(context.Context) error { return nil }}
}

// writeRounds flushes after each list of outputs.
func writeRounds(o Options, rounds ...[]string) error {
	ctx, w := context.Background(), NewWriter(o)
	defer w.Close()
	for _, round := range rounds {
		for _, output := range round {
			if err := w.Add(ctx, &volleyv1.Child{Output: output}); err != nil {
				return err
			}
		}
		if err := w.Flush(ctx); err != nil {
			return err
		}
	}
	return w.Finish(ctx)
}

func partsIn(dir string) []string {
	parts, _ := filepath.Glob(filepath.Join(dir, "part-1-*"))
	return parts
}

func sortedLines(dir string) (lines []string) {
	for _, part := range partsIn(dir) {
		text, _ := os.ReadFile(part)
		lines = append(lines, strings.Fields(string(text))...)
	}
	slices.Sort(lines)
	return lines
}

// Jobs with any rows, equal ones too, follow each other, and some are lost at any step.
func TestTableHasTheRowsOfTheLastJob(t *testing.T) {
	t.Parallel()
	errLost := errors.New("lost")
	row := rapid.Map(rapid.IntRange(0, 5), func(n int) string { return fmt.Sprintf(`{"n":%d}`, n) })
	dir := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		defer os.RemoveAll(dir)
		for range 3 {
			rounds := rapid.SliceOfN(rapid.SliceOfN(row, 1, 5), 1, 2).Draw(t, "rounds")
			o, steps := optionsFor(dir, export.JSONL), rapid.IntRange(0, 8).Draw(t, "steps")
			o.CheckLease = func(context.Context) error {
				steps--
				if steps < 0 {
					return errLost
				}
				return nil
			}
			err := writeRounds(o, rounds...)
			if errors.Is(err, errLost) {
				continue
			}
			if got, want := sortedLines(dir), slices.Sorted(slices.Values(slices.Concat(rounds...))); err != nil || !slices.Equal(got, want) {
				t.Fatalf("got %v, %v; want %v", got, err, want)
			}
			if receipts := partsIn(filepath.Join(dir, receiptFolder)); len(receipts) != len(partsIn(dir)) {
				t.Fatalf("receipts %v for parts %v", receipts, partsIn(dir))
			}
		}
	})
}

func TestPartsStayUnlessColumnsChange(t *testing.T) {
	t.Parallel()
	const first = `{"n":1,"v":[1],"o":{"a":1}}`
	for late, fits := range map[string]bool{
		`{"n":2}`: true, `{"n":null,"v":[]}`: true,
		`{"n":0.5}`: false, `{"v":[0.5]}`: false, `{"o":{"b":1}}`: false, `{"new":1}`: false,
	} {
		o := optionsFor(t.TempDir(), export.Parquet)
		if err := writeRounds(o, []string{first}, []string{late}); (err == nil) != fits || !fits && !errors.Is(err, ErrColumnsChanged) {
			t.Fatalf("%s: %v", late, err)
		}
		old := partsIn(o.To)[0]
		if err := writeRounds(o, []string{first, late, `{"n":3}`}); err != nil || slices.Contains(partsIn(o.To), old) != fits {
			t.Errorf("%s: %v; %s has become %v", late, err, old, partsIn(o.To))
		}
	}
}

func TestFilesOfOthersStay(t *testing.T) {
	t.Parallel()
	o := optionsFor(t.TempDir(), export.JSONL)
	foreign := filepath.Join(o.To, "part-00000.jsonl")
	if err := errors.Join(os.WriteFile(foreign, nil, 0o600), writeRounds(o, []string{`{"n":1}`})); err != nil {
		t.Fatal(err)
	}
	if names, err := ListForeign(t.Context(), o.To, "jsonl"); !slices.Equal(names, []string{filepath.Base(foreign)}) {
		t.Errorf("foreign are %v, %v", names, err)
	}
	other := o
	other.JobName = "other"
	if err := writeRounds(other, []string{`{"n":2}`}); err == nil || !strings.Contains(err.Error(), `the table of the job "label"`) {
		t.Errorf("a job of another name: %v", err)
	}
	os.RemoveAll(filepath.Join(o.To, receiptFolder))
	if err := writeRounds(o, []string{`{"n":2}`}); err == nil || !strings.Contains(err.Error(), "is not listed") {
		t.Errorf("without receipts: %v", err)
	}
	if _, err := os.Stat(foreign); err != nil || !slices.Equal(sortedLines(o.To), []string{`{"n":1}`}) {
		t.Errorf("%v, and the table has %v", err, sortedLines(o.To))
	}
}
