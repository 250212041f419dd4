// SPDX-License-Identifier: Apache-2.0

package records

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/volley-batch/volley/internal/data/rows"
)

func TestRowsOfAFile(t *testing.T) {
	t.Parallel()
	files := table{`{"path":"/d/a/x.jpg","file":"a/x.jpg"}`, `{"path":"/d/b/x.jpg","file":"b/x.jpg"}`, `{"path":"/d/y.jpg","file":"y.jpg"}`}
	stems := table{`{"path":"/d/07.jpg","file":"07.jpg","stem":"07"}`, `{"path":"/d/x.jpg","file":"x.jpg","stem":"x"}`, `{"path":"/d/x.png","file":"x.png","stem":"x"}`}
	visits := table{`{"id":"7","t":"a"}`, `{"id":"7","t":"b"}`, `{"id":"8","t":"c"}`}
	for _, tc := range []struct {
		name       string
		records    table // nil: three with an id
		proc       Process
		how        Ending
		file, want string
		remark     string // empty: none
	}{
		{name: "by order", file: `{"v":1}|{"v":2}|{"v":3}|`, want: `{"v":1} {"v":2} {"v":3}`},
		{name: "by key", file: `{"id":2}|{"id":"0"}|`, want: `{"id":"0"} - {"id":2}`},
		{name: "by number", file: `{"record":2,"v":1}|{"v":2,"record":0}|`, want: `{"v":2} - {"v":1}`},
		{name: "numbers from 1", file: `{"record":1,"v":1}|{"record":2,"v":2}|{"record":3,"v":3}|`, want: `{"v":1} {"v":2} {"v":3}`},
		{name: "numbers that may be from 1", how: Failed, file: `{"record":1,"v":1}|`, want: `- - -`},
		{name: "a column is counted down", records: table{`{"t":"a","n":"10"}`, `{"t":"b","n":"9"}`, `{"t":"c","n":"8"}`}, file: `{"n":9}|{"n":8}|{"n":7}|`, want: `{"n":9} {"n":8} {"n":7}`},
		{name: "the same, and a crash", how: Failed, records: table{`{"t":"a","n":"10"}`, `{"t":"b","n":"9"}`, `{"t":"c","n":"8"}`}, file: `{"n":9}|`, want: `- - -`},
		{name: "a number as key, reordered", records: table{`{"n":"1"}`, `{"n":"2"}`}, file: `{"n":2}|{"n":1}|`, want: `{"n":1} {"n":2}`},
		{name: "predicted labels", records: table{`{"t":"a","label":"cat"}`, `{"t":"b","label":"dog"}`}, file: `{"label":"dog"}|{"label":"cat"}|`, want: `{"label":"dog"} {"label":"cat"}`},
		{name: "a column of few values", records: table{`{"t":"a","pet":"cat"}`, `{"t":"b","pet":"dog"}`, `{"t":"c","pet":"cat"}`}, file: `{"pet":"dog"}|{"pet":"cat"}|{"pet":"cat"}|`, want: `{"pet":"dog"} {"pet":"cat"} {"pet":"cat"}`},
		{name: "a changed text hits another", records: table{`{"t":"B"}`, `{"t":"b"}`, `{"t":"C"}`, `{"t":"D"}`, `{"t":"E"}`}, file: `{"t":"b","v":0}|{"t":"b","v":1}|{"t":"c"}|{"t":"d"}|{"t":"e"}|`, want: `{"t":"b","v":0} {"t":"b","v":1} {"t":"c"} {"t":"d"} {"t":"e"}`},
		{name: "an id beside a changed column", records: table{`{"id":"1","t":"A"}`, `{"id":"2","t":"B"}`}, file: `{"id":2,"t":"b"}|{"id":1,"t":"a"}|`, want: `{"id":1,"t":"a"} {"id":2,"t":"b"}`},
		{name: "a name beside a rounded id", records: table{`{"id":9007199254740993,"t":"a"}`, `{"id":9007199254740995,"t":"b"}`}, file: `{"id":9007199254740996,"t":"b"}|`, want: `- {"id":9007199254740996,"t":"b"}`},
		{name: "no order after reordered rows", file: `{"id":2}|{"v":1}|{"id":1}|`, want: `- {"id":1} {"id":2}`, remark: "in another order"},
		{name: "records have the column error", proc: Process{ErrorsInFile: true}, records: table{`{"error":"x"}`, `{"error":"y"}`}, file: `{"error":"x"}|`, want: `{"error":"x"} -`},
		{name: "record is a column", records: table{`{"record":"1"}`, `{"record":"0"}`}, file: `{"record":0}|`, want: `- {"record":0}`},
		{name: "equal keys", records: table{`{"k":"a"}`, `{"k":"b"}`, `{"k":"a"}`}, file: `{"k":"a","v":1}|{"k":"a","v":2}|`, want: `{"k":"a","v":1} - {"k":"a","v":2}`},
		{name: "a shared id, in order", records: visits, file: `{"id":7,"v":1}|{"id":7,"v":2}|{"id":8}|`, want: `{"id":7,"v":1} {"id":7,"v":2} {"id":8}`},
		{name: "a shared id, reordered", records: visits, file: `{"id":7,"v":2}|{"id":8}|{"id":7,"v":1}|`, want: `- - {"id":8}`, remark: "fits several records"},
		{name: "a shared id, filtered", records: visits, file: `{"id":7,"v":2}|`, want: `- - -`, remark: "1 row for 3 records, so those whose key fits several"},
		{name: "a shared id too often", how: Failed, records: visits, file: `{"id":7}|{"id":7}|{"id":7}|`, want: `- - -`, remark: "fits several records"},
		{name: "a shared id and a column", records: visits, file: `{"id":7,"t":"b"}|`, want: `- {"id":7,"t":"b"} -`},
		{name: "a shared id and a renamed column", records: visits, file: `{"id":8,"x":"c"}|{"id":7,"x":"b"}|{"id":7,"x":"a"}|`, want: `{"id":7,"x":"a"} {"id":7,"x":"b"} {"id":8,"x":"c"}`},
		{name: "a shared id beside a changed column", records: table{`{"id":7,"t":"a","n":1}`, `{"id":7,"t":"b","n":1}`}, file: `{"id":7,"t":"b","n":2}|`, want: `- {"id":7,"t":"b","n":2}`},
		{name: "a shared base name", records: files, proc: Process{Files: true}, file: `{"file":"x.jpg"}|{"file":"y.jpg"}|`, want: `- - {"file":"y.jpg"}`, remark: "fits several records"},
		{name: "a shared base name and the file", records: files, proc: Process{Files: true}, file: `{"path":"x.jpg","file":"b/x.jpg"}|`, want: `- {"path":"x.jpg","file":"b/x.jpg"} -`},
		{name: "a number for two spellings", records: table{`{"id":"007"}`, `{"id":"7"}`}, file: `{"id":7,"v":1}|{"id":7,"v":2}|`, want: `{"id":7,"v":1} {"id":7,"v":2}`},
		{name: "rounded ids", records: table{`{"id":675127116845989888}`, `{"id":"675083374680268801"}`}, file: `{"id":6.750833746802688e+17}|{"id":675127116845989900}|`, want: `{"id":675127116845989900} {"id":6.750833746802688e+17}`},
		{name: "ids that are rounded to one", records: table{`{"id":675083374680268801}`, `{"id":675083374680268802}`}, file: `{"id":675083374680268800}|`, want: `- -`, remark: "fits several records"},
		{name: "spellings of numbers", records: table{`{"k":"7"}`, `{"k":"007"}`, `{"k":"1.50"}`}, file: `{"k":1.5}|{"k":"007"}|`, want: `- {"k":"007"} {"k":1.5}`},
		{name: "long ids", records: table{`{"id":9007199254740992}`, `{"id":9007199254740993}`}, file: `{"id":9007199254740993}|`, want: `- {"id":9007199254740993}`},
		{name: "escapes", records: table{`{"名":"é"}`, `{"名":"ü"}`}, file: `{"\u540d":"\u00fc"}|`, want: `- {"\u540d":"\u00fc"}`},
		{name: "a key that some records lack", records: table{`{"id":0,"v":1}`, `{"id":1}`}, file: `{"id":1,"v":5}|`, want: `- {"id":1,"v":5}`},
		{name: "changed values", records: table{`{"t":"A"}`, `{"t":"b"}`, `{"t":"C"}`}, file: `{"t":"a"}|{"t":"b"}|{"t":"c"}|`, want: `{"t":"a"} {"t":"b"} {"t":"c"}`},
		{name: "files", records: files, proc: Process{Files: true}, file: `{"file":"./y.jpg"}|{"path":"b/x.jpg"}|{"file":"/d/a/x.jpg"}|`, want: `{"file":"/d/a/x.jpg"} {"path":"b/x.jpg"} {"file":"./y.jpg"}`},
		{name: "stems", records: stems[:2], proc: Process{Files: true}, file: `{"stem":"x"}|{"stem":"07"}|`, want: `{"stem":"07"} {"stem":"x"}`},
		{name: "a stem as a number, beside the path of an output", records: stems[:2], proc: Process{Files: true}, file: `{"stem":"x","path":"x.txt"}|{"stem":7}|`, want: `{"stem":7} {"stem":"x","path":"x.txt"}`},
		{name: "a shared stem", records: stems, proc: Process{Files: true}, file: `{"stem":"x"}|{"stem":"07"}|`, want: `{"stem":"07"} - -`, remark: "fits several records"},
		{name: "too few", file: `{"v":1}|{"v":2}|`, want: `- - -`, remark: "2 rows for 3 records"},
		{name: "too many", file: `{}|{}|{}|{}|{}|`, want: `- - -`, remark: "more rows than the 3 records"},
		{name: "several for one record", file: `{"id":0,"v":1}|{"id":0,"v":2}|{"id":1}|`, want: `{"id":0,"v":2} {"id":1} -`, remark: "only one can be kept"},
		{name: "BOM, CRLF, blank lines, no last newline", file: "\ufeff{\"v\":1}\r|\r| {\"v\":2}\r||{\"v\":3}", want: `{"v":1} {"v":2} {"v":3}`},
		{name: "NaN and Latin-1", file: `{"id":0,"v":[NaN,-Infinity,"NaN"]}|{"id":1,"v":"` + "\xe9" + `"}|`, want: `{"id":0,"v":[null,null,"NaN"]} {"id":1,"v":"` + "\ufffd" + `"} -`},
		{name: "error is a column", file: `{"id":0,"error":"x"}|`, want: `{"id":0,"error":"x"} - -`},
		{name: "errors", proc: Process{ErrorsInFile: true}, file: `{"error":"x"}|{"error":{"type":"KeyError","message":"k"}}|{"error":""}|`, want: `!x !KeyError: k {"error":""}`},
		{name: "half a line", how: Failed, file: `{"v":1}|{"v":`, want: `{"v":1} - -`},
		{name: "order after an invalid line", how: Failed, file: `{"v":|{"v":2}|`, want: `- - -`},
		{name: "order is distrusted", how: Interrupted, proc: Process{DistrustOrder: true}, file: `{"v":1}|{"id":1}|`, want: `- {"id":1} -`},
		{name: "failure after the last row", how: Failed, file: `{"id":0}|{"id":1}|{"id":2}|`, want: `{"id":0} {"id":1} -`},
		{name: "stop after the last row", how: Interrupted, file: `{"id":0}|{"id":1}|{"id":2}|`, want: `{"id":0} {"id":1} {"id":2}`},
		{name: "stop in the log of a record", how: Interrupted, file: `{"id":0}|{"id":0}|{"id":1}|`, want: `{"id":0} - -`, remark: "only one can be kept"},
		{name: "stop of a single record", records: numbered(1), how: Interrupted, file: `{"epoch":1}|`, want: `-`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			if tc.records == nil {
				tc.records = numbered(3)
			}
			f := newFixture(t, tc.records, Task{})
			c := f.start(tc.proc)
			f.write(strings.ReplaceAll(tc.file, "|", "\n"))
			c.readNewLines() // must change nothing
			sum := c.End(tc.how, true)
			f.expect(tc.want)
			if got := strings.Join(sum.Remarks, "; "); !strings.Contains(got, tc.remark) || tc.remark == "" && got != "" {
				t.Errorf("remarks %q, want %q", got, tc.remark)
			}
			if want := tc.how == Succeeded && tc.remark == ""; sum.FileRecorded != want {
				t.Errorf("FileRecorded is %v", sum.FileRecorded)
			}
		})
	}
}

