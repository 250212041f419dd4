// SPDX-License-Identifier: Apache-2.0

package finding

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var update = flag.Bool("update", false, "rewrite docs/reference/warnings.md")

const (
	referencePage = "../../../docs/reference/warnings.md"
	// referenceMark ends the part of the page that is written by hand.
	referenceMark = "<!-- The rest is generated: go test ./internal/text/finding -update -->\n"
)

var placeholderRE = regexp.MustCompile(`<([a-z_]+)>`)

func formatReference() string {
	byTopic := map[Topic][]*Kind{}
	for _, kind := range Kinds() {
		byTopic[kind.Topic] = append(byTopic[kind.Topic], kind)
	}
	var page strings.Builder
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		fmt.Fprintf(&page, "\n### %s\n\n| kind | severity | meaning | remedy |\n|---|---|---|---|\n", topic)
		for _, kind := range byTopic[topic] {
			fmt.Fprintf(&page, "| `%s` | %s | %s | %s |\n", kind.Name, describeSeverity(kind), formatCell(kind.Meaning), formatCell(kind.Remedy))
		}
	}
	return page.String()
}

func describeSeverity(kind *Kind) string {
	switch {
	case kind.IsOutsideJobs:
		return kind.Severity + ", not about a job"
	case kind.Default == Ignore:
		return kind.Severity + ", hidden by default"
	case kind.Default == Fail:
		return kind.Severity + ", an error by default"
	}
	return kind.Severity
}

func formatCell(text string) string {
	text = placeholderRE.ReplaceAllStringFunc(text, func(name string) string { return strings.ToUpper(strings.Trim(name, "<>")) })
	return strings.ReplaceAll(text, "|", `\|`)
}

func TestReferencePage(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(referencePage)
	if err != nil {
		t.Fatal(err)
	}
	before, got, found := strings.Cut(string(text), referenceMark)
	if !found {
		t.Fatalf("%s lacks the line %q", referencePage, referenceMark)
	}
	want := formatReference()
	if *update {
		if err := os.WriteFile(referencePage, []byte(before+referenceMark+want), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the page differs from the table; run this test with -update:\n%s", diff)
	}
}

func TestRowsAreWellFormed(t *testing.T) {
	t.Parallel()
	nameRE := regexp.MustCompile(`^[a-z0-9]+(-[a-z0-9]+)*$`)
	for _, kind := range Kinds() {
		for rule, holds := range map[string]bool{
			"its name is in kebab case": nameRE.MatchString(kind.Name) && kind.Name != AllKinds,
			"it has a severity":         slices.Contains([]string{Info, Warning, Critical}, kind.Severity),
			"its meaning is a sentence": strings.HasSuffix(kind.Meaning, "."),
			"defaults reach only jobs":  kind.Default == "" || !kind.IsOutsideJobs,
			"no hint fails":             kind.Default != Fail || kind.Severity == Warning,
		} {
			if !holds {
				t.Errorf("%s: want that %s", kind.Name, rule)
			}
		}
	}
}
