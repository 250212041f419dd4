// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/text/jsonscan"
	"github.com/volley-batch/volley/sharding"
)

func TestPipes(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, script string
		rows         []string
		wrong        string
		hasRead      bool
	}{
		{name: "it ends with its input", script: `exec cat`, rows: []string{`0 {"n":0}`, `1 {"n":1}`}, hasRead: true},
		{name: "it crashes on a record", script: `read -r record; exit 3`, hasRead: true},
		{name: "it never reads", script: `exit 3`},
		{name: "two rows for a record", script: `read -r record; printf '{}\n{}\n'`, wrong: ErrExtraLine.Error(), hasRead: true},
		{name: "text", script: `read -r record; echo cat`, wrong: "want a row, which is an object or null, at byte 1, not `cat`; print other things to standard error", hasRead: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s, f, dir := NewSession(), &fakeRecords{}, t.TempDir()
			p, err := OpenPipes(s, dir)
			if err != nil {
				t.Fatal(err)
			}
			args, variable := p.Command(Shell, []string{"-c", tt.script})
			cmd := exec.Command(Shell, args[1:]...)
			cmd.Env = append(os.Environ(), variable)
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			s.Begin(NewQueue(f, []sharding.Run{{Count: 2}}, 0, false))
			if tt.rows != nil {
				for !s.Status().Ended {
					<-s.Changed()
				}
				s.End()
			}
			_ = cmd.Wait() // some fail
			p.Close()
			st := s.Status()
			if st.HasAsked != tt.hasRead || (st.Wrong != nil || tt.wrong != "") && fmt.Sprint(st.Wrong) != tt.wrong {
				t.Errorf("status %+v", st)
			}
			if diff := cmp.Diff(tt.rows, f.flushed); diff != "" {
				t.Errorf("rows (-want +got):\n%s", diff)
			}
			if left, _ := os.ReadDir(dir); len(left) > 0 {
				t.Errorf("left: %v", left)
			}
		})
	}
}

// TestCloseWaitsForTheWriter: the program has read its record and ended, but the write has not returned yet.
func TestCloseWaitsForTheWriter(t *testing.T) {
	t.Parallel()
	s := NewSession()
	p, err := OpenPipes(s, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	p.writing.Lock()
	go func() {
		<-p.closed
		p.watch.Wait()
		p.hasWritten.Store(true)
		p.writing.Unlock()
	}()
	if p.Close(); !s.Status().HasAsked {
		t.Error("the program seems to have ended before its first record")
	}
}

func TestCloseEndsAWriteThatNobodyReads(t *testing.T) {
	t.Parallel()
	s := NewSession()
	p, err := OpenPipes(s, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	s.Begin(NewQueue(&fakeRecords{padding: strings.Repeat(" ", 2<<20)}, []sharding.Run{{Count: 1}}, 0, false))
	if _, err := p.otherInput.Read(make([]byte, 1)); err != nil { // the write has begun, and the pipe cannot hold it
		t.Fatal(err)
	}
	if p.Close(); s.Status().HasAsked {
		t.Error("the program seems to have read its record")
	}
}

// TestOnlyLineOfATask: nothing tells it from a log line, until a process has ended without a line too many.
func TestOnlyLineOfATask(t *testing.T) {
	t.Parallel()
	var shapes RowShapes
	for _, tt := range []struct {
		line, padding string
		stopped       bool
		inDoubt       bool
	}{
		{line: `{"id":7}`, padding: `,"id":7`, inDoubt: true}, // a log line may name the record too
		{line: `{"a":0}`, stopped: true, inDoubt: true},
		{line: `{"a":0}`, inDoubt: true},
		{line: `{"a":1}`},
	} {
		s, f := NewSession(), &fakeRecords{padding: tt.padding}
		if tt.padding == "" {
			s.ShareShapes(&shapes)
		}
		s.Begin(NewQueue(f, []sharding.Run{{Count: 1}}, 0, false))
		s.awaitRecord(nil)
		var a answer
		a.parseRow(&scanner{jsonscan.Scanner{Text: []byte(tt.line)}})
		if s.serveRow(&a); s.Status().InDoubt != tt.inDoubt || (len(f.flushed) == 0) != tt.inDoubt {
			t.Errorf("%+v: status %+v, rows %q", tt, s.Status(), f.flushed)
		}
		if s.End(); tt.stopped {
			s.DropDoubtful()
		}
		if s.Finish(); (len(f.flushed) == 0) != tt.stopped {
			t.Errorf("%+v: rows %q at the end", tt, f.flushed)
		}
	}
}

func TestLinesStayInStep(t *testing.T) {
	t.Parallel()
	const log = `{"level":30}`
	for _, tt := range []struct {
		name, id string // all records have the id, or none
		lines    []string
		done     int
		wrong    bool
	}{
		{"a log line", "", []string{`{"a":0}`, `{"a":1}`, log, `{"a":2}`, `{"a":3}`}, 2, true},
		{"a log line first", "", []string{log, `{"a":0}`, `{"a":1}`, `{"a":2}`, `{"a":3}`}, 0, true},
		{"rows that differ", "", []string{`{"a":0}`, `null`, `{"b":2}`, `{"a":3}`}, 4, false},
		{"another id", `"07"`, []string{`{"id":7}`, `{"id":"07"}`, `{"id":8}`}, 2, true},
		{"no id any more", `"x"`, []string{`{"id":"x"}`, `{"id":"\u0078"}`, `{"error":"bad"}`, log}, 3, true},
	} {
		s, f := NewSession(), &fakeRecords{}
		if tt.id != "" {
			f.padding = `,"id":` + tt.id
		}
		s.Begin(NewQueue(f, []sharding.Run{{Count: 4}}, 0, false))
		for i, line := range tt.lines {
			if i < 4 {
				s.awaitRecord(nil)
			} else if !s.Status().InDoubt {
				t.Errorf("%s: the task would end before the last line", tt.name)
			}
			var a answer
			a.parseRow(&scanner{jsonscan.Scanner{Text: []byte(line)}})
			s.serveRow(&a)
		}
		s.End()
		s.Finish()
		if wrong := s.Status().Wrong; len(f.flushed) != tt.done || errors.Is(wrong, ErrExtraLine) != tt.wrong {
			t.Errorf("%s: rows %q, error %v", tt.name, f.flushed, wrong)
		}
	}
}
