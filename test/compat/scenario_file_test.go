// SPDX-License-Identifier: Apache-2.0

package compat

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/rogpeppe/go-internal/txtar"
)

// scenario is a file of testdata/scenarios. The README there describes the form.
type scenario struct {
	steps []step
	// upgradeAt is the index of the first step after the upgrade.
	upgradeAt int
	files     []txtar.File
}

// step is one command line of the user.
type step struct {
	line    int
	command string
	// fails says that today's status is not 0. It keeps a mistyped command from passing, by failing alike in all versions.
	fails bool
	// isAnswer says that standard output is compared too.
	isAnswer bool
	// intended has, for each aspect that is meant to differ from the release, words of the changelog that announce it.
	intended map[aspect]string
}

// aspect is a part of a step's outcome.
type aspect string

const (
	aspectStatus aspect = "status"
	aspectTasks  aspect = "tasks"
	aspectAnswer aspect = "answer"
)

var aspects = []aspect{aspectStatus, aspectTasks, aspectAnswer}

func parseScenario(text []byte) (scenario, error) {
	archive := txtar.Parse(text)
	s := scenario{files: archive.Files}
	var next step
	for i, line := range strings.Split(string(archive.Comment), "\n") {
		switch word, rest, _ := strings.Cut(line, " "); {
		case strings.TrimSpace(line) == "", strings.HasPrefix(line, "#"):
		case word == "upgrade":
			if s.upgradeAt != 0 {
				return s, fmt.Errorf("line %d: a second upgrade", i+1)
			}
			s.upgradeAt = len(s.steps)
		case word == "intended":
			if err := next.addIntended(rest); err != nil {
				return s, fmt.Errorf("line %d: %w", i+1, err)
			}
		default:
			next.line = i + 1
			line, next.fails = strings.CutPrefix(line, "! ")
			next.command, next.isAnswer = strings.CutPrefix(line, "answer ")
			s.steps = append(s.steps, next)
			next = step{}
		}
	}
	if next.intended != nil {
		return s, errors.New("no command follows the last `intended`")
	}
	if s.upgradeAt == 0 || s.upgradeAt == len(s.steps) {
		return s, errors.New("want the line `upgrade` between two commands")
	}
	return s, nil
}

// addIntended reads "ASPECT: WORDS".
func (s *step) addIntended(text string) error {
	name, words, _ := strings.Cut(text, ": ")
	if !slices.Contains(aspects, aspect(name)) || strings.TrimSpace(words) == "" {
		return fmt.Errorf("want `intended ASPECT: WORDS OF THE CHANGELOG`, with one of %v", aspects)
	}
	if s.intended == nil {
		s.intended = map[aspect]string{}
	}
	s.intended[aspect(name)] = words
	return nil
}

func TestParseScenario(t *testing.T) {
	t.Parallel()
	got, err := parseScenario([]byte("# why\nfirst a\n\nupgrade\nintended status: It fails.\n! answer second\nthird\n-- f --\ntext\n"))
	must(t, err)
	want := scenario{
		steps: []step{
			{line: 2, command: "first a"},
			{line: 6, command: "second", fails: true, isAnswer: true, intended: map[aspect]string{aspectStatus: "It fails."}},
			{line: 7, command: "third"},
		},
		upgradeAt: 1,
		files:     []txtar.File{{Name: "f", Data: []byte("text\n")}},
	}
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(scenario{}, step{})); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	for text, want := range map[string]string{
		"a\nb\n":                                "between two commands",
		"upgrade\na\n":                          "between two commands",
		"a\nupgrade\n":                          "between two commands",
		"a\nupgrade\nb\nupgrade\nc\n":           "line 4: a second upgrade",
		"a\nupgrade\nintended speed: fast\nb\n": "line 3: want `intended ASPECT",
		"a\nupgrade\nintended status\nb\n":      "line 3: want `intended ASPECT",
		"a\nupgrade\nb\nintended status: x\n":   "no command follows",
	} {
		if _, err := parseScenario([]byte(text)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got the error %v, want %q", text, err, want)
		}
	}
}