func TestUnreadableLineFailsTheRecordsWithoutARow(t *testing.T) {
	t.Parallel()
	const failed = "!it has no row that can be read: results.jsonl: "
	large := `{"id":0,"v":"` + strings.Repeat("x", rows.MaxRow+100) + `"}`
	for file, want := range map[string]string{
		`{"id":0}|[1]|{"id":1}{"id":2}|`: `{"id":0} ` + failed + "line 2 is not a JSON object (and 1 other line)",
		`{"record":0}|{"record":4}|`:     `{} ` + failed + `line 2 has "record": 4, but its process has the records 0 to 1`,
		`{"id":1}|` + large:              failed + `line 2 is larger than 1 MiB`,
		`loading|{"id":0}|{"id":1}|`:     `{"id":0} {"id":1}`,
	} {
		f := newFixture(t, numbered(2), Task{})
		c := f.start(Process{})
		f.write(strings.ReplaceAll(file, "|", "\n"))
		sum := c.End(Succeeded, true)
		f.tracker.Close()
		if got := f.show(2); !strings.HasPrefix(got, want) || sum.FileRecorded {
			t.Errorf("got %s, %+v; want %s", got, sum, want)
		}
	}
}

func TestRecordFailsRatherThanLoseARow(t *testing.T) {
	t.Parallel()
	f := newFixture(t, numbered(2), Task{KeepsAllRows: true})
	c := f.start(Process{})
	f.write(`{"id":0,"v":1}` + "\n" + `{"id":0,"v":2}` + "\n" + `{"id":1}` + "\n")
	c.readNewLines()
	c.End(Succeeded, true)
	f.expect(`!several rows for one record, so put several values into a list {"id":1}`)

	f = newFixture(t, numbered(1), Task{KeepsAllRows: true, GrowColumns: []string{"id"}})
	f.tracker.Done(0, []byte(`{"add":["`+strings.Repeat("x", rows.MaxAddedRecord)+`"]}`))
	f.expect("!its row adds a record that is larger than 8 KiB; `warnings: {row-left-out: warn}` leaves those out")
}

