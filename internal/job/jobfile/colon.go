// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"github.com/goccy/go-yaml/token"
)

// joinColons turns `cuda:0` in a flow sequence into one scalar. YAML sees a
// mapping there only if a space follows the colon, but the library always does.
// Directly inside braces `{gpu:1}` stays a mapping, because existing job files
// rely on it. The result overwrites toks.
func joinColons(toks token.Tokens) token.Tokens {
	out := toks[:0]
	var open []token.Type
	for i := 0; i < len(toks); i++ {
		t := toks[i]
		switch t.Type {
		case token.SequenceStartType, token.MappingStartType:
			open = append(open, t.Type)
		case token.SequenceEndType, token.MappingEndType:
			open = open[:max(len(open)-1, 0)]
		case token.MappingValueType:
			if len(open) == 0 || open[len(open)-1] != token.SequenceStartType || len(out) == 0 || i+1 == len(toks) {
				break
			}
			before, after := out[len(out)-1], toks[i+1]
			if !isPlainScalar(before) || !isPlainScalar(after) || after.Position.Line != t.Position.Line || after.Position.Column != t.Position.Column+1 {
				break
			}
			joined := token.String(before.Value+t.Value+after.Value, before.Origin+t.Origin+after.Origin, before.Position)
			out = out[:len(out)-1]
			out.Add(joined)
			i++
			continue
		}
		out.Add(t)
	}
	if len(out) > 0 {
		out[len(out)-1].Next = nil
	}
	return out
}

// isPlainScalar reports whether t is an unquoted scalar.
func isPlainScalar(t *token.Token) bool {
	return t.CharacterType == token.CharacterTypeMiscellaneous && t.Type != token.CommentType
}
