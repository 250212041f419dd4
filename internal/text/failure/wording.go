// SPDX-License-Identifier: Apache-2.0

package failure

import (
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Headline is the first line of every message about a cause: "no such table (exit code 3)". Like the other wordings,
// it has no control characters, and is empty for nil.
func Headline(c *volleyv1.Cause) string { return withAside(c.GetError(), c.GetEnding()) }

// CauseLine is a cause in one line, for a list: "KeyError: 'text' (4 of 20 records in step label)".
func CauseLine(c *volleyv1.Cause) string {
	return withAside(c.GetError(), joinParts(" in ", describeCount(c), withLabel("step ", c.GetStep())))
}

// CauseFacts returns the labels and texts that follow the Headline: "where", "also", "example" and "remedy", as far as they apply.
func CauseFacts(c *volleyv1.Cause) [][2]string {
	example := withAside(c.GetExampleRecord(), withLabel("volley logs ", c.GetExampleTask()))
	facts := [][2]string{{"where", describePlace(c)}}
	for _, later := range c.GetLaterErrors() {
		facts = append(facts, [2]string{"also", render.Clean(later)})
	}
	facts = append(facts, [2]string{"example", example}, [2]string{"remedy", render.Clean(c.GetRemedy())})
	return slices.DeleteFunc(facts, func(fact [2]string) bool { return fact[1] == "" })
}

func describeCount(c *volleyv1.Cause) string {
	if c.GetFailed() == 0 {
		return ""
	}
	return render.Count(c.GetFailed()) + " of " + render.Plural(c.GetTotal(), c.GetUnit())
}

func describePlace(c *volleyv1.Cause) string {
	job := withLabel("job ", c.GetJobId())
	place := withAside(job, c.GetJobName())
	if c.GetStep() != "" {
		place = withAside("step "+c.GetStep(), job)
	}
	_, rank, _ := strings.Cut(c.GetExampleTask(), "#")
	place = joinParts(" failed in ", describeCount(c), joinParts(" of ", withLabel("rank ", rank), place))
	if c.GetAttempts() > 1 {
		place += fmt.Sprintf(", after %d attempts", c.GetAttempts())
	}
	if c.GetHasOtherErrors() {
		place += ", some with other errors"
	}
	if len(c.GetOtherSteps()) > 0 {
		place += "; " + render.FirstNames(c.GetOtherSteps()) + " failed too"
	}
	return render.Clean(place)
}

// withAside returns "text (aside)", or the one that is not empty.
func withAside(text, aside string) string {
	if text == "" || aside == "" {
		return render.Clean(text + aside)
	}
	return render.Clean(text + " (" + aside + ")")
}

func withLabel(label, text string) string {
	if text == "" {
		return ""
	}
	return label + text
}

func joinParts(separator string, parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), separator)
}
