// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"math"
	"strings"

	"github.com/goccy/go-yaml/token"

	"github.com/volley-batch/volley/internal/job/flow"
)

// headBytes is how much of a long file refuseLongFlow reads. To parse all of it may take two seconds.
const headBytes = 256 << 10

const tooManyStepsHint = "one step can be an array or a map of any size"

// refuseLongFlow returns an error if the head of a long file already has too many steps. checkFlowKeys counts
// those of any other file.
func refuseLongFlow(src *source, text string) error {
	if len(text) <= headBytes || !strings.Contains(text[:headBytes], "steps") {
		return nil
	}
	defer func() { _ = recover() }() // of the YAML library; parseYAML reports it
	toks, _ := tokenize(src, text[:headBytes])
	p := &pieceParser{size: math.MaxInt}
	for _, t := range toks {
		p.addToken(t)
		if len(p.open) != 2 || p.open[1].entries <= flow.MaxSteps || p.open[1].first < 2 {
			continue
		}
		key, start := p.rest[p.open[1].first-2], p.open[1].start // a colon is between them
		if key.Value == "steps" && (start.Type == token.MappingValueType || start.Type == token.MappingStartType) {
			message := fmt.Sprintf("there are more than %d steps; the maximum is %[1]d", flow.MaxSteps)
			return &Error{[]Diagnostic{src.diag(key.Position.Line, key.Position.Column, len(key.Value), "steps", message, tooManyStepsHint)}}
		}
	}
	return nil
}