func TestRenamedFields(t *testing.T) {
	t.Parallel()
	names := table{`{"t":"a"}`, `{"t":"b"}`, `{"t":"c"}`}
	files := table{`{"path":"/d/x.jpg","file":"x.jpg"}`, `{"path":"/d/y.jpg","file":"y.jpg"}`}
	twins := table{`{"path":"/d/a/x.jpg","file":"a/x.jpg"}`, `{"path":"/d/b/x.jpg","file":"b/x.jpg"}`}
	large := table{`{"n":"70"}`, `{"n":"10"}`, `{"n":"90"}`, `{"n":"30"}`, `{"n":"50"}`}
	for _, tc := range []struct {
		name       string
		records    table
		files      bool
		how        Ending
		rows, want string // separated by spaces; a row without braces is the value of "x"
		remark     string // empty: none
	}{
		{name: "sorted", records: names, rows: `"c" "a" "b"`, want: `"a" "b" "c"`},
		{name: "in order", records: names, rows: `"a" "b" "c"`, want: `"a" "b" "c"`},
		{name: "other values", records: names, rows: `"c" "a" "z"`, want: `"c" "a" "z"`},
		{name: "a value twice", records: names, rows: `"b" "a" "b"`, want: `"b" "a" "b"`},
		{name: "a counter confirms nothing", records: numbered(3), rows: `0 1 2`, want: `0 1 2`},
		{name: "ranks", records: numbered(5), rows: `4 0 3 1 2`, want: `4 0 3 1 2`},
		{name: "ranks by name", records: numbered(2), rows: `{"rank":1} {"rank":0}`, want: `{"rank":1} {"rank":0}`},
		{name: "large numbers", records: large, rows: `10 30 50 70 90`, want: `70 10 90 30 50`},
		{
			name: "small ids", records: numbered(5), rows: `{"my_id":4} {"my_id":0} {"my_id":3} {"my_id":1} {"my_id":2}`,
			want: `{"my_id":0} {"my_id":1} {"my_id":2} {"my_id":3} {"my_id":4}`,
		},
		{name: "a partner beside the name", records: names[:2], rows: `{"p":"b","x":"a"} {"p":"a","x":"b"}`, want: `{"p":"b","x":"a"} {"p":"a","x":"b"}`},
		{name: "an error without the field", records: names, rows: `"c" {"error":"e"} "b"`, want: `- "b" "c"`, remark: "so those that do not name their record are left out"},
		{name: "paths", records: twins, files: true, rows: `"/d/b/x.jpg" "/d/a/x.jpg"`, want: `"/d/a/x.jpg" "/d/b/x.jpg"`},
		{name: "names of outputs", records: files, files: true, rows: `"out/y.jpg" "out/x.jpg"`, want: `"out/x.jpg" "out/y.jpg"`},
		{name: "killed in order", records: names, how: Interrupted, rows: `"a" "b"`, want: `"a" "b" -`},
		{name: "killed after one was left out", records: names, how: Interrupted, rows: `"a" "c"`, want: `- - -`, remark: "in another order"},
		{name: "a crash in parallel order", records: names, how: Failed, rows: `"b"`, want: `- - -`, remark: "in another order"},
		{name: "killed with nothing to check", records: numbered(3), how: Interrupted, rows: `2`, want: `- - -`},
		{name: "killed after a row for each", records: numbered(2), how: Interrupted, rows: `7 8`, want: `7 8`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			expand := func(text, separator string) string {
				words := strings.Fields(text)
				for i, word := range words {
					if word[0] != '{' && word != "-" {
						words[i] = `{"x":` + word + `}`
					}
				}
				return strings.Join(words, separator)
			}
			f := newFixture(t, tc.records, Task{})
			c := f.start(Process{Files: tc.files})
			f.write(expand(tc.rows, "\n") + "\n")
			c.readNewLines()
			sum := c.End(tc.how, true)
			f.expect(expand(tc.want, " "))
			if got := strings.Join(sum.Remarks, "; "); !strings.Contains(got, tc.remark) || (tc.remark == "" && got != "") {
				t.Errorf("remarks %q, want %q", got, tc.remark)
			}
		})
	}
}

