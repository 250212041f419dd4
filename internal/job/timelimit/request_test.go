// SPDX-License-Identifier: Apache-2.0

package timelimit

import (
	"testing"
	"time"
)

func TestIsRequest(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]bool{
		`{"timeout":{}}`:            true,
		`{ "timeout": { } }`:        true,
		`{"timeout": 5}`:            false,
		`{"result":{"timeout":{}}}`: false,
		`{"timeout":{},"result":1}`: false,
		`{"timeout":{}`:             false,
	} {
		if got := IsRequest([]byte(line)); got != want {
			t.Errorf("IsRequest(%s) = %t, want %t", line, got, want)
		}
	}
}

func TestAnswerRoundTrip(t *testing.T) {
	t.Parallel()
	for _, want := range []Status{{}, {Limit: time.Hour}, {Limit: 48 * time.Hour, Left: 1001 * time.Millisecond}} {
		if got, err := parseAnswer(FormatAnswer(want)); err != nil || got != want {
			t.Errorf("%+v came back as %+v, %v", want, got, err)
		}
	}
	if got, err := parseAnswer([]byte(`{"error": "not yet"}`)); err == nil {
		t.Errorf("an error was read as %+v", got)
	}
}
