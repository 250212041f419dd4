// SPDX-License-Identifier: Apache-2.0

package console

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestWarningsAreEscapedAndInOrder(t *testing.T) {
	t.Parallel()
	const markup = "\"><script>\x1b"
	hint := &volleyv1.Finding{Kind: "small", Severity: finding.Info}
	list := []*volleyv1.Finding{
		hint, hint,
		{Kind: "grave", Severity: finding.Error, Step: "load", Tasks: 2, Examples: []uint64{0, 7}, Omitted: 3},
		{Kind: markup, Severity: markup, Text: markup, Remedy: markup, Step: markup, Position: &volleyv1.FilePosition{File: markup}},
	}
	var page strings.Builder
	if err := japanese().templates.ExecuteTemplate(&page, "warnings", listWarnings(list, map[string]string{"load": "4"})); err != nil {
		t.Fatal(err)
	}
	got := page.String()
	if strings.Contains(got, "<script") || strings.Contains(got, "\x1b") {
		t.Errorf("a text is not escaped:\n%s", got)
	}
	if found := findGroups(got, `(?:data-kind|href)="([\w/]+)"`); found != "grave jobs/4/tasks/0 jobs/4/tasks/7 small" {
		t.Errorf("the kinds and links are %q", found)
	}
}

func TestPagesShowAWarningOnceUnlessItIsIgnored(t *testing.T) {
	t.Parallel()
	u := sharedCluster.signIn(t, pki.Submitter, "warned")
	for action, want := range map[string]int{"warn": 1, "ignore": 0} {
		id := u.run("{run: 'echo broken > results.json', array: 2, metric: {name: loss, goal: min}, " +
			"warnings: {metric-not-reported: ignore, results-not-read: " + action + "}}")
		for _, path := range []string{"jobs/" + id, "jobs/" + id + "/tasks/1"} {
			page := u.get(path)
			if strings.Count(page, "<bdi>results.json") != want || strings.Count(page, "data-kind=") != want {
				t.Errorf("with %s, want %d warnings in %s:\n%s", action, want, path, page)
			}
		}
		if got := strings.Count(u.get("jobs/"+id), "has warnings"); got != want {
			t.Errorf("with %s there are %d badges", action, got)
		}
	}
}