func TestOrderIsDistrustedWhileTheProcessRuns(t *testing.T) {
	t.Parallel()
	f := newFixture(t, numbered(3), Task{})
	c := f.start(Process{})
	f.write(`{"v":7}` + "\n")
	c.DistrustOrder()
	c.End(Interrupted, true)
	f.expect(`- - -`)
}

func TestFileIsReadWhileItChanges(t *testing.T) {
	t.Parallel()
	f := newFixture(t, numbered(4), Task{})
	c := f.start(Process{})
	step := func(text string, want uint64) {
		t.Helper()
		f.write(text)
		c.readNewLines()
		if done, _ := f.tracker.Counts(); done != want {
			t.Errorf("after %q: %d done, want %d", text, done, want)
		}
	}
	step(`{"id":0}`+"\n"+`{"id"`, 1)
	step(`{"id":0}`+"\n"+`{"id":1}`+"\n", 2)
	step(`{"id":2}`+"\n"+`{"id":1}`+"\n"+`{"id":0}`+"\n", 3)
	if err := os.WriteFile(f.file+".tmp", []byte(`{"id":3}`+"\n"+`{"id":0,"v":1}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(f.file+".tmp", f.file); err != nil {
		t.Fatal(err)
	}
	c.End(Succeeded, true)
	f.expect(`{"id":0,"v":1} {"id":1} {"id":2} {"id":3}`)
}

func TestFileThatCameWithTheProject(t *testing.T) {
	t.Parallel()
	const old = `{"v":0}` + "\n"
	for name, tc := range map[string]struct{ file, want string }{
		"untouched":          {"", `- -`},
		"appended":           {old + `{"v":1}` + "\n" + `{"v":2}`, `{"v":1} {"v":2}`},
		"rewritten":          {`{"v":1}` + "\n" + `{"v":2}`, `{"v":1} {"v":2}`},
		"rewritten the same": {old + `{"v":2}`, `{"v":0} {"v":2}`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, numbered(2), Task{})
			f.write(old)
			c := f.start(Process{Before: StampOf(f.file)})
			if tc.file != "" {
				f.write(tc.file)
			}
			if sum := c.End(Succeeded, true); sum.FileRecorded || len(sum.Remarks) > 0 {
				t.Errorf("%+v", sum)
			}
			f.expect(tc.want)
		})
	}
}

func TestOtherThingsInPlaceOfTheFile(t *testing.T) {
	t.Parallel()
	for remark, create := range map[string]func(path string) error{
		"results.jsonl is a symbolic link":    func(path string) error { return os.Symlink("log", path) },
		"results.jsonl is not a regular file": func(path string) error { return syscall.Mkfifo(path, 0o600) },
	} {
		f := newFixture(t, numbered(2), Task{})
		c := f.start(Process{})
		if err := create(f.file); err != nil {
			t.Fatal(err)
		}
		c.readNewLines()
		if sum := c.End(Succeeded, true); sum.FileRecorded || fmt.Sprint(sum.Remarks) != "["+remark+"]" {
			t.Errorf("%+v, want %q", sum, remark)
		}
	}
}

func TestRowsOnTheSocket(t *testing.T) {
	t.Parallel()
	f := newFixture(t, numbered(3), Task{})
	c := f.start(Process{})
	for _, row := range []string{`{"v":1}`, `5`, `{"error":"x"}`, `{"id":2}`} {
		if err := c.AddSocketRow([]byte(row)); (err != nil) != (row == "5") {
			t.Errorf("%s: %v", row, err)
		}
	}
	c.End(Succeeded, false)
	f.expect(`{"v":1} !x {"id":2}`)
}

func TestSingleRecordWithoutRowWritesNothing(t *testing.T) {
	t.Parallel()
	f := newFixture(t, numbered(1), Task{})
	f.start(Process{}).End(Succeeded, false)
	if path := f.tracker.Close(); path != "" {
		t.Errorf("it wrote %s", path)
	}
}

func FuzzObject(f *testing.F) {
	f.Add([]byte(`{"a\"":[NaN,{"b":"}"}] , "record":1,"error":{"message":1}}`))
	f.Fuzz(func(t *testing.T, line []byte) {
		var o object
		if o.parse(line) != nil {
			return
		}
		o.errorMessage()
		if text := o.appendWithout(nil, numberKey); !json.Valid(text) {
			t.Errorf("%q became %q", line, text)
		}
	})
}

// BenchmarkMatch has the rows in reverse order.
func BenchmarkMatch(b *testing.B) {
	for _, n := range []int{1000, 100_000} {
		b.Run(fmt.Sprintf("records=%d", n), func(b *testing.B) {
			records := numbered(n)
			b.ReportAllocs()
			for b.Loop() {
				p := pass{matcher: newMatcher(uint64(n), false, reading{}, func(visit func(*object)) error {
					var o object
					for _, text := range records {
						o.split([]byte(text))
						visit(&o)
					}
					return nil
				})}
				for i := range n {
					_ = p.addLine([]byte(records[n-1-i]), nil)
				}
				if p.byOrder > 0 || !p.hasOneRowEach() {
					b.Fatal(p.warnOfMatching(FileName, Succeeded))
				}
			}
		})
	}
}
