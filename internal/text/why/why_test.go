// SPDX-License-Identifier: Apache-2.0

package why

import "testing"

func TestFullHasOneExitCode(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		exit         int32
		detail, want string
	}{
		{0, "record 3: exit code 1", "record 3: exit code 1"},
		{0, "", "exit code 0"},
		{3, "left a process running", "left a process running, exit code 3"},
	} {
		if got := Full(&c.exit, c.detail, Exited); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestWithRecordNote(t *testing.T) {
	t.Parallel()
	const maxBytes = 50
	for recordError, want := range map[string]string{
		"exit code 1":            "exit code 1\nnote from volley: n",
		"KeyError\npickle: gAWV": "KeyError\nnote from volley: n\npickle: gAWV",
		"KeyError\nTraceback (most recent call last):\npickle: gAWV": "KeyError\nTracebac\nnote from volley: n\npickle: gAWV",
	} {
		got := WithRecordNote(recordError, "n", maxBytes)
		if got != want || RecordSummary(got) != RecordSummary(recordError) {
			t.Errorf("got %q with the summary %q, want %q", got, RecordSummary(got), want)
		}
	}
}

func TestRecordSummary(t *testing.T) {
	t.Parallel()
	for recordError, want := range map[string]string{
		"KeyError: 1\nKeyError: 1\npickle: gAWV":                "KeyError: 1",
		"KeyError: 1\nTraceback (most recent call last):\n  F…": "KeyError: 1",
		"cannot read\nline 2":                                   "cannot read\nline 2",
	} {
		if got := RecordSummary(recordError); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
