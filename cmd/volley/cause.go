// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/progress"
	"github.com/volley-batch/volley/internal/text/failure"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// readExample returns the end of the output of a cause's example, and completes the cause with it. It does without
// output that cannot be read soon.
func readExample(ctx context.Context, s *session, c *volleyv1.Cause) []byte {
	ranksCtx, cancel := context.WithTimeout(ctx, failedReadTimeout)
	defer cancel()
	newRankErrorReader(s).CompleteCause(ranksCtx, c)
	return readExampleAlone(ctx, s, c)
}

// readExampleAlone is readExample without a look at other ranks. The cause then keeps its example.
func readExampleAlone(ctx context.Context, s *session, c *volleyv1.Cause) []byte {
	if c.GetExampleTask() == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, failedReadTimeout)
	defer cancel()
	ref, err := s.Resolve(ctx, c.GetExampleTask())
	if err != nil {
		return nil
	}
	var stdout, stderr bytes.Buffer
	_ = writeLogs(s.ReadLogs(ctx, ref, &volleyv1.ReadLogsRequest{TailBytes: failure.TailBytes, MaskSecrets: true}), &stdout, &stderr)
	failure.AddOutput(c, stdout.Bytes(), stderr.Bytes())
	return slices.Concat(bytes.TrimRight(stdout.Bytes(), "\n"), []byte("\n"), stderr.Bytes())
}

// completeCauses reads the errors that only output has. Causes may be nil.
func completeCauses(ctx context.Context, s *session, causes ...*volleyv1.Cause) {
	ctx, cancel := context.WithTimeout(ctx, failedReadTimeout)
	defer cancel()
	for _, c := range causes {
		if c.GetOutputUnread() {
			readExample(ctx, s, c)
		}
	}
}

// tellCause returns the error, the facts of the cause with more of the caller's, a hint, and the example's last output.
func tellCause(ctx context.Context, a *app, s *session, style render.Style, c *volleyv1.Cause, more ...[2]string) string {
	output := readExample(ctx, s, c)
	f := facts{style: style}
	for _, fact := range slices.Concat(failure.CauseFacts(c), more) {
		f.add(fact[0], "%s", render.Clean(fact[1]))
	}
	f.add("hint", "%s", render.Clean(hintForJob(ctx, a, s, c.GetJobId())))
	headline := failure.Headline(c)
	return "  " + style.Red(headline) + "\n" + f.String() + progress.QuoteOutput(style, output, headline)
}

// hintForJob is failureHint for an id, which may be empty.
func hintForJob(ctx context.Context, a *app, s *session, id string) string {
	if id == "" {
		return ""
	}
	d, err := s.Job(ctx, client.Ref{ID: id})
	if err != nil || d.GetJob().GetHidden() {
		return ""
	}
	e, _ := s.Explain(ctx, client.Ref{ID: id}) // a hint is optional
	return failureHint(ctx, a.getenv, s, d.GetJob(), d.GetSpec(), e.GetFailures())
}

// maxToldSteps is how many failed steps of a flow are told in full.
const maxToldSteps = 5

// tellFailedSteps returns a paragraph for each of the first failed steps of a flow.
func tellFailedSteps(ctx context.Context, a *app, s *session, style render.Style, flowID string, failed []*volleyv1.StepStatus) string {
	var paragraphs []string
	for _, step := range failed[:min(len(failed), maxToldSteps)] {
		paragraphs = append(paragraphs, tellCause(ctx, a, s, style, failure.OfStep(step)))
	}
	if more := len(failed) - maxToldSteps; more > 0 {
		paragraphs = append(paragraphs, fmt.Sprintf("  and %s: volley logs %s --failed\n", render.Plural(more, "more failed step"), flowID))
	}
	return strings.Join(paragraphs, "\n")
}
