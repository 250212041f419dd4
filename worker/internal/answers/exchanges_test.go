// SPDX-License-Identifier: Apache-2.0

package answers

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// playExchanges reads events such as "a< a>": the request a begins, and gets a kept answer. "a!" gets an error, and "a."
// is a write that succeeds. The process holds the records from 0 on, and the request a3 quotes record 3. "+" adds a
// record, "|" begins another try, and "#" kills the process. "a=" gets a replayed answer.
func playExchanges(x *exchanges, held uint64, script string) {
	begun := map[string]*exchange{}
	try := uint64(1)
	for event := range strings.FieldsSeq(script) {
		name := event[:len(event)-1]
		switch event[len(event)-1] {
		case '<':
			request := Request{Job: 1, Kind: ModelCall, Keeping: &volleyv1.AnswerKeeping{}, Body: fmt.Appendf(nil, `{"prompt": "Label:\n\u00e4 %s"}`, name[1:])}
			begun[name] = x.beginExchange(&Call{request: request, caller: &volleyv1.Caller{Handouts: []*volleyv1.Handout{{Count: held, Id: try}}}}, "/")
		case '>':
			x.noteKeptAnswer(begun[name], nil, name, false)
		case '=':
			x.noteKeptAnswer(begun[name], nil, name, true)
		case '!':
			x.endExchange(begun[name], true)
		case '.':
			begun[name].isCall = false
			x.endExchange(begun[name], false)
		case '#':
			x.excuseProcess(nil)
		case '+':
			held++
		case '|':
			try++
		}
	}
}

func joinNames(answers []*volleyv1.BlamedAnswer) string {
	var names []string
	for _, answer := range answers {
		names = append(names, answer.GetName())
	}
	return strings.Join(names, " ")
}

func TestWhichAnswersAreBlamed(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name          string
		held          uint64
		script        string
		named, blamed string
	}{
		{"the only one", 1, "a< a>", "a", "a"},
		{"the last of several", 1, "a< a> b< b>", "b", "b"},
		{"all after a renewed one", 1, "a< a= b< b= c< c>", "a b c", "a b c"},
		{"the last if all were replayed", 1, "a< a= b< b=", "b", "b"},
		{"the last if a renewed one was of use", 1, "a< a= b< b> c< c>", "c", "c"},
		{"all its own after a renewed one", 2, "a0< a1< a0= b0< b0> a1> b1< b1>", "a0 b0", "a0 b0"},
		{"all that came together", 1, "a< a> b< c< b> c>", "b c", "b c"},
		{"none before an error", 1, "a< a> b< b!", "", ""},
		{"none beside an error", 1, "a< b< b! a>", "", ""},
		{"one after an error", 1, "a< a! b< b>", "b", "b"},
		{"none before a timeout", 1, "a< a> b<", "", ""},
		{"one before a write", 1, "a< a> b< b.", "a", "a"},
		{"none of a killed process", 1, "a< a> #", "", ""},
		{"none of an earlier try", 1, "a< a> | b< b.", "", ""},
		{"that which quotes the record", 3, "a0< a1< a01< a0> a1> a01>", "a0", "a0"},
		{"its last", 2, "a0< a1< a0> b0< b0> a1> b1< b1>", "b0", "b0"},
		{"despite the error of another record", 2, "a0< a1< a0> a1!", "a0", "a0"},
		{"none if its own has failed", 2, "a0< a1< a0! a1>", "", ""},
		{"all if none quotes it", 2, "a< b< a> b>", "", "a b"},
		{"all if too many quote it", 2, "a0< a0> b0< b0>", "", "a0 b0"},
		{"also those that may follow from its first", 2, "a0< a1< a0> a1> b< c< b> c>", "", "a0 a1 b c"},
		{"one that it has asked for before others came", 1, "a< + b1< a> b1>", "a", "a"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			var x exchanges
			playExchanges(&x, tc.held, tc.script)
			named := joinNames(x.blameAnswers([]*volleyv1.Handout{{Count: 1}}, func() []byte { return []byte(`{"1": "ä 0"}`) }))
			blamed := joinNames(x.takeBlamed(func(*volleyv1.Handout) bool { return true }))
			if named != tc.named || blamed != tc.blamed {
				t.Errorf("named %q and blamed %q, want %q and %q", named, blamed, tc.named, tc.blamed)
			}
			if x.size != 0 || len(x.list)+len(x.blamed)+len(x.newest) > 0 {
				t.Error("something is left after the task")
			}
		})
	}
}

func TestExchangesStayWithinTheirBound(t *testing.T) {
	t.Parallel()
	var x exchanges
	playExchanges(&x, 1, strings.Repeat("a< a> ", 2*maxExchangeBytes/entryBytes)+"b< b>")
	if named := joinNames(x.blameAnswers([]*volleyv1.Handout{{Count: 1}}, nil)); named != "b" || x.size > maxExchangeBytes {
		t.Errorf("named %q, with %d bytes", named, x.size)
	}
}

func TestLongValueIsFoundByEitherEnd(t *testing.T) {
	t.Parallel()
	value := "start " + strings.Repeat("middle ", 10_000) + "end"
	for body, want := range map[string]int{value: 1, value[:500]: 1, value[len(value)-500:]: 1, value[20:500]: 0} {
		all := []*exchange{{text: newRequestText("/", []byte(body))}}
		if got := listQuoting(all, fmt.Appendf(nil, `{"text": %q}`, value)); len(got) != want {
			t.Errorf("%.20q… of %d bytes: %d found, want %d", body, len(body), len(got), want)
		}
	}
}

func TestPickledItemIsFoundByItsStrings(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("a", 256)
	pickle := "\x80\x04\x8c\x06text 3\x94K\x8cX\x00\x01\x00\x00" + long + "\x94\x87\x94.X\xff\xff\xff\xffa\x8c"
	if got := listPlainTexts(base64.StdEncoding.EncodeToString([]byte(pickle))); !slices.Equal(got, []string{"text 3", long}) {
		t.Errorf("got %q", got)
	}
}
