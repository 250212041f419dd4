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

var update = flag.Bool("update", false, "rewrite the lists of kinds in docs/reference")

// referenceMark ends the part of a page that is written by hand.
const referenceMark = "<!-- The rest is generated: go test ./internal/text/finding -update -->\n"

var placeholderRE = regexp.MustCompile(`<([a-z_]+)>`)

func formatReference(isOutsideJobs bool) string {
	byTopic := map[Topic][]*Kind{}
	for _, kind := range Kinds() {
		if kind.IsOutsideJobs == isOutsideJobs {
			byTopic[kind.Topic] = append(byTopic[kind.Topic], kind)
		}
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
	switch kind.Default {
	case Ignore:
		return kind.Severity + ", hidden by default"
	case Fail:
		return Error
	default:
		return kind.Severity
	}
}

func formatCell(text string) string {
	text = placeholderRE.ReplaceAllStringFunc(text, func(name string) string { return strings.ToUpper(strings.Trim(name, "<>")) })
	return strings.ReplaceAll(text, "|", `\|`)
}

func TestReferencePages(t *testing.T) {
	t.Parallel()
	checkReferencePage(t, "../../../docs/reference/warnings.md", formatReference(false))
	checkReferencePage(t, "../../../docs/reference/problems.md", formatReference(true))
}

func checkReferencePage(t *testing.T, referencePage, want string) {
	t.Helper()
	text, err := os.ReadFile(referencePage)
	if err != nil {
		t.Fatal(err)
	}
	before, got, found := strings.Cut(string(text), referenceMark)
	if !found {
		t.Fatalf("%s lacks the line %q", referencePage, referenceMark)
	}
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

// What makes a job's result wrong is mended, refused or an error. These kinds are still only warnings, and no other may join them.
var criticalKindsOfJobs = []string{
	// The cache takes what it has not seen for unchanged.
	"input-in-doubt", "installed-file-changed", "metric-change-not-applied",
	// A task gets other files than it should.
	"input-changed", "input-missed", "read-before-delivery", "stale-output-read",
	// A file or a save is not kept.
	"checkpoint-maybe-incomplete", "checkpoint-not-stored", "node-checkpoints-differ", "node-outputs-differ", "node-outputs-missing",
	"output-left-out", "pinned-results-replaced", "ranks-never-committed", "written-file-not-kept", "written-files-discarded",
}

func TestNoKindAboutJobsIsCritical(t *testing.T) {
	t.Parallel()
	var got []string
	for _, kind := range Kinds() {
		if kind.Severity == Critical && !kind.IsOutsideJobs {
			got = append(got, kind.Name)
		}
	}
	if diff := cmp.Diff(slices.Sorted(slices.Values(criticalKindsOfJobs)), got); diff != "" {
		t.Errorf("mend the cause of a critical kind, or make it an error:\n%s", diff)
	}
}

func TestRetiredKindsAreGone(t *testing.T) {
	t.Parallel()
	for _, name := range retiredKinds {
		if KindNamed(name) != nil {
			t.Errorf("%s is still in the table", name)
		}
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
